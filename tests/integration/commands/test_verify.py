"""`quotaapi verify` on a real etcd: violations, and the range of revisions."""

import asyncio
import itertools
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from apis.garden.storage_keys import SELECTORS, corrected_key
from apis.meta.encoding.codec import encode
from tests.helpers.clients.api import Api, path_of
from tests.helpers.etcd.backend import open_backend
from tests.helpers.etcd.gateway import b64, call_kv
from tests.helpers.etcd.inspection import assert_exact, counters, run_verify, running_etcd, verify_in_new_process
from tests.helpers.facts import mentions
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess

QUOTA_KEY = "/registry/garden.sapcloud.io/quotas/garden-trial/quota"


def verify(etcd_url: str, *arguments: str) -> tuple[int, str]:
    return run_verify("--etcd-servers", etcd_url, *arguments)


def verify_data(directory: Path) -> tuple[int, str]:
    return run_verify("--data-dir", str(directory))


@pytest.mark.slow
async def test_an_installation_is_verified_while_clients_work(tmp_path: Path, own_etcd_url: str) -> None:
    """Verify repeatedly, each time from the revision at which the previous verification ended."""
    with ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as server:
        async with server.client() as session:
            api = Api(session)
            await have_shoots(api, 1)
            stop = asyncio.Event()

            async def client(name: str) -> None:
                while not stop.is_set():
                    assert (await api.create(a_shoot(name=name))).status == 201
                    assert (await api.delete("Shoot", "garden-dev", name)).status == 200

            spans: list[tuple[int, int]] = []
            async with asyncio.TaskGroup() as clients:
                for number in range(4):
                    clients.create_task(client(f"busy-{number}"))
                for _ in range(3):
                    since = ("--from-revision", str(spans[-1][1])) if spans else ()
                    found = await asyncio.to_thread(assert_exact, own_etcd_url, *since, run=verify_in_new_process)
                    spans.append((found["firstRevision"], found["lastRevision"]))
                stop.set()

    assert all(first < last for first, last in spans)
    assert all(later[0] == earlier[1] for earlier, later in itertools.pairwise(spans))
    assert assert_exact(own_etcd_url)["shoots"] == 1


async def have_shoots(api: Api, count: int) -> None:
    await api.have(
        a_profile(),
        a_quota(name="quota", metrics={"cpu": "100"}),
        a_binding(name="binding", quotas=["quota"]),
        *(a_shoot(name=f"shoot-{n}") for n in range(count)),
    )


async def test_an_account_that_somebody_spoilt_is_told_with_its_revision_and_numbers(
    tmp_path: Path, own_etcd_url: str
) -> None:
    with ServerProcess(tmp_path / "data", etcd_servers=own_etcd_url) as server:
        async with server.client() as session:
            await have_shoots(Api(session), 1)
            value = call_kv(own_etcd_url, "range", key=b64(QUOTA_KEY))["kvs"][0]["value"]
            await Api(session).have(a_shoot(name="another"))
    call_kv(own_etcd_url, "put", key=b64(QUOTA_KEY), value=value)
    corrupted = counters(own_etcd_url).revision

    code, text = verify(own_etcd_url)

    assert code == 1
    assert f"revision {corrupted}: garden.sapcloud.io/quotas/garden-trial/quota: charge:" in text
    assert "cpu=4" in text
    assert "cpu=2" in text
    assert verify(own_etcd_url, "--to-revision", str(corrupted - 1))[0] == 0


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory) -> Any:
    """An etcd with some history, whose server has been stopped."""
    directory = tmp_path_factory.mktemp("filled")
    with running_etcd(directory / "etcd") as process:
        with ServerProcess(directory / "server", etcd_servers=process.endpoint) as server:
            for obj in (
                a_profile(),
                a_quota(name="quota", metrics={"cpu": "100"}),
                a_binding(name="binding", quotas=["quota"]),
                *(a_shoot(name=f"shoot-{n}") for n in range(5)),
            ):
                assert server.request("POST", path_of(obj), obj).status_code == 201
        yield process.endpoint


def test_a_history_that_was_compacted_is_read_from_where_it_begins(filled: str) -> None:
    newest = counters(filled).revision
    call_kv(filled, "compaction", revision=str(newest - 2))

    statistics = assert_exact(filled)

    assert (statistics["firstRevision"], statistics["lastRevision"]) == (newest - 2, newest)
    code, text = verify(filled, "--from-revision", "1")
    assert (code, mentions(text, "oldest", newest - 2)) == (2, True), text
    code, text = verify(filled, "--to-revision", str(newest + 1))
    assert (code, mentions(text, "newest", newest)) == (2, True), text


def test_a_prefix_under_which_nothing_lies_is_no_verdict(filled: str) -> None:
    code, text = verify(filled, "--etcd-prefix", "/registrie")

    assert (code, f"/registrie in {filled}: " in text) == (2, True), text
    assert mentions(text, "no keys")


@pytest.mark.parametrize(
    "options",
    [
        ("--etcd-cafile", "/absent.pem"),
        ("--etcd-cafile", __file__),
        ("--etcd-certfile", __file__, "--etcd-keyfile", __file__),
        ("--etcd-certfile", __file__),
    ],
)
def test_files_that_cannot_be_used_are_no_verdict(filled: str, options: Sequence[str]) -> None:
    code, text = verify(filled, *options)

    assert (code, len(text.splitlines())) == (2, 1), text
    assert options[1] in text or mentions(text, "--etcd-certfile", "--etcd-keyfile")


def test_what_others_keep_in_the_same_etcd_is_passed_over(filled: str) -> None:
    for number in range(3):
        call_kv(filled, "put", key=b64(f"/others/{number}"), value=b64("x"))

    code, text = verify(filled)

    assert code == 0, text
    assert text.startswith("exact: ")


def test_an_etcd_that_is_not_there_is_no_verdict() -> None:
    code, text = verify_in_new_process(f"--etcd-servers=http://127.0.0.1:{reserved_port()}")

    assert code == 2
    assert "Traceback" not in text


def test_the_data_of_an_embedded_etcd_is_verified_while_its_server_runs_and_afterwards(tmp_path: Path) -> None:
    with ServerProcess(tmp_path / "data") as server:
        quota = a_quota()
        assert server.request("POST", path_of(quota), quota).status_code == 201
        running = verify_data(tmp_path / "data")
    afterwards = verify_data(tmp_path / "data")

    for code, text in (running, afterwards):
        assert (code, "1 quota," in text) == (0, True), text


def test_a_directory_without_data_is_no_verdict(tmp_path: Path) -> None:
    code, text = verify_data(tmp_path)

    assert (code, mentions(text, tmp_path, "embedded etcd")) == (2, True)
    assert list(tmp_path.iterdir()) == []


def test_nor_is_a_directory_whose_etcd_never_began(tmp_path: Path) -> None:
    (tmp_path / "etcd").mkdir()

    code, text = verify_data(tmp_path)

    assert (code, mentions(text, tmp_path, "embedded etcd")) == (2, True)
    assert list((tmp_path / "etcd").iterdir()) == []


async def test_a_verification_continues_where_the_last_one_ended(tmp_path: Path, own_etcd_url: str) -> None:
    with ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as server:
        async with server.client() as session:
            api = Api(session)
            await have_shoots(api, 1)
            first = assert_exact(own_etcd_url, "--continue")
            await api.have(a_shoot(name="another"))

            second = assert_exact(own_etcd_url, "--continue")

            assert second["firstRevision"] == first["lastRevision"]
            assert second["changes"] > 0
            assert server.is_ready()  # The server's own watch delivers the verification's key, too.
            assert second["uncheckedRevisions"] == 0
            await api.have(a_shoot(name="missed"))

    call_kv(own_etcd_url, "compaction", revision=str(counters(own_etcd_url).revision))
    code, text = verify(own_etcd_url, "--continue")
    assert (code, mentions(text, "unchecked", second["lastRevision"] + 1)) == (0, True), text


async def test_old_history_is_read_only_on_request(own_etcd_url: str) -> None:
    """The store has the sum of a day's Corrections, but no such Correction."""
    today = datetime.now(UTC).date()
    damaged = corrected_key(today, "vision")
    async with open_backend([own_etcd_url]) as store:
        await store.put(damaged, encode({"sums": {"vision": {str(today): {"cost": "-1"}}}, "undone": {}}))
        await store.put(SELECTORS, b"{}")
    later = ("--from-revision", str(counters(own_etcd_url).revision))

    assert verify(own_etcd_url)[0] == 1
    assert verify(own_etcd_url, *later)[0] == 0
    code, text = verify(own_etcd_url, *later, "--history")
    assert (code, damaged in text) == (1, True), text
