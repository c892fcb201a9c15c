"""Which pods the meter evicts, and how it stops them."""

import time
from unittest.mock import AsyncMock

import pytest
import yaml

from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.eviction import pod_api
from quotaapi.meter.eviction.evictor import Evictor
from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings
from tests.helpers.clients.api import Api, Object
from tests.helpers.documented import example
from tests.helpers.fakes.kube_apiserver import RESOURCES, Served
from tests.helpers.meter.evicting_meter import SWITCH_PATH
from tests.helpers.meter.spent_budget import CPU, GRACE, Scene, gauge
from tests.helpers.objects.builders import a_core, a_meter
from tests.helpers.waiting import until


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


async def test_a_pod_is_deleted_even_if_its_status_cannot_be_written(scene: Scene) -> None:
    too_large = KubeResponse(500, {"kind": "Status"})
    scene.meter.cluster.refusals = dict.fromkeys(("eviction", "status"), too_large)

    await scene.meter.run_for(GRACE)

    assert list(scene.meter.cluster.deleted) == ["web"]


async def test_a_pod_that_outlasts_its_eviction_is_not_reported_as_evicted(scene: Scene, counted) -> None:
    deleted = {"deletionTimestamp": "2100-01-01T00:00:00Z", "deletionGracePeriodSeconds": 2592000}
    path = f"/api/v1/namespaces/{scene.team}/pods/web"
    await scene.metered.kube.request("PATCH", path, {"metadata": deleted})
    await scene.assert_evicted_after_full_notice()

    # Events are created in order, so the Event of a later eviction shows that none is still on its way.
    await scene.add_pod("later", {"cpu": "1m"})
    await scene.meter.until_cached(scene.team, "later")
    await scene.meter.run_for(GRACE)
    await until(lambda: scene.events(pod_api.EVICTED))

    assert await scene.events(pod_api.EVICTED) == ["later"]
    assert counted("quotaapi_meter_evictions_total") == 1


async def test_a_pod_is_deleted_if_constant_writes_make_its_eviction_fail_slowly(scene: Scene) -> None:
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


async def test_a_quota_is_not_enforced_while_a_policy_refuses_its_evictions(scene: Scene) -> None:
    async def is_reported(expected: bool) -> bool:
        (quota,) = await scene.api.items("Quota", scene.team)
        return ("should have been evicted" in str(quota["status"]["conditions"])) == expected

    scene.meter.cluster.refusals["eviction"] = KubeResponse(403, {"kind": "Status", "reason": "Forbidden"})
    service = scene.meter.service
    await scene.meter.run_for(GRACE + 300)
    assert service.context.is_eviction_overdue == {Key(scene.team, "quota"): False}

    await scene.meter.run_for(100)
    await until(lambda: is_reported(True))

    await scene.metered.delete_pod("web", scene.team)
    await until(lambda: not service.inventories["pods"].objects.values)
    await scene.meter.run_for(0)
    await until(lambda: is_reported(False))


async def test_a_replica_that_cannot_see_the_pods_does_not_report_on_their_evictions(scene: Scene, monkeypatch) -> None:
    await scene.meter.run_for(0)
    before = scene.meter.service.context.is_eviction_overdue

    monkeypatch.setattr("quotaapi.meter.inventory.cache.Inventory.fault", "cannot watch pods")
    await scene.meter.run_for(0)

    assert before
    assert scene.meter.service.context.is_eviction_overdue is None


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


async def test_the_meter_of_a_shoot_sends_nothing() -> None:
    client = AsyncMock()
    service = MeterService(client, client, MeterSettings("test", shoot=("garden-dev", "shoot")))

    await Evictor(service.context, service.inventories, SWITCH_PATH, time.monotonic).run_round()

    assert client.mock_calls == []


async def test_pods_are_evicted_for_the_budget_of_the_namespace_that_they_are_charged_to(scene: Scene) -> None:
    sister = Scene(scene.metered, scene.meter, scene.session, await scene.metered.namespace({}))
    await scene.charge_to(sister.team)
    await scene.assert_spared()

    uid = await sister.add_pod("web", {"cpu": "1m"})
    await sister.charge_to(scene.team)
    await sister.until_claim(lambda claim: claim["running"])

    await scene.assert_evicted_after_full_notice()
    assert scene.meter.cluster.evicted["web"]["preconditions"]["uid"] == uid
    await sister.until_claim(lambda claim: claim["shown"])
