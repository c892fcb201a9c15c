"""`whenSpent: Evict` with a real server and clocks that the test sets.

Each test about something that prevents an eviction ends by removing the obstacle and seeing the pod evicted, so that
none passes because the scene was wrong.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import cast
from unittest.mock import AsyncMock

import pytest
import yaml
from prometheus_client import REGISTRY

from apis.garden.v1beta1.meter import RESOURCE_CLAIMS
from apis.garden.v1beta1.meter_status import EMERGENCY_ANNOTATION
from apis.garden.v1beta1.wire.quota import RawAnyQuota
from apis.meta.types.times import format_rfc3339
from quotaapi.console.evictions import read_evictions
from quotaapi.console.plugin import overview
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import View
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.eviction import pod_api
from quotaapi.meter.eviction.evictor import Evictor
from quotaapi.meter.installation.configuration import CONFIGURATIONS, NAME
from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings
from tests.builders import a_claim, a_core, a_correction, a_meter, a_pod, a_request
from tests.documented import example
from tests.fakes.kube_apiserver import RESOURCES, FakeKubeApiserver, Served
from tests.harness.api import Api, Object
from tests.harness.evicting_meter import SWITCH_PATH, EvictingMeter
from tests.harness.metered_cluster import MeteredCluster
from tests.harness.server import ServerProcess
from tests.harness.set_clock import SetClock
from tests.waiting import until

CPU = "requests.cpu"
GRACE = 300
MERGE = {"Content-Type": "application/merge-patch+json"}


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime.now(UTC))


@pytest.fixture(scope="module")
def server(
    clock: SetClock, module_etcd_url: str, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[ServerProcess]:
    with clock.server(tmp_path_factory.mktemp("server") / "data", module_etcd_url) as process:
        yield process


@dataclass
class Scene:
    """A namespace with the running pod `web`. Its budget of 10 CPU hours a day was spent at noon, which is now."""

    metered: MeteredCluster
    meter: EvictingMeter
    session: Session
    team: str

    @property
    def api(self) -> Api:
        return self.metered.api

    @property
    def evicted(self) -> set[str]:
        return set(self.meter.cluster.evicted)

    async def add_pod(
        self, name: str, requests: Object, *, runs: bool = True, **spec: object
    ) -> str:
        """Creates a pod, and returns its uid."""
        pod = a_pod(name, self.team, requests)
        pod["spec"] |= spec
        pod["status"] = {"startTime": format_rfc3339(self.meter.clock.now)} if runs else {}
        path = f"/api/v1/namespaces/{self.team}/pods"
        return str((await self.metered.kube.request("POST", path, pod)).body["metadata"]["uid"])

    async def change_quota(self, **spec: object) -> None:
        answer = await self.api.patch("Quota", self.team, "quota", {"spec": spec})
        assert answer.status == 200, answer

    async def change_meter(self, **spec: object) -> None:
        answer = await self.api.request("PATCH", "meters/pods", {"spec": spec}, headers=MERGE)
        assert answer.status == 200, answer

    async def events(self, reason: str) -> list[str]:
        """Returns the name of the pod of each Event with this reason."""
        listed = await self.metered.kube.request("GET", f"/api/v1/namespaces/{self.team}/events")
        events = [event for event in listed.body["items"] if event["reason"] == reason]
        return sorted(event["involvedObject"]["name"] for event in events)

    async def shown(self, kind: str = "Quota") -> list[tuple[str, datetime]]:
        """Returns the evictions that the plugin and the web UI show."""
        found = await read_evictions(
            self.session, cast("list[RawAnyQuota]", await self.api.items(kind, self.team))
        )
        return [(eviction.pod, eviction.time) for eviction in found.pods]

    async def until_claim(self, condition: Callable[[Object], object]) -> None:
        """Waits until the meter's copy of the claim of `web` satisfies a condition."""
        claims = self.meter.service.inventories["pods"].claims
        key = Key(self.team, "web")

        def is_met() -> object:
            claim = claims.values.get(key)
            return claim and condition({"running": claim.state.running, "shown": claim.eviction})

        await until(is_met)

    async def assert_spared(self, seconds: float = 2 * GRACE) -> None:
        await self.meter.run_for(seconds)
        assert self.evicted == set()

    async def assert_evicted_after_full_notice(self, seconds: float = GRACE) -> None:
        await self.assert_spared(seconds - 1)
        await self.meter.run_for(1)
        assert self.evicted == {"web"}


@pytest.fixture
async def scene(
    metered: MeteredCluster, fake: FakeKubeApiserver, server: ServerProcess, clock: SetClock
) -> AsyncIterator[Scene]:
    clock.set((clock.now + timedelta(days=1)).replace(hour=11, minute=0, second=0, microsecond=0))
    team = await metered.namespace({CPU: "100"})
    async with AsyncExitStack() as stack:
        clients = []
        for kubeconfig in (fake.kubeconfig, server.data_dir / "admin.kubeconfig"):
            clients.append(await KubeClient.connect(kubeconfig, time.monotonic))
            stack.push_async_callback(clients[-1].close)
        meter = EvictingMeter(clients[0], clients[1], clock)
        scene = Scene(metered, meter, Session(clients[1], namespace=team), team)
        budget = {"metrics": {CPU: "10"}, "period": "Day", "gracePeriod": "5m"}
        await scene.change_quota(budget=budget | {"whenSpent": "Evict"})
        # This claim spends from the moment of its creation, so that no test has to wait for the pod's own claim.
        await scene.api.have(a_claim(metrics={CPU: "10"}, namespace=team, binding=None), a_meter())
        stack.push_async_callback(scene.api.delete, "QuotaClaim", team, "claim")
        await scene.add_pod("web", {"cpu": "1m"})
        meter.pass_time(3600)
        tasks = await stack.enter_async_context(asyncio.TaskGroup())
        stack.callback(tasks.create_task(meter.service.run()).cancel)
        await meter.until_cached(team, "web")
        yield scene


def gauge(name: str) -> float | None:
    return REGISTRY.get_sample_value(f"quotaapi_meter_{name}")


async def test_the_quota_of_the_guide_is_valid(api: Api) -> None:
    await api.have(a_meter(prices=[{"metric": CPU, "perHour": "0.04"}]))

    answer = await api.create(yaml.safe_load(example("docs/tasks/eviction.md", "evicting-quota")))

    assert answer.status == 201, answer
    assert not [warning for warning in answer.warnings if "whenSpent" in warning]


async def test_only_running_pods_that_spend_the_metric_are_evicted(scene: Scene, counted) -> None:
    await scene.add_pod("other-metric", {"memory": "1Gi"})
    await scene.add_pod("pending", {"cpu": "1"}, runs=False)
    sister = Scene(scene.metered, scene.meter, scene.session, await scene.metered.namespace({}))
    await sister.add_pod("sister", {"cpu": "1"})
    await scene.meter.until_cached(sister.team, "sister")

    await scene.assert_evicted_after_full_notice()

    assert await scene.events(pod_api.NOTICE) == ["web"]
    assert await sister.events(pod_api.NOTICE) == []
    await until(lambda: scene.events(pod_api.EVICTED))
    assert counted("quotaapi_meter_evictions_total") == 1
    # The round's cost must not grow with quotas that don't evict.
    assert not [path for path in scene.meter.server.paths if f"{sister.team}/quotas" in path]


async def test_an_eviction_names_the_uid_and_is_neither_forced_nor_slow(scene: Scene) -> None:
    uid = await scene.add_pod("slow", {"cpu": "1m"}, terminationGracePeriodSeconds=86400)
    await scene.add_pod("abrupt", {"cpu": "1m"}, terminationGracePeriodSeconds=0)
    await scene.meter.until_cached(scene.team, "slow", "abrupt")

    await scene.meter.run_for(GRACE)

    evicted = scene.meter.cluster.evicted
    assert evicted["slow"] == {"gracePeriodSeconds": 300, "preconditions": {"uid": uid}}
    assert [evicted[name]["gracePeriodSeconds"] for name in ("abrupt", "web")] == [1, 30]


@pytest.mark.parametrize(
    ("code", "status", "is_deleted"),
    [
        (429, {"details": {"causes": [{"reason": "DisruptionBudget"}]}}, True),
        (403, {"reason": "Forbidden", "details": {"kind": "poddisruptionbudget"}}, True),
        (500, {}, True),
        (403, {"reason": "Forbidden"}, False),
        (500, {"reason": "InternalError"}, False),
    ],
)
async def test_a_pod_is_deleted_only_if_a_disruption_budget_refuses_its_eviction(
    scene: Scene, code: int, status: Object, is_deleted: bool
) -> None:
    scene.meter.cluster.refusals["eviction"] = KubeResponse(code, {"kind": "Status", **status})

    await scene.meter.run_for(GRACE)

    deleted = scene.meter.cluster.deleted
    assert [options["gracePeriodSeconds"] for options in deleted.values()] == [30] * is_deleted


async def test_a_pod_is_deleted_if_constant_writes_make_its_eviction_fail_slowly(
    scene: Scene,
) -> None:
    conflict = KubeResponse(409, {"kind": "Status", "reason": "Conflict"})
    scene.meter.cluster.refusals["eviction"] = conflict
    # kube-apiserver makes 20 attempts, and pauses for up to 550 ms between them.
    scene.meter.cluster.refusal_seconds = 11

    await scene.meter.run_for(GRACE)

    assert list(scene.meter.cluster.deleted) == ["web"]


@pytest.mark.parametrize("refused", [[], ["events"], ["eviction", "web"]])
async def test_a_pod_that_does_not_stop_is_reported(scene: Scene, refused: list[str]) -> None:
    """The last case is a pod that is too large for its deletionTimestamp."""
    too_large = KubeResponse(500, {"kind": "Status", "message": "etcdserver: request is too large"})
    scene.meter.cluster.refusals = dict.fromkeys(refused, too_large)

    await scene.meter.run_for(GRACE + 300)
    assert gauge("overdue_evictions") == 0
    await scene.meter.run_for(100)
    assert gauge("overdue_evictions") == 1

    await scene.metered.delete_pod("web", scene.team)
    await until(lambda: not scene.meter.service.inventories["pods"].objects.values)
    await scene.meter.run_for(0)
    assert gauge("overdue_evictions") == 0


async def test_a_pod_is_evicted_for_the_devices_that_are_reserved_for_it(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(RESOURCES, "resourceclaims", Served("resource.k8s.io/v1", "ResourceClaim"))
    gpus = "gpu.nvidia.com.deviceclass.resource.k8s.io/devices"
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu.nvidia.com"}}
    status = {
        "allocation": {"devices": {"results": [{"request": "gpu"}]}},
        "reservedFor": [{"resource": "pods", "uid": await scene.add_pod("trainer", {})}],
    }
    claim = a_core("ResourceClaim", "gpu", spec={"devices": {"requests": [request]}}, status=status)
    path = f"/apis/resource.k8s.io/v1/namespaces/{scene.team}/resourceclaims"
    await scene.metered.kube.request("POST", path, claim)
    await scene.api.patch("QuotaClaim", scene.team, "claim", {"spec": {"metrics": {gpus: "1"}}})
    await scene.api.have(a_meter(RESOURCE_CLAIMS))
    await scene.change_quota(metrics={gpus: "8"}, budget={"metrics": {CPU: None, gpus: "1"}})
    await scene.meter.until_cached(scene.team, "gpu", meter=RESOURCE_CLAIMS)
    await scene.meter.until_cached(scene.team, "trainer")
    scene.meter.pass_time(3600)

    await scene.meter.run_for(GRACE)

    assert scene.evicted == {"trainer"}


async def grant(scene: Scene) -> None:
    request = a_request(namespace=scene.team, budget={CPU: "5"})
    request["spec"]["quotaRef"]["namespace"] = scene.team
    await scene.api.have(request)
    path = f"namespaces/{scene.team}/quotarequests/request/approval"
    answer = await scene.api.request("PATCH", path, {"decision": "Grant"})
    assert answer.status == 200, answer


async def correct(scene: Scene) -> None:
    today = scene.meter.clock.now.date().isoformat()
    await scene.api.have(a_correction(scene.team, scene.team, today, {CPU: "-5"}))


async def raise_budget(scene: Scene) -> None:
    await scene.change_quota(budget={"metrics": {CPU: "15"}})


Relief = Callable[[Scene], Awaitable[None]]
"""Gives the team 5 more CPU hours, which last until 12:30."""


@pytest.mark.parametrize("relief", [grant, correct, raise_budget])
async def test_more_budget_cancels_the_notice(scene: Scene, relief: Relief) -> None:
    await scene.meter.run_for(GRACE - 1)

    await relief(scene)
    await scene.assert_spared(100)

    # Lowering the budget again gives a new, full notice.
    await scene.change_quota(budget={"metrics": {CPU: "1"}})
    await scene.assert_evicted_after_full_notice()
    assert await scene.events(pod_api.NOTICE) == ["web", "web"]


async def test_a_renewal_cancels_the_notice_even_if_the_budget_is_spent_again_at_once(
    scene: Scene,
) -> None:
    await scene.change_quota(budget={"metrics": {CPU: "0.1"}})
    scene.meter.pass_time(12 * 3600 - 250)
    await scene.meter.run_for(200)

    scene.meter.pass_time(100)

    await scene.assert_evicted_after_full_notice()


async def only_warn(scene: Scene) -> None:
    await scene.change_quota(action="Warn")


async def lengthen_notice(scene: Scene) -> None:
    await scene.change_quota(budget={"gracePeriod": "1h"})


@pytest.mark.parametrize("change", [grant, only_warn, lengthen_notice])
async def test_a_change_after_the_round_has_read_the_budget_still_counts(
    scene: Scene, change: Relief
) -> None:
    # Only the last check reads the emergency switch, just before it reads the budget.
    scene.meter.cluster.before[SWITCH_PATH] = lambda: change(scene)

    await scene.assert_spared(GRACE)

    assert not scene.meter.cluster.before


async def test_a_deleted_quota_evicts_nothing_while_a_finalizer_keeps_it(scene: Scene) -> None:
    """A department admin can add a finalizer without the verb evict."""

    async def set_finalizers(*names: str) -> None:
        patch = {"metadata": {"finalizers": list(names)}}
        answer = await scene.api.patch("Quota", scene.team, "quota", patch)
        assert answer.status == 200, answer

    await set_finalizers("example.com/keep")
    before = scene.meter.cluster.before
    before[SWITCH_PATH] = lambda: scene.api.delete("Quota", scene.team, "quota")

    try:
        await scene.assert_spared(GRACE)
        assert not before
        await until(lambda: not scene.meter.service.context.evicting_quotas())
    finally:
        await set_finalizers()


async def test_a_shorter_grace_period_does_not_shorten_a_notice(scene: Scene) -> None:
    await scene.change_quota(budget={"gracePeriod": "10m"})
    await scene.meter.run_for(0)

    await scene.change_quota(budget={"gracePeriod": "5m"})

    await scene.assert_evicted_after_full_notice(600)


@pytest.mark.parametrize("right", ["eviction", "pods", "events"])
async def test_a_meter_without_the_right_neither_gives_notice_nor_evicts(
    scene: Scene, right: str
) -> None:
    scene.meter.cluster.denied = {right}
    await scene.assert_spared()
    assert await scene.events(pod_api.NOTICE) == []

    scene.meter.cluster.denied = set()
    await scene.assert_evicted_after_full_notice()


async def test_the_meter_reports_whether_it_has_the_right(scene: Scene) -> None:
    async def reports(may_evict: bool) -> bool:
        entry = await scene.metered.entry()
        return bool(entry) and entry.get("mayEvict", False) == may_evict

    await scene.meter.run_for(0)
    await until(lambda: reports(True))
    scene.meter.cluster.denied = {"eviction"}
    await scene.meter.run_for(0)
    await until(lambda: reports(False))


async def test_the_notice_begins_only_when_its_event_is_stored(scene: Scene) -> None:
    scene.meter.cluster.refusals["events"] = KubeResponse(403, {})
    await scene.assert_spared()

    scene.meter.cluster.refusals = {}
    await scene.assert_evicted_after_full_notice()


async def test_nothing_is_evicted_under_a_quota_that_warns(scene: Scene) -> None:
    scene.meter.server.watches_flow.clear()
    await scene.change_quota(action="Warn")
    await scene.assert_spared()

    await scene.change_quota(action="Deny")
    await scene.assert_evicted_after_full_notice()


@pytest.mark.parametrize("obstacle", ["Warn", "Observe", "emergency"])
async def test_nothing_is_evicted_unless_the_meter_denies(scene: Scene, obstacle: str) -> None:
    service = scene.meter.service

    async def switch(action: str) -> None:
        service.set_emergency(action == "emergency")
        await scene.change_meter(action="Deny" if action == "emergency" else action)
        await until(
            lambda: service.inventories["pods"].action == action.replace("emergency", "Observe")
        )
        await scene.meter.until_cached(scene.team, "web")

    await scene.meter.run_for(GRACE - 1)
    await switch(obstacle)
    await scene.assert_spared()

    await switch("Deny")
    await scene.assert_evicted_after_full_notice()


async def test_nothing_is_evicted_while_the_server_is_unreachable(scene: Scene) -> None:
    await scene.meter.run_for(GRACE - 1)

    scene.meter.server.is_down = True
    await scene.assert_spared()
    assert gauge("unreadable_budgets") == 1

    scene.meter.server.is_down = False
    await scene.assert_evicted_after_full_notice()
    assert gauge("unreadable_budgets") == 0


async def test_nothing_is_evicted_if_the_last_read_of_the_budget_fails(scene: Scene) -> None:
    async def cut() -> None:
        scene.meter.server.is_down = True

    scene.meter.server.before["/appliedquotas"] = cut
    await scene.assert_spared(GRACE)

    scene.meter.server.is_down = False
    await scene.meter.run_for(0)
    assert scene.evicted == {"web"}


async def test_a_short_outage_does_not_restart_the_notice(scene: Scene) -> None:
    await scene.meter.run_for(0)
    scene.meter.server.is_down = True
    await scene.meter.run_for(100)
    scene.meter.server.is_down = False

    await scene.assert_evicted_after_full_notice(GRACE - 100)


@pytest.mark.parametrize("skew_seconds", [61, -61])
async def test_nothing_is_evicted_while_the_clocks_disagree(
    scene: Scene, skew_seconds: int
) -> None:
    scene.meter.skew_seconds = skew_seconds
    await scene.assert_spared()

    scene.meter.skew_seconds = 59
    await scene.assert_evicted_after_full_notice()


@pytest.mark.parametrize("has_restarted", [True, False])
async def test_a_meter_that_was_down_or_frozen_gives_a_full_notice(
    scene: Scene, has_restarted: bool
) -> None:
    await scene.meter.run_for(GRACE - 1)

    if has_restarted:
        scene.meter.restart()
    scene.meter.pass_time(10 if has_restarted else 121)

    await scene.assert_evicted_after_full_notice()


async def replace_pod(scene: Scene) -> None:
    await scene.metered.delete_pod("web", scene.team)
    await scene.add_pod("web", {"cpu": "1m"})


async def finish_pod(scene: Scene) -> None:
    await scene.metered.patch_pod("web", scene.team, {"status": {"phase": "Succeeded"}})


async def resize_pod(scene: Scene) -> None:
    spec = a_pod("web", scene.team, {"memory": "1Gi"})["spec"]
    await scene.metered.patch_pod("web", scene.team, {"spec": spec})


async def let_meter_warn(scene: Scene) -> None:
    await scene.change_meter(action="Warn")


async def remove_namespace(scene: Scene) -> None:
    await scene.metered.kube.request("DELETE", f"/api/v1/namespaces/{scene.team}")


async def turn_on_emergency_switch(scene: Scene) -> None:
    metadata = {"name": NAME, "annotations": {EMERGENCY_ANNOTATION: "true"}}
    await scene.metered.kube.request("POST", CONFIGURATIONS, {"metadata": metadata})


@pytest.mark.parametrize(
    "change",
    [
        replace_pod,
        finish_pod,
        resize_pod,
        let_meter_warn,
        remove_namespace,
        turn_on_emergency_switch,
    ],
)
async def test_a_replica_with_stale_caches_evicts_nothing(scene: Scene, change: Relief) -> None:
    await scene.meter.run_for(GRACE - 1)
    scene.meter.cluster.watches_flow.clear()
    scene.meter.server.watches_flow.clear()

    await change(scene)

    await scene.assert_spared(100)


async def test_a_replica_with_stale_caches_evicts_if_nothing_has_changed(scene: Scene) -> None:
    scene.meter.cluster.watches_flow.clear()
    scene.meter.server.watches_flow.clear()

    await scene.assert_evicted_after_full_notice()

    assert SWITCH_PATH in scene.meter.cluster.paths


async def test_a_pod_that_reuses_a_name_gets_its_own_notice(scene: Scene) -> None:
    await scene.meter.run_for(GRACE - 1)
    pods = scene.meter.service.inventories["pods"].objects
    key = Key(scene.team, "web")
    before = pods.values[key].version.uid

    await replace_pod(scene)
    await until(lambda: key in pods.values and pods.values[key].version.uid != before)

    await scene.assert_evicted_after_full_notice()


async def test_clients_and_prometheus_see_the_notice_until_it_is_cancelled(
    scene: Scene, server: ServerProcess, capsys: pytest.CaptureFixture[str]
) -> None:
    await scene.until_claim(lambda claim: claim["running"])
    end = scene.meter.clock.now + timedelta(seconds=GRACE)

    await scene.meter.run_for(0)
    await scene.until_claim(lambda claim: claim["shown"])

    assert await scene.shown() == await scene.shown("AppliedQuota") == [("web", end)]
    exposed = (await asyncio.to_thread(server.request, "GET", "/metrics")).text.splitlines()
    pending = [line for line in exposed if line.startswith("quotaapi_quota_pending_evictions{")]
    assert [(scene.team in line, float(line.split()[-1])) for line in pending] == [(True, 1)]

    await overview.show(scene.session, View(), None)
    assert capsys.readouterr().out.splitlines()[-1].split()[:2] == [scene.team, "web"]

    # Even a replica that has given no notice itself withdraws it.
    scene.meter.restart()
    await grant(scene)
    await scene.meter.run_for(0)
    await scene.until_claim(lambda claim: not claim["shown"])

    assert await scene.shown() == []
    await until(lambda: scene.events(pod_api.CANCELLED))


async def test_a_second_notice_does_not_promise_more_time_than_the_first(scene: Scene) -> None:
    await scene.until_claim(lambda claim: claim["running"])
    end = format_rfc3339(scene.meter.clock.now + timedelta(seconds=GRACE))
    await scene.meter.run_for(0)
    await scene.until_claim(lambda claim: claim["shown"])

    # A new replica can't tell whether the one that gave the first notice is still running.
    scene.meter.restart()
    scene.meter.pass_time(100)
    await scene.meter.run_for(0)

    listed = await scene.metered.kube.request("GET", f"/api/v1/namespaces/{scene.team}/events")
    notices = [event for event in listed.body["items"] if event["reason"] == pod_api.NOTICE]
    assert [end in notice["message"] for notice in notices] == [True, True]
    await scene.assert_evicted_after_full_notice()


async def test_the_meter_of_a_shoot_sends_nothing() -> None:
    client = AsyncMock()
    service = MeterService(client, client, MeterSettings("test", shoot=("garden-dev", "shoot")))

    await Evictor(service.context, service.inventories, SWITCH_PATH, time.monotonic).run_round()

    assert client.mock_calls == []
