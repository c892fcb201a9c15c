"""`quotaapi export` and `quotaapi import`, against a real etcd."""

import asyncio
import gzip
import os
import subprocess
import sys
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator
from contextlib import nullcontext
from datetime import UTC, datetime
from io import BytesIO
from itertools import count, islice
from pathlib import Path
from unittest.mock import patch

import aiohttp
import pytest

from apis.garden.storage_keys import LEDGERS, object_key
from apis.meta.storage.record import Header, Record
from apis.meta.storage.transaction import Unavailable
from quotaapi.__main__ import main
from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess
from quotaapi.cli.demo.server import serve_demo
from quotaapi.cli.temporary import CURRENCY
from quotaapi.cli.transfer import command as transfer
from quotaapi.cli.transfer import stores
from quotaapi.cli.transfer.export_file import ExportWriter, check_export, read_records
from storage.etcd import bulk_load
from storage.etcd.compaction import Compaction
from storage.etcd.records import FORMAT
from storage.interface import Expired, RawPage, UnreadableRecord
from tests.helpers.clients.api import Api
from tests.helpers.documented import example
from tests.helpers.etcd.backend import open_backend
from tests.helpers.etcd.filling import call
from tests.helpers.etcd.inspection import assert_exact, current_revision
from tests.helpers.etcd.samples import dump_store, exported_records, read_answers, sample_folders
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.facts import mentions
from tests.helpers.server.process import ROOT, ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

SAMPLE = sample_folders()[-1] / "export.jsonl"


async def run(command: str, file: Path, etcd_url: str, *arguments: str) -> int:
    return await asyncio.to_thread(main, [command, str(file), "--etcd-servers", etcd_url, *arguments])


def export_of(records: Iterable[Record]) -> bytes:
    file = BytesIO()
    writer = ExportWriter(file)
    for record in records:
        writer.add(record)
    writer.finish()
    return file.getvalue()


@pytest.mark.slow
async def test_the_demos_company_is_the_same_after_an_import(tmp_path: Path, own_etcd_url: str) -> None:
    now = datetime(2026, 12, 10, 12, tzinfo=UTC)
    days = "from=2026-10-01&to=2026-12-10"
    groupings = ("namespace", "quota", "label:team", "label:department", "label:cost-center")
    paths = [f"bills?{days}&interval=day&limit=20000&groupBy={grouping}" for grouping in groupings]
    paths += ["appliedquotas", "quotarequests", "corrections", "quotaclaims"]
    demo = tmp_path / "demo"
    demo.mkdir()
    stop = asyncio.Event()
    before = {}

    async def read(admin: AdminAccess) -> None:
        connector = aiohttp.TCPConnector(ssl=ServerProcess(demo).ssl_context())
        async with aiohttp.ClientSession(admin.url, connector=connector) as session:
            before.update(await read_answers(Api(session), paths))
        stop.set()

    await serve_demo(demo, stop, read, clock=lambda: now)
    first = tmp_path / "first.jsonl"
    second = tmp_path / "second.jsonl"
    assert await asyncio.to_thread(main, ["export", str(first), "--data-dir", str(demo)]) == 0
    assert await run("import", first, own_etcd_url) == 0
    assert await run("export", second, own_etcd_url) == 0

    assert first.read_bytes() == second.read_bytes()
    flags = (f"--currency={CURRENCY}", f"--admission-manifests-dir={demo / 'namespaces'}")
    clock = SetClock(tmp_path / "clock", now)
    with clock.server(tmp_path / "data", own_etcd_url, arguments=flags) as server:
        async with server.client() as session:
            assert await read_answers(Api(session), paths) == before
    assert len(before[paths[0]]["items"][0]["rows"]) > 1000
    assert_exact(own_etcd_url, "--history")


def with_lines(data: bytes, *numbers: int) -> bytes:
    """Replaces lines 5 and 6, counted from 0, with the given lines."""
    lines = data.splitlines(keepends=True)
    lines[5:7] = [lines[number] for number in numbers]
    return b"".join(lines)


DAMAGES: dict[str, Callable[[bytes], bytes]] = {
    "empty": lambda _data: b"",
    "another type of file": lambda _data: bytes(range(256)) * 100,
    "cut within a line": lambda data: data[: len(data) // 2],
    "cut after a line": lambda data: b"".join(data.splitlines(keepends=True)[:-1]),
    "a line is missing": lambda data: with_lines(data, 6),
    "a line is repeated": lambda data: with_lines(data, 5, 5, 6),
    "two lines are swapped": lambda data: with_lines(data, 6, 5),
    "a key is repeated under a valid checksum": lambda data: export_of([next(read_records(BytesIO(data)))] * 2),
    "compressed": gzip.compress,
    "copied through a terminal": lambda data: data.replace(b"\n", b"\r\n"),
    "an amount is changed": lambda data: data.replace(b'"9000"', b'"9999"'),
    "two exports in one": lambda data: data + data,
    "a later format": lambda data: data.replace(b'"format":%d' % FORMAT, b'"format":99'),
}


async def test_a_damaged_file_changes_nothing(tmp_path: Path, own_etcd_url: str) -> None:
    file = tmp_path / "damaged.jsonl"
    for name, damage in DAMAGES.items():
        file.write_bytes(damage(export_of(exported_records(SAMPLE.parent))))

        assert await run("import", file, own_etcd_url) == 2, name
        assert await run("import", file, own_etcd_url, "--check-only") == 2, name
        assert await dump_store(own_etcd_url) == b"", name

    assert await run("import", SAMPLE, own_etcd_url, "--check-only") == 0
    assert await dump_store(own_etcd_url) == b""


@pytest.mark.parametrize("is_too_slow", [False, True])
async def test_an_export_postpones_compaction_for_a_limited_time(own_etcd_url: str, is_too_slow: bool) -> None:
    assert await run("import", SAMPLE, own_etcd_url) == 0
    file = BytesIO()
    instants = count(step=stores.MAX_POSTPONE_SECONDS + 1 if is_too_slow else 60)
    async with etcd_stack(own_etcd_url) as stack, open_backend([own_etcd_url]) as store:
        compaction = Compaction(stack.store, stack.commits.commit)
        await compaction.compact_if_due()
        read_range = store.range

        async def read_after_an_interval(*arguments, **options) -> RawPage:
            await compaction.compact_if_due()
            return await read_range(*arguments, **options)

        with (
            patch.object(store, "range", read_after_an_interval),
            pytest.raises(Expired) if is_too_slow else nullcontext(),
        ):
            await stores.export_store(store, file, lambda: next(instants))

    if not is_too_slow:
        assert file.getvalue() == export_of(exported_records(SAMPLE.parent))


async def test_a_store_with_data_is_left_alone(own_etcd_url: str, capsys) -> None:
    assert await run("import", SAMPLE, own_etcd_url) == 0
    before = await dump_store(own_etcd_url)

    assert await run("import", SAMPLE, own_etcd_url) == 2
    assert "not empty" in capsys.readouterr().err
    assert await dump_store(own_etcd_url) == before
    assert await run("import", SAMPLE, own_etcd_url, "--etcd-prefix=/other") == 0


@pytest.mark.parametrize(("first", "second"), [("/a", "/a/new"), ("/a", "/a/b/new/"), ("/a/new", "/a")])
async def test_an_import_never_nests_two_stores(own_etcd_url: str, capsys, first: str, second: str) -> None:
    assert await run("import", SAMPLE, own_etcd_url, f"--etcd-prefix={first}") == 0
    before = await dump_store(own_etcd_url)

    assert await run("import", SAMPLE, own_etcd_url, f"--etcd-prefix={second}") == 2

    assert mentions(capsys.readouterr().err, "--etcd-prefix")
    assert await dump_store(own_etcd_url) == before
    assert await run("import", SAMPLE, own_etcd_url, f"--etcd-prefix={first}-2") == 0


async def test_an_import_loads_what_it_checked_even_if_the_file_changes(tmp_path: Path, own_etcd_url: str) -> None:
    file = tmp_path / "export.jsonl"
    records = exported_records(SAMPLE.parent)
    file.write_bytes(export_of(records))

    async def import_after_a_change(*arguments) -> int:
        file.write_bytes(export_of(records[:1]))
        return await stores.import_store(*arguments)

    with patch.object(transfer, "import_store", import_after_a_change):
        assert await run("import", file, own_etcd_url) == 0

    assert await run("export", file, own_etcd_url) == 0
    assert file.read_bytes() == export_of(records)


async def test_an_outage_during_the_verification_is_not_reported_as_a_failed_import(own_etcd_url: str) -> None:
    with patch.object(transfer, "verify_whole_store", side_effect=Unavailable("etcd is down")):
        assert await run("import", SAMPLE, own_etcd_url) == 1

    assert_exact(own_etcd_url, "--history")


async def test_an_empty_store_can_be_filled_once_its_server_has_stopped(tmp_path: Path, own_etcd_url: str) -> None:
    file = tmp_path / "export.jsonl"
    with ServerProcess(tmp_path / "data", etcd_servers=own_etcd_url):

        async def has_leader() -> bool:
            return b"/leader" in await dump_store(own_etcd_url)

        await until(has_leader)
        assert await run("export", file, own_etcd_url) == 2
        assert await run("import", SAMPLE, own_etcd_url) == 2

    assert not file.exists()
    assert await run("import", SAMPLE, own_etcd_url) == 0


async def test_an_interrupted_import_is_unreadable_until_it_is_run_again(tmp_path: Path, own_etcd_url: str) -> None:
    padding = b'{"padding":"%b"}' % (b"x" * 20_000)
    fillers = [Record(f".internal/lifetimes/a/{n:03}", 0, 0, padding, Header()) for n in range(250)]
    records = sorted([*read_records(BytesIO(SAMPLE.read_bytes())), *fillers], key=lambda record: record.key)
    file = tmp_path / "large.jsonl"
    file.write_bytes(export_of(records))
    summary = check_export(BytesIO(file.read_bytes()))

    def interrupted(_file: object) -> Iterator[Record]:
        yield from islice(records, len(records) - 10)
        raise InterruptedError

    async with open_backend([own_etcd_url]) as store:
        with patch.object(stores, "read_records", interrupted), pytest.raises(InterruptedError):
            await stores.import_store(store, BytesIO(), summary)
        with pytest.raises(UnreadableRecord, match=bulk_load.MARKER):
            await store.range("")

    assert await run("import", SAMPLE, own_etcd_url) == 2
    interrupted_at = current_revision(own_etcd_url)
    assert await run("import", file, own_etcd_url) == 0
    async with open_backend([own_etcd_url]) as store:
        first, *_ = (await store.range(LEDGERS, limit=1)).records
    assert first.mod_revision <= interrupted_at, "the first record was written again"
    assert await run("export", tmp_path / "again.jsonl", own_etcd_url) == 0
    assert (tmp_path / "again.jsonl").read_bytes() == file.read_bytes()


async def test_an_import_that_was_interrupted_before_it_compacted_can_be_verified(own_etcd_url: str, capsys) -> None:
    verify = ["verify", "--history", "--etcd-servers", own_etcd_url]
    async with open_backend([own_etcd_url]) as store:
        with patch.object(type(store), "compact", side_effect=InterruptedError), pytest.raises(InterruptedError):
            await bulk_load.load(store, read_records(BytesIO(SAMPLE.read_bytes())), "some data")

        assert await asyncio.to_thread(main, verify) == 0, capsys.readouterr().err

        await call(
            own_etcd_url, "kv/put", {"key": b64encode(store.full_key(bulk_load.MARKER)).decode(), "value": "eA=="}
        )

    assert await asyncio.to_thread(main, verify) == 2
    assert bulk_load.MARKER in capsys.readouterr().err


async def test_a_backup_of_an_unfinished_import_replaces_nothing(tmp_path: Path, own_etcd_url: str, capsys) -> None:
    def interrupted() -> Iterator[Record]:
        yield from (Record(object_key("quotas", "team", f"q{number}"), 0, 0, b"{}") for number in range(150))
        raise InterruptedError

    async with open_backend([own_etcd_url]) as store:
        store_id = await store.create_id()
        with pytest.raises(InterruptedError):
            await bulk_load.load(store, interrupted(), "some data")
    folder = tmp_path / "backups"
    folder.mkdir()
    good = folder / f"quotaapi-20000101T000000Z-{store_id}.db"
    good.write_bytes(b"good")

    for path, *flags in ((good,), (folder, "--keep=1"), (folder / "new.db",)):
        assert await run("backup", path, own_etcd_url, *flags) == 1
        assert mentions(capsys.readouterr().err, "import")
        assert {file: file.read_bytes() for file in folder.iterdir()} == {good: b"good"}


def run_script(script: str, folder: Path) -> subprocess.CompletedProcess[bytes]:
    """Runs shell commands, which must succeed."""
    command = f'quotaapi() {{ {sys.executable} -m quotaapi "$@"; }}'
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "KUBECACHEDIR": str(folder / "cache")}
    done = subprocess.run(
        ["sh", "-ec", f"{command}\n{script}"], cwd=folder, env=environment, capture_output=True, timeout=240
    )
    assert done.returncode == 0, done.stderr
    return done


@pytest.mark.slow
def test_the_guides_commands_and_pipes_preserve_the_data(tmp_path: Path) -> None:
    script = f"""
        cat {SAMPLE} | quotaapi import - >&2
        {{
        {example("docs/tasks/stand-alone.md", "export-import")}
        }} >&2
        quotaapi export - --data-dir imported.data
    """

    assert run_script(script, tmp_path).stdout == export_of(exported_records(SAMPLE.parent))
