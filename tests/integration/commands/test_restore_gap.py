"""The bill lists the time that a restore or an import has lost, even without a meter."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.meta.types.times import format_rfc3339
from quotaapi.__main__ import main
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
