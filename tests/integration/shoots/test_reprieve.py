"""There is an hour to save the Shoots that became due in an outage, and a grace period after a restore or an import."""

import asyncio
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339
from tests.helpers.clients.api import Api
from tests.helpers.etcd.filling import expire_leases
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.snapshots import restore_snapshot, save_snapshot
from tests.helpers.fakes.clock import NOW
from tests.helpers.objects.builders import (
    a_binding,
    a_meter,
    a_metered_claim,
    a_metered_cluster,
    a_profile,
    a_quota,
    a_request,
    a_shoot,
)
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.python_process import python
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

BACK = NOW + timedelta(days=20)
SECOND = timedelta(seconds=1)
MINUTE = timedelta(minutes=1)
DAY = timedelta(days=1)
PROJECTS = ("saved", "forgotten")


async def have_trials(api: Api) -> None:
    """Gives each project a Shoot with the project's name, which expires after 14 days."""
    await api.have(a_profile(), a_quota(scope="project", days=14))
    for project in PROJECTS:
        await api.have(a_binding(namespace=project, quotas=["quota"]), a_shoot(project, namespace=project))


async def grant(api: Api, project: str) -> None:
    await api.have(a_request(namespace=project, days=30))
    path = f"namespaces/{project}/quotarequests/request/approval"
    assert (await api.request("PATCH", path, {"decision": "Grant"})).status == 200
    await until_expires(api, project, days=44)


async def until_expires(api: Api, project: str, *, days: int) -> None:
    async def has_date() -> bool:
        answer = await api.get("Shoot", project, project)
        assert answer.status != 404, "deleted early"
        date = format_rfc3339(NOW + timedelta(days=days))
        return answer.status == 200 and answer.body["metadata"]["annotations"][EXPIRATION] == date

    await until(has_date)


async def until_gone(api: Api, project: str, name: str) -> None:
    async def is_gone() -> bool:
        return (await api.get("Shoot", project, name)).status == 404

    await until(is_gone)


async def until_guard_has_ended(api: Api) -> None:
    """Waits until a meter could reserve quota again. Until then, the server counts as away."""
    await api.have(a_meter(), a_metered_cluster(), a_binding(quotas=["quota"]))

    async def may_reserve() -> bool:
        answer = await api.create(a_metered_claim(), dry_run=True)
        assert answer.status in (201, 503), answer
        return answer.status == 201

    await until(may_reserve)


async def have_due_shoot(api: Api, clock: SetClock, name: str) -> None:
    """Creates a Shoot in the project `saved`, and moves the clock by a second to its date."""
    shoot = a_shoot(name, namespace="saved")
    shoot["metadata"]["annotations"] = {EXPIRATION: format_rfc3339(clock.now + SECOND)}
    await api.have(shoot)
    clock.set(clock.now + SECOND)


async def survivors(api: Api, clock: SetClock) -> set[str]:
    """Returns the remaining Shoots, once the leader has deleted one that became due just now."""
    await have_due_shoot(api, clock, "late")
    await until_gone(api, "saved", "late")
    return {shoot["metadata"]["name"] for shoot in await api.items("Shoot")}


async def assert_time_to_save(api: Api, clock: SetClock, *, minutes: int) -> None:
    clock.set(BACK + (minutes - 1) * MINUTE)
    assert await survivors(api, clock) == {*PROJECTS}
    await grant(api, "saved")

    clock.set(BACK + minutes * MINUTE)
    await until_gone(api, "forgotten", "forgotten")
    assert await survivors(api, clock) == {"saved"}


async def until_kept(api: Api, server: ServerProcess, project: str, name: str, end: datetime) -> None:
    """Waits until the leader has found a Shoot due, and has logged that it keeps it until `end`."""

    async def is_logged() -> bool:
        assert (await api.get("Shoot", project, name)).status != 404, "deleted early"
        lines = (line for line in server.log().splitlines() if f"shoots/{project}/{name} " in line)
        return any("restored" in line and f"is kept until {end}" in line for line in lines)

    await until(is_logged)


async def assert_grace_period_to_save(api: Api, server: ServerProcess, clock: SetClock) -> None:
    """Checks that no Shoot is deleted for a day after BACK, not even one that only becomes due at its end."""
    clock.set(BACK + DAY - MINUTE)
    await have_due_shoot(api, clock, "late")
    await until_kept(api, server, "saved", "late", BACK + DAY)
    await until_kept(api, server, "forgotten", "forgotten", BACK + DAY)
    await grant(api, "saved")

    clock.set(BACK + DAY)
    await until_gone(api, "forgotten", "forgotten")
    await until_gone(api, "saved", "late")
    assert await survivors(api, clock) == {"saved"}


async def test_a_snapshot_is_restored_behind_a_running_server(tmp_path: Path, own_etcd: EtcdProcess) -> None:
    clock = SetClock(tmp_path / "clock", NOW)
    with clock.server(tmp_path / "data", own_etcd.endpoint) as server:
        async with server.client() as session:
            api = Api(session)
            await have_trials(api)
            await asyncio.to_thread(save_snapshot, own_etcd, tmp_path / "snapshot")
            for project in PROJECTS:
                await grant(api, project)
            clock.set(BACK)

            await asyncio.to_thread(restore_snapshot, own_etcd, tmp_path / "snapshot")

            await until(lambda: "reloading the watch cache" in server.log())
            await until(server.is_ready, in_thread=True)
            await until_expires(api, "forgotten", days=14)
            await until_guard_has_ended(api)
            await until_kept(api, server, "forgotten", "forgotten", BACK + DAY)
            await assert_grace_period_to_save(api, server, clock)


@pytest.mark.parametrize(("arguments", "minutes"), [((), 60), (("--lifetime-grace", "10m"), 10)])
async def test_the_server_is_stopped_over_the_date(tmp_path: Path, own_etcd_url: str, arguments, minutes: int) -> None:
    clock = SetClock(tmp_path / "clock", NOW)
    server = clock.server(tmp_path / "data", own_etcd_url, arguments=arguments)
    with server:
        async with server.client() as session:
            await have_trials(Api(session))
    clock.set(BACK)

    with server:
        async with server.client() as session:
            assert await survivors(Api(session), clock) == {*PROJECTS}
            await assert_time_to_save(Api(session), clock, minutes=minutes)


async def test_an_export_is_imported_after_the_date(tmp_path: Path, own_etcd: EtcdProcess) -> None:
    clock = SetClock(tmp_path / "clock", NOW)
    server = clock.server(tmp_path / "data", own_etcd.endpoint)
    file = (str(tmp_path / "export"), "--etcd-servers", own_etcd.endpoint)
    with server:
        async with server.client() as session:
            await have_trials(Api(session))
    assert python.run("-m", "quotaapi", "export", *file).returncode == 0
    assert python.run("-m", "quotaapi", "import", *file, "--etcd-prefix", "/new").returncode == 0
    clock.set(BACK)

    with clock.server(tmp_path / "data", own_etcd.endpoint, arguments=("--etcd-prefix", "/new")):
        pass
    # The grace period neither ends nor starts again with another server, which is also a new leader.
    clock.set(BACK + DAY / 2)

    with clock.server(tmp_path / "other", own_etcd.endpoint, arguments=("--etcd-prefix", "/new")) as server:
        async with server.client() as session:
            await assert_grace_period_to_save(Api(session), server, clock)


async def test_a_change_of_leader_delays_nothing(tmp_path: Path, own_etcd_url: str) -> None:
    clock = SetClock(tmp_path / "clock", NOW)
    with clock.server(tmp_path / "one", own_etcd_url) as leader:
        await until(lambda: "\nquotaapi_leader 1\n" in leader.request("GET", "/metrics").text, in_thread=True)
        with clock.server(tmp_path / "two", own_etcd_url) as follower:
            async with follower.client() as session:
                api = Api(session)
                await have_trials(api)
                leader.kill9()
                clock.set(NOW + timedelta(days=14))
                await expire_leases(own_etcd_url)

                for project in PROJECTS:
                    await until_gone(api, project, project)


async def test_the_clock_of_a_running_server_jumps_over_the_date(tmp_path: Path, own_etcd_url: str) -> None:
    clock = SetClock(tmp_path / "clock", NOW, jumps=True)
    with clock.server(tmp_path / "data", own_etcd_url, arguments=("--lifetime-grace", "30s")) as server:
        async with server.client() as session:
            api = Api(session)
            await have_trials(api)

            clock.set(BACK)

            await until(lambda: all(f"shoots/{project}/{project}" in server.log() for project in PROJECTS))
            assert await survivors(api, clock) == {*PROJECTS}
            await grant(api, "saved")
            clock.set(BACK + MINUTE / 2)
            await until_gone(api, "forgotten", "forgotten")
            assert await survivors(api, clock) == {"saved"}
