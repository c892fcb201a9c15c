"""etcd has raised the alarm CORRUPT: error responses, the log, and backups."""

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from apis.meta.storage.transaction import Corrupt
from quotaapi.__main__ import main
from quotaapi.cli.doctor.state import CORRUPTION_CHECK
from tests.helpers.clients.api import Api
from tests.helpers.etcd.filling import set_alarm
from tests.helpers.etcd.process import BINARIES, EtcdProcess
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


@pytest.fixture(params=BINARIES)
def etcd(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[EtcdProcess]:
    etcd = EtcdProcess(tmp_path / "etcd", binary=BINARIES[request.param])
    try:
        etcd.start()
        yield etcd
    finally:
        etcd.stop()


async def test_the_log_and_refused_writes_name_the_alarm(tmp_path: Path, etcd: EtcdProcess) -> None:
    with ServerProcess(tmp_path / "server", etcd_servers=etcd.endpoint) as server:
        async with server.client() as session:
            api = Api(session)
            await api.have(a_profile(), a_quota(), a_binding(quotas=["quota"]))

            await set_alarm(etcd.endpoint, "ACTIVATE")

            refused = [
                await api.create(a_shoot()),
                await api.create(a_quota(name="more")),
                await api.patch("Quota", "garden-trial", "quota", {"metadata": {"labels": {"a": "b"}}}),
                await api.delete("Quota", "garden-trial", "quota"),
            ]
            assert [(answer.status, mentions(answer.message, "CORRUPT")) for answer in refused] == [(503, True)] * 4
            assert len(await api.items("Quota")) == 1
            await until(lambda: "alarm CORRUPT" in server.log())

            # These are the two ways in which `quotaapi doctor` finds out.
            await until(lambda: server.request("GET", f"/{CORRUPTION_CHECK}").status_code == 503, in_thread=True)
            dry_run = server.request("POST", "cloudprofiles?dryRun=All", a_profile(name="other"))
            assert [cause["reason"] for cause in dry_run.json()["details"]["causes"]] == [Corrupt.CAUSE]

            export = tmp_path / "export.jsonl"
            assert await asyncio.to_thread(main, ["export", str(export), f"--etcd-servers={etcd.endpoint}"]) == 0
            assert b"/quotas/garden-trial/quota" in export.read_bytes()

            await set_alarm(etcd.endpoint, "DEACTIVATE")
            await api.have(a_shoot())
            await until(lambda: server.request("GET", f"/{CORRUPTION_CHECK}").ok, in_thread=True)


async def test_a_backup_fails_and_leaves_the_earlier_ones_alone(tmp_path: Path, etcd: EtcdProcess, capsys) -> None:
    folder = tmp_path / "backups"
    folder.mkdir()
    with ServerProcess(tmp_path / "server", etcd_servers=etcd.endpoint) as server:
        assert server.request("POST", "cloudprofiles", a_profile()).ok

    async def backup(path: Path, *flags: str) -> int:
        return await asyncio.to_thread(main, ["backup", str(path), *flags, f"--etcd-servers={etcd.endpoint}"])

    # A full etcd has good data.
    await set_alarm(etcd.endpoint, "ACTIVATE", "NOSPACE")
    assert await backup(folder, "--keep=1") == 0
    (good,) = folder.iterdir()
    content = good.read_bytes()
    await set_alarm(etcd.endpoint, "ACTIVATE")

    for arguments in ((folder, "--keep=1"), (good,), (folder / "new.db",)):
        assert await backup(*arguments) == 1
        assert mentions(capsys.readouterr().err, "CORRUPT")
        assert {file: file.read_bytes() for file in folder.iterdir()} == {good: content}
