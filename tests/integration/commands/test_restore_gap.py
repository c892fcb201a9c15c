"""The bill lists the time that a restore or an import has lost, even without a meter."""

import asyncio
from argparse import Namespace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.meta.types.times import format_rfc3339
from quotaapi.__main__ import main
from quotaapi.cli.etcd_flags import etcd_client
from tests.helpers.etcd.filling import call, set_alarm
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.snapshots import restore_snapshot, save_snapshot
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

BACKUP = datetime(2026, 11, 30, 23, 59, tzinfo=UTC)
RESTORE = BACKUP + timedelta(minutes=2)
GAP = {"cluster": "(restore)", "startTime": format_rfc3339(BACKUP), "endTime": format_rfc3339(RESTORE)}


@pytest.fixture
def clock(tmp_path: Path) -> SetClock:
    return SetClock(tmp_path / "clock", BACKUP)


def create(server: ServerProcess, obj: dict) -> None:
    namespace = obj["metadata"].get("namespace")
    collection = (f"namespaces/{namespace}/" if namespace else "") + f"{obj['kind'].lower()}s"
    response = server.request("POST", collection, obj)
    assert response.ok, response.text


def create_a_shoot(server: ServerProcess) -> None:
    for obj in (a_profile(), a_quota(), a_binding(quotas=["quota"]), a_shoot()):
        create(server, obj)


def gaps(server: ServerProcess, day: str = "2026-12-01") -> list[dict]:
    """Returns the gaps in the first bill that the server serves."""
    bills: list[dict] = []

    def is_served() -> bool:
        response = server.request("GET", f"bills?from={day}&to={day}")
        bills.extend(response.json()["items"] if response.ok else ())
        return response.ok

    wait_until(is_served)
    (bill,) = bills
    assert ("gaps" in bill) == any(mentions(warning, "restored") for warning in bill.get("warnings", ()))
    return bill.get("gaps", [])


@pytest.mark.parametrize(("save", "load"), [("backup", "restore"), ("export", "import")])
def test_restored_data_has_a_gap_and_an_outage_adds_none(tmp_path: Path, clock: SetClock, save, load) -> None:
    file = str(tmp_path / "saved")
    with ServerProcess(tmp_path / "old", program=clock.program()) as server:
        create_a_shoot(server)
        assert main([save, file, f"--data-dir={server.data_dir}"]) == 0
    clock.set(RESTORE)
    assert main([load, file, f"--data-dir={tmp_path / 'new'}"]) == 0

    with ServerProcess(tmp_path / "new", program=clock.program()) as server:
        assert gaps(server) == [GAP]
        assert gaps(server, "2026-11-30") == [GAP]
        assert gaps(server, "2026-11-29") == []

    clock.set(RESTORE + timedelta(hours=1))
    for name, expected in (("old", []), ("new", [GAP])):
        with ServerProcess(tmp_path / name, program=clock.program()) as server:
            assert gaps(server) == expected


def test_running_servers_list_the_gap_of_etcds_own_restore(
    tmp_path: Path, clock: SetClock, own_etcd: EtcdProcess
) -> None:
    with (
        clock.server(tmp_path / "first", own_etcd.endpoint) as first,
        clock.server(tmp_path / "second", own_etcd.endpoint) as second,
    ):
        create_a_shoot(first)
        save_snapshot(own_etcd, tmp_path / "saved")
        create(first, a_shoot(name="lost"))
        own_etcd.kill()
        own_etcd.start()
        assert gaps(first, "2026-11-30") == gaps(second, "2026-11-30") == []

        own_etcd.kill()
        clock.set(RESTORE)
        restore_snapshot(own_etcd, tmp_path / "saved")

        assert gaps(first) == gaps(second) == [GAP]


@pytest.fixture
def restored_etcd(tmp_path: Path, clock: SetClock, own_etcd: EtcdProcess) -> EtcdProcess:
    """An etcd that has been restored, and that no server has used since."""
    with clock.server(tmp_path / "data", own_etcd.endpoint) as server:
        create_a_shoot(server)
        save_snapshot(own_etcd, tmp_path / "saved")
    clock.set(RESTORE)
    restore_snapshot(own_etcd, tmp_path / "saved")
    return own_etcd


@pytest.mark.parametrize("alarm", ["NOSPACE", "CORRUPT"])
def test_bills_list_the_gap_while_etcd_cannot_store_it(
    tmp_path: Path, clock: SetClock, restored_etcd: EtcdProcess, alarm: str
) -> None:
    url = restored_etcd.endpoint
    later = RESTORE + timedelta(minutes=5)
    longer_gap = GAP | {"endTime": format_rfc3339(later)}
    asyncio.run(set_alarm(url, "ACTIVATE", alarm))

    with clock.server(tmp_path / "data", url) as server:
        response = server.request("GET", "bills?from=2026-12-01&to=2026-12-01")
        assert response.ok, response.text
        assert gaps(server) == [GAP]

        # Like refused writes, these lengthen etcd's log without a new revision, until it no longer looks restored.
        for _ in range(100):
            asyncio.run(call(url, "maintenance/alarm", {"action": "GET"}))
        clock.set(later)
        assert gaps(server) == [longer_gap]

        asyncio.run(set_alarm(url, "DEACTIVATE", alarm))
        wait_until(lambda: server.request("POST", "cloudprofiles", a_profile(name="other")).ok)
        assert gaps(server) == [longer_gap]

    clock.set(later + timedelta(hours=1))
    with clock.server(tmp_path / "data", url) as server:
        assert gaps(server) == [longer_gap]


async def probe(data_dir: Path) -> None:
    """Lengthens the log of an embedded etcd without a new revision, as health checks do."""
    async with etcd_client(Namespace(data_dir=data_dir, etcd_servers=())) as client:
        for _ in range(100):
            await client.read("/maintenance/alarm", b'{"action": "GET"}')


def test_a_snapshot_from_just_after_a_restore_has_a_gap_too(tmp_path: Path, clock: SetClock) -> None:
    first, second = (str(tmp_path / name) for name in ("first.db", "second.db"))
    later = RESTORE + timedelta(hours=1)
    with ServerProcess(tmp_path / "old", program=clock.program()) as server:
        assert main(["backup", first, f"--data-dir={server.data_dir}"]) == 0
    clock.set(RESTORE)
    assert main(["restore", first, f"--data-dir={tmp_path / 'new'}"]) == 0
    with ServerProcess(tmp_path / "new", program=clock.program()) as server:
        gaps(server)
        assert main(["backup", second, f"--data-dir={server.data_dir}"]) == 0
    clock.set(later)
    assert main(["restore", second, f"--data-dir={tmp_path / 'newest'}"]) == 0

    asyncio.run(probe(tmp_path / "newest"))

    with ServerProcess(tmp_path / "newest", program=clock.program()) as server:
        assert [gap["endTime"] for gap in gaps(server)][-1:] == [format_rfc3339(later)]
