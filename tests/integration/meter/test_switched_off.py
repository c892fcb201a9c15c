"""A cluster is switched off for a night, with real servers, etcd and meters. The test sets the servers' clock.

Three pods cost 1 per minute each, and so does a volume. They start an hour before `EVENING`.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.meta.values import Object
from quotaapi.__main__ import main
from quotaapi.cli.doctor.state import CACHE_CHECK, STARTUP_CHECK
from quotaapi.controllers.metering.backdating import MAX_STALLED_SECONDS
from quotaapi.kube.api_client import KubeClient
from tests.helpers.clients.api import Api
from tests.helpers.etcd.filling import call, expire_leases
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.facts import mentions
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.evicting_meter import EvictingMeter
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import STARTED, create, pod, states
from tests.helpers.meter.process import MeterProcess
from tests.helpers.objects.builders import a_core, a_metered_cluster
from tests.helpers.server.admission_folder import wait_for_metric
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

pytestmark = [pytest.mark.integration, pytest.mark.slow]

EVENING = datetime(2090, 12, 1, 19, tzinfo=UTC)
NIGHT = 12 * 60
"""In minutes, like the other durations here."""
PODS = ("a", "b", "c")
BUDGET = {"metrics": {"cost": "1500"}, "period": "Month", "whenSpent": "Evict", "gracePeriod": "5m"}
"""This covers the volume's night, but not that of even one pod as well."""


@dataclass
class Scene:
    metered: MeteredCluster
    clock: SetClock
    server: ServerProcess
    meter: MeterProcess
    team: str

    def set_time(self, minutes: float) -> None:
        self.clock.set(EVENING + timedelta(minutes=minutes))

    async def bill(self, query: str = "") -> Object:
        answer = await self.metered.api.request("GET", f"namespaces/{self.team}/bills?{query}")
        bill: Object = answer.body["items"][0]
        return bill

    async def billed_minutes(self) -> tuple[float, float]:
        """Returns how long the average pod and the volume have been billed since `EVENING`."""
        spent = (await self.bill())["total"]["spent"]
        pods = round(float(spent["requests.cpu"]) * 60, 2)
        return pods / len(PODS) - 60, round(float(spent["cost"]), 2) - pods - 60

    async def until_pods_are(self, state: str) -> None:
        async def have_state() -> bool:
            return await states(self.metered, self.team) == {**dict.fromkeys(PODS, state), "data": "Running"}

        await until(have_state)

    async def until_heard(self) -> None:
        async def has_no_ongoing_gap() -> bool:
            return all("endTime" in gap for gap in (await self.bill()).get("gaps", ()))

        await until(has_no_ongoing_gap)


@pytest.fixture
def clock(tmp_path: Path) -> SetClock:
    return SetClock(tmp_path / "now", EVENING - timedelta(hours=1))


@pytest.fixture
def server(tmp_path: Path, clock: SetClock, own_etcd_url: str) -> Iterator[ServerProcess]:
    with clock.server(tmp_path / "data", own_etcd_url) as process:
        yield process


@pytest.fixture
async def scene(metered: MeteredCluster, clock: SetClock, server: ServerProcess, monkeypatch) -> AsyncIterator[Scene]:
    """The evening, just after the meter has been switched off. The store must be exact at every revision."""
    monkeypatch.setattr("tests.helpers.meter.process.COMMAND", ("-m", "tests.helpers.meter.frequent_heartbeats"))
    team = await metered.namespace({"requests.cpu": "3", "cost": "1k"})
    assert (await metered.api.patch("Quota", team, "quota", {"spec": {"budget": BUDGET}})).status == 200
    size = {"storage": "1Gi"}
    volume = a_core("PersistentVolumeClaim", "data", team, spec={"resources": {"requests": size}})
    await create(metered, volume | {"status": {"phase": "Bound", "capacity": size}})
    for name in PODS:
        await create(metered, pod(name, team) | STARTED)
    made = Scene(metered, clock, server, await metered.start_meter(), team)
    storage_price = {"metric": "requests.storage", "per": "1Gi", "perHour": "60"}
    await asyncio.gather(
        metered.enforce(prices=[{"metric": "requests.cpu", "perHour": "60"}]),
        metered.enforce("persistentvolumeclaims", prices=[storage_price]),
    )
    await made.until_pods_are("Running")
    await until(lambda: server.request("GET", "/metrics").text.count("heartbeat_age_seconds{") == 2, in_thread=True)
    for minutes in range(-54, 1, 9):
        made.set_time(minutes)
        await made.until_heard()
    made.meter.kill9()
    assert await made.billed_minutes() == (0, 0), "nine minutes of silence have changed an amount"
    yield made
    assert_exact(server.etcd_servers, "--history")


async def check_the_morning(scene: Scene, pod_minutes: int) -> None:
    """Checks the night's bill, and that the team can carry on once the meter is back."""
    metered = scene.metered
    assert await scene.billed_minutes() == (pod_minutes, NIGHT)
    assert await metered.used(scene.team) == {"requests.cpu": "3", "cost": "240"}
    table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
    rows = (await metered.api.request("GET", "quotaclaims", headers=table)).body["rows"]
    assert sum("Unknown" in row["cells"] for row in rows) == len(PODS)

    await asyncio.to_thread(scene.meter.start)
    await scene.until_heard()
    await scene.until_pods_are("Running")
    scene.set_time(NIGHT + 1)
    assert await scene.billed_minutes() == (pod_minutes + 1, NIGHT + 1)
    assert all(claim["status"]["lineItems"] for claim in await metered.api.items("QuotaClaim"))
    (warning,) = (text for text in (await scene.bill("from=2090-12-02"))["warnings"] if "metered" in text)
    assert mentions(warning, "2090-12-01T19:00:00Z", "2090-12-02T07:00:00Z", "too high or too low")

    for name in PODS:
        await metered.delete_pod(name, scene.team)
    await metered.until_used(scene.team, {"requests.cpu": "0", "cost": "60"})
    answers = [await metered.create_pod(f"new-{number}", scene.team) for number in range(4)]
    assert [answer.status for answer in answers] == [201, 201, 201, 403]
    await check_evictions_elsewhere(scene)


async def check_evictions_elsewhere(scene: Scene) -> None:
    """Checks that the team's pod in another cluster is only evicted once the budget is lowered."""
    directory = scene.server.data_dir.with_name("elsewhere")
    directory.mkdir()
    elsewhere = FakeKubeApiserver(directory)
    api = scene.metered.api
    path = f"/api/v1/namespaces/{scene.team}"
    async with AsyncExitStack() as stack:
        kube = Api(await stack.enter_async_context(elsewhere.serving()))
        await kube.request("POST", "/api/v1/namespaces", (await scene.metered.kube.request("GET", path)).body)
        await kube.request("POST", f"{path}/pods", pod("far", scene.team) | STARTED)
        await api.have(a_metered_cluster("test"))
        clients = []
        for kubeconfig in (elsewhere.kubeconfig, scene.server.data_dir / "admin.kubeconfig"):
            clients.append(await KubeClient.connect(kubeconfig, time.monotonic))
            stack.push_async_callback(clients[-1].close)
        meter = EvictingMeter(clients[0], clients[1], scene.clock)
        tasks = await stack.enter_async_context(asyncio.TaskGroup())
        stack.callback(tasks.create_task(meter.service.run()).cancel)
        await meter.until_cached(scene.team, "far")

        await meter.run_for(400)
        assert not meter.cluster.evicted

        await api.patch("Quota", scene.team, "quota", {"spec": {"budget": {"metrics": {"cost": "900"}}}})

        async def is_evicted() -> bool:
            await meter.run_for(100)
            return "far" in meter.cluster.evicted

        await until(is_evicted)


async def test_a_member_is_off(scene: Scene) -> None:
    scene.set_time(10)
    await scene.until_pods_are("Unknown")
    scene.set_time(NIGHT)

    await check_the_morning(scene, pod_minutes=10)


async def test_the_hub_is_off(scene: Scene, own_etcd: EtcdProcess) -> None:
    await asyncio.to_thread(scene.server.stop)
    own_etcd.kill()
    scene.set_time(NIGHT)
    scene.server.launch()
    await asyncio.to_thread(own_etcd.start)
    await asyncio.to_thread(scene.server.wait_ready)

    workloads = (await scene.bill("groupBy=workload"))["rows"]
    assert sorted(float(row["spent"]["cost"]) for row in workloads) == [70, 70, 70, 60 + NIGHT]
    await check_the_morning(scene, pod_minutes=10)


async def test_two_servers_start_together_and_one_is_killed(scene: Scene, tmp_path: Path, own_etcd_url: str) -> None:
    scene.server.kill9()
    await expire_leases(own_etcd_url)
    scene.set_time(NIGHT)
    program = ("-m", "tests.helpers.server.stuck_backdating", *scene.clock.program()[2:])
    servers = [ServerProcess(tmp_path / name, etcd_servers=own_etcd_url, program=program) for name in ("one", "two")]
    stuck = tmp_path / "stuck"
    async with AsyncExitStack() as stack:
        for server in servers:
            server.launch()
            stack.callback(server.stop)
        await until(lambda: stuck.exists() and stuck.read_text())
        await until(lambda: all("silent clusters" in server.log() for server in servers))
        for server in servers:
            statuses = [server.request("GET", path).status_code for path in ("/livez", "/readyz", "bills")]
            assert statuses == [200, 503, 503]
            checks = [server.request("GET", f"/{check}").status_code for check in (CACHE_CHECK, STARTUP_CHECK)]
            assert checks == [200, 503]
            assert server.request("DELETE", f"namespaces/{scene.team}/quotas/quota").status_code == 503
            assert "quotaapi_quota_budget_spent" not in server.request("GET", "/metrics").text

        waiting, working = sorted(servers, key=lambda server: str(server.pid) == stuck.read_text())
        working.kill9()
        await expire_leases(own_etcd_url)
        await asyncio.to_thread(waiting.wait_ready)
        assert "quotaapi_quota_budget_spent" in waiting.request("GET", "/metrics").text
    await asyncio.to_thread(scene.server.start)

    await check_the_morning(scene, pod_minutes=10)


@pytest.mark.exhaustive
@pytest.mark.timeout(600)
async def test_etcd_is_away_for_over_a_minute_in_the_morning(
    scene: Scene, tmp_path: Path, own_etcd: EtcdProcess
) -> None:
    await asyncio.to_thread(scene.server.stop)
    scene.set_time(NIGHT)
    program = ("-m", "tests.helpers.server.stuck_backdating", *scene.clock.program()[2:])
    first = ServerProcess(tmp_path / "first", etcd_servers=own_etcd.endpoint, program=program)
    first.launch()
    try:
        await until((tmp_path / "stuck").exists)
        own_etcd.kill()
        await asyncio.sleep(MAX_STALLED_SECONDS + 5)
        await asyncio.to_thread(own_etcd.start)
        await asyncio.to_thread(first.wait_ready, 2 * MAX_STALLED_SECONDS)
    finally:
        first.stop()
    await asyncio.to_thread(scene.server.start)

    assert await scene.billed_minutes() == (10, NIGHT)


async def test_neither_an_outage_of_etcd_nor_a_rolling_restart_is_a_night(
    scene: Scene, own_etcd: EtcdProcess, tmp_path: Path
) -> None:
    """The outage leaves claims that are long overdue, which is when a new server could backdate something."""
    own_etcd.kill()
    await until(lambda: "cannot renew the leader's lease" in scene.server.log() and not scene.server.is_ready())
    scene.set_time(120)
    successor = scene.clock.server(tmp_path / "successor", own_etcd.endpoint)
    await asyncio.to_thread(own_etcd.start)
    with successor:
        await asyncio.to_thread(scene.server.stop)
        await asyncio.to_thread(wait_for_metric, successor, "quotaapi_leader", 1)
        await asyncio.to_thread(scene.server.start)
        scene.set_time(121)
        assert await scene.billed_minutes() == (121, 121)

        scene.set_time(122)
        await scene.until_pods_are("Unknown")
        assert await scene.billed_minutes() == (122, 122)


async def test_a_server_does_not_wait_while_etcd_is_full(scene: Scene, own_etcd_url: str) -> None:
    await asyncio.to_thread(scene.server.stop)
    (member,) = (await call(own_etcd_url, "cluster/member/list", {}))["members"]
    alarm = {"memberID": member["ID"], "alarm": "NOSPACE"}
    await call(own_etcd_url, "maintenance/alarm", {"action": "ACTIVATE", **alarm})
    scene.set_time(120)

    try:
        await asyncio.to_thread(scene.server.start)
    finally:
        await call(own_etcd_url, "maintenance/alarm", {"action": "DEACTIVATE", **alarm})

    assert "silent clusters" not in scene.server.log()
    assert await scene.billed_minutes() == (120, 120)


async def test_an_import_is_not_a_night(scene: Scene, tmp_path: Path, own_etcd_url: str) -> None:
    arguments = [str(tmp_path / "export.jsonl"), "--etcd-servers", own_etcd_url]
    await asyncio.to_thread(scene.server.stop)
    assert await asyncio.to_thread(main, ["export", *arguments]) == 0
    assert await asyncio.to_thread(main, ["import", *arguments, "--etcd-prefix=/imported"]) == 0
    scene.server.arguments.append("--etcd-prefix=/imported")
    scene.set_time(120)

    await asyncio.to_thread(scene.server.start)

    assert await scene.billed_minutes() == (120, 120)
