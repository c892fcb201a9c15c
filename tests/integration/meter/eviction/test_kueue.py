"""Races, outages and unusual Workloads, one pass at a time.

`tests/e2e/workloads/test_kueue.py` has the ordinary cases.
"""

from base64 import b64decode
from dataclasses import dataclass
from functools import partial
from unittest.mock import Mock

import pytest
import yaml

from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from apis.kubernetes.kueue import API_VERSION, DEACTIVATED_LABEL, workloads_path
from apis.meta.encoding.codec import decode_json
from quotaapi.kube.errors import Forbidden, KubeUnavailable
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.eviction.notices import KUEUE_SECONDS
from quotaapi.meter.installation.configuration import Installation
from quotaapi.meter.kueue.activation import INCOMPLETE
from quotaapi.meter.kueue.controller import WorkloadController
from quotaapi.meter.kueue.demand import metrics_of
from quotaapi.meter.kueue.occupancy import IDLE_SECONDS
from quotaapi.meter.kueue.webhook import WorkloadWebhook
from tests.helpers.clients.api import Api, Object
from tests.helpers.documented import example
from tests.helpers.fakes.kube_apiserver import RESOURCES, Served
from tests.helpers.meter.spent_budget import CPU, GRACE, Scene, gauge, grant
from tests.helpers.objects.builders import a_meter, a_pod
from tests.helpers.waiting import until

RESERVED = {"conditions": [{"type": "QuotaReserved", "status": "True"}]}
OWNER = {"apiVersion": "example.com/v1", "kind": "Training", "name": "train", "uid": "owner"}
NAMES_TRAIN = {"annotations": {"kueue.x-k8s.io/workload": "train"}}


@dataclass
class Queue:
    """The Workloads in the scene's namespace, whose budget for CPUs is spent."""

    scene: Scene
    controller: WorkloadController

    async def add(self, name: str = "train", resource: str = "cpu", **fields: object) -> Object:
        template = {"spec": a_pod(name, "", {resource: "1"})["spec"] | fields}
        metadata = {"name": name, "ownerReferences": [OWNER]}
        workload = {"metadata": metadata, "spec": {"active": True, "podSets": [{"template": template}]}}
        return await self.send("POST", workloads_path(self.scene.team), workload)

    async def change(self, **patch: object) -> None:
        await self.send("PATCH", f"{workloads_path(self.scene.team)}/train", patch)

    async def change_pod(self, **patch: object) -> None:
        await self.send("PATCH", f"/api/v1/namespaces/{self.scene.team}/pods/web", patch)

    async def send(self, method: str, path: str, body: Object | None = None) -> Object:
        answer = await self.scene.metered.kube.request(method, path, body)
        assert answer.status in (200, 201), answer
        return dict(answer.body)

    async def inactive(self) -> list[str]:
        """Brings the controller's cache up to date, and returns the names of the inactive Workloads."""
        workloads = (await self.send("GET", workloads_path(self.scene.team)))["items"]
        for workload in workloads:
            self.controller.informer.put(workload)
        return [obj["metadata"]["name"] for obj in workloads if not obj["spec"]["active"]]

    async def after_pass(self) -> list[str]:
        self.scene.meter.pass_time(IDLE_SECONDS)
        await self.inactive()
        await self.controller.reconcile(self.scene.team)
        return await self.inactive()


@pytest.fixture
def queue(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> Queue:
    monkeypatch.setitem(RESOURCES, "workloads", Served(API_VERSION, "Workload"))
    monkeypatch.setitem(RESOURCES, "limitranges", Served("v1", "LimitRange"))
    controller = WorkloadController(scene.meter.service, scene.meter.monotonic)
    scene.meter.restart(controller.suspend)
    return Queue(scene, controller)


async def test_the_quota_of_the_guide_is_valid(api: Api) -> None:
    await api.have(yaml.safe_load(example("docs/tasks/kueue.md", "budget")))


async def test_a_workload_waits_through_an_outage_but_not_under_warn(scene, queue, counted) -> None:
    others = gauge("deactivated_workloads") or 0
    await queue.add()
    assert await queue.after_pass() == ["train"]
    assert gauge("deactivated_workloads") == others + 1
    assert counted("quotaapi_meter_workload_deactivations_total", state="queued") == 1

    scene.meter.server.is_down = True
    with pytest.raises(KubeUnavailable):
        await queue.after_pass()
    assert await queue.inactive() == ["train"]

    scene.meter.server.is_down = False
    await scene.change_quota(action="Warn")
    assert await queue.after_pass() == []
    assert gauge("deactivated_workloads") == others


@pytest.mark.parametrize("change", [{"action": "Warn"}, {"namespaceSelector": {"matchLabels": {"a": "b"}}}])
async def test_a_workload_is_reactivated_when_the_meter_stops_refusing_its_pods(scene, queue, change) -> None:
    await queue.add()
    assert await queue.after_pass() == ["train"]
    inventories = scene.meter.service.inventories
    before = inventories["pods"].config.meter

    await scene.change_meter(**change)
    await until(lambda: inventories["pods"].config.meter != before)

    assert await queue.after_pass() == []


async def test_the_webhook_deactivates_only_the_new_workloads_that_lack_budget(scene, queue, counted) -> None:
    installation = Installation("meter", "quotaapi", "local")
    webhook = WorkloadWebhook(scene.meter.service, queue.controller.budgets, installation, Mock())

    async def changes(workload: Object, **fields: object) -> Object:
        response = (await webhook.review({"request": {"uid": "review", "object": workload, **fields}}))["response"]
        assert response["allowed"]
        patch = decode_json(b64decode(response["patch"])).value if "patch" in response else []
        return {operation["path"]: operation["value"] for operation in patch}

    train = await queue.add()
    deactivation = await changes(train)
    assert deactivation["/spec/active"] is False
    assert deactivation["/metadata/labels"] == {DEACTIVATED_LABEL: "true"}
    assert await changes(train, dryRun=True) == deactivation
    assert counted("quotaapi_meter_workload_deactivations_total", state="new") == 1
    assert await changes(await queue.add("cache", "memory")) == {}
    assert await changes(train | {"spec": train["spec"] | {"active": False}}) == {}

    await grant(scene)
    assert await changes(train) == {}


async def test_a_finished_workload_does_not_hide_the_others_in_its_namespace(scene, queue) -> None:
    await queue.add("other")
    await queue.add()
    await queue.inactive()

    await queue.change(status={"conditions": [{"type": "Finished", "status": "True"}]})

    assert await queue.after_pass() == ["other"]


async def test_the_meter_loses_a_race_with_kueues_admission(scene, queue) -> None:
    await queue.add()
    scene.meter.server.before["appliedquotas"] = partial(queue.change, status=RESERVED)

    assert await queue.after_pass() == []


async def test_the_meter_loses_a_race_with_somebody_who_deactivates(scene, queue) -> None:
    await queue.add()
    scene.meter.server.before["appliedquotas"] = partial(queue.change, spec={"active": False})
    await queue.after_pass()

    await grant(scene)

    assert await queue.after_pass() == ["train"]


@pytest.mark.parametrize(
    "metadata", [NAMES_TRAIN, {"ownerReferences": [OWNER]}, {"labels": {"kueue.x-k8s.io/podset": "untraceable"}}]
)
async def test_a_pod_that_may_belong_to_a_workload_protects_it(scene, queue, metadata) -> None:
    await queue.add()
    await queue.change(status=RESERVED)
    await queue.change_pod(metadata=metadata, status=None)
    await scene.add_pod("unrelated", {"cpu": "1m"})
    assert [await queue.after_pass() for _ in range(2)] == [[], []]

    await scene.metered.delete_pod("web", scene.team)
    await until(lambda: (scene.team, "web") not in scene.meter.service.inventories["pods"].objects.values)

    assert [await queue.after_pass() for _ in range(2)] == [[], ["train"]]


async def test_a_pod_that_is_admitted_but_not_stored_yet_protects_a_workload(scene, queue) -> None:
    await grant(scene)
    await queue.add()
    await queue.change(status=RESERVED)
    pod = a_pod("late", scene.team, {"cpu": "1m"})
    pod["metadata"] |= NAMES_TRAIN | {"uid": "late"}
    resource = {"group": "", "version": "v1", "resource": "pods"}
    request = {"uid": "1", "operation": "CREATE", "resource": resource, "object": pod}
    assert (await scene.meter.service.review({"request": request}))["response"]["allowed"]

    scene.meter.pass_time(3600)
    await queue.add("queued")

    assert [await queue.after_pass() for _ in range(2)] == [["queued"], ["queued"]]


@pytest.mark.parametrize(
    "patch",
    [
        {"status": {"clusterName": "worker"}},
        {"status": {"conditions": [{"type": "DeactivationTarget", "status": "True"}]}},
        {"metadata": {"annotations": {"kueue.x-k8s.io/workload-slice-replacement-for": "a/b"}}},
    ],
)
async def test_remote_ending_and_resizing_workloads_are_left_alone(queue, patch) -> None:
    await queue.add()
    await queue.add("ordinary")
    await queue.change(**patch)

    assert await queue.after_pass() == ["ordinary"]


async def test_one_refusal_does_not_hold_up_the_other_workloads(scene, queue) -> None:
    await queue.add()
    await queue.add("next")
    scene.meter.cluster.refusals["train"] = KubeResponse(403, {"kind": "Status"})

    with pytest.raises(Forbidden):
        await queue.after_pass()

    assert await queue.inactive() == ["next"]


async def test_an_invalid_template_does_not_hold_up_other_workloads(queue) -> None:
    container = {"name": "main", "resources": {"limits": {"cpu": "-1"}}}
    await queue.add("invalid", containers=[container], resources={"limits": {"cpu": "1"}})
    await queue.add()

    assert await queue.after_pass() == ["train"]


async def test_a_limit_range_counts_and_a_gate_hides_nothing(scene, queue) -> None:
    limits = [{"type": "Container", "defaultRequest": {"cpu": "1"}}]
    limit_range = {"metadata": {"name": "defaults"}, "spec": {"limits": limits}}
    await queue.send("POST", f"/api/v1/namespaces/{scene.team}/limitranges", limit_range)
    await queue.add(resource="memory", schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])

    assert await queue.after_pass() == ["train"]


async def test_the_devices_in_a_claim_template_count(scene, queue, monkeypatch) -> None:
    for kind in ("ResourceClaim", "ResourceClaimTemplate"):
        monkeypatch.setitem(RESOURCES, f"{kind.lower()}s", Served("resource.k8s.io/v1", kind))
    devices = "example.com.deviceclass.resource.k8s.io/devices"
    await scene.api.have(a_meter(RESOURCE_CLAIMS, prices=[{"metric": devices, "perHour": "1"}]))
    await scene.meter.until_cached(scene.team, meter=RESOURCE_CLAIMS)
    request = {"name": "gpu", "exactly": {"deviceClassName": "example.com"}}
    template = {"metadata": {"name": "gpu"}, "spec": {"spec": {"devices": {"requests": [request]}}}}
    await queue.send("POST", f"/apis/resource.k8s.io/v1/namespaces/{scene.team}/resourceclaimtemplates", template)

    names = ("gpu", "missing", "too-long" * 10_000)
    workload = await queue.add(resourceClaims=[{"resourceClaimTemplateName": name} for name in names])

    assert await metrics_of(scene.meter.service, workload) >= {devices, "cost"}


async def test_a_workload_is_stopped_after_the_notice_and_waits_for_what_its_pod_spent(scene, queue) -> None:
    await queue.add(resource="memory")
    await queue.change_pod(metadata=NAMES_TRAIN)
    await queue.inactive()

    await scene.assert_spared(GRACE - 1)
    assert await queue.inactive() == []
    await scene.assert_spared(1)
    assert await queue.after_pass() == ["train"]

    await grant(scene)
    assert await queue.after_pass() == []


@pytest.mark.parametrize("refused", [[], ["train"]])
async def test_a_pod_is_evicted_if_kueue_does_not_stop_it(scene, queue, refused) -> None:
    await queue.add()
    await queue.change_pod(metadata=NAMES_TRAIN)
    await queue.inactive()
    scene.meter.cluster.refusals = dict.fromkeys(refused, KubeResponse(500, {}))

    await scene.assert_evicted_after_full_notice(GRACE + KUEUE_SECONDS)


async def test_a_workload_waits_for_the_budget_of_the_namespace_that_it_is_charged_to(scene, queue) -> None:
    sister = Scene(scene.metered, scene.meter, scene.session, await scene.metered.namespace({}))
    theirs = Queue(sister, queue.controller)
    await sister.add_pod("web", {"cpu": "1m"})
    await theirs.add()

    await sister.charge_to(scene.team)
    assert await theirs.after_pass() == ["train"]
    await sister.charge_to(sister.team)
    assert await theirs.after_pass() == []


@pytest.mark.parametrize("relief", ["grant", "renewal"])
async def test_a_budget_that_the_loop_saw_spent_is_recalled_in_an_outage(scene, queue, relief) -> None:
    recall = partial(queue.controller.budgets.read_or_recall, scene.team, 60)
    await queue.add()
    await queue.after_pass()

    scene.meter.server.is_down = True
    assert (await recall()).explain({CPU})

    if relief == "grant":
        scene.meter.server.is_down = False
        await grant(scene)
        assert not (await recall()).spent
        scene.meter.server.is_down = True
    else:
        scene.meter.pass_time(12 * 3600)
    with pytest.raises(KubeUnavailable):
        await recall()


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        ({}, [INCOMPLETE]),
        ({"reclaimablePods": [{"name": "main", "count": 7}]}, []),
        ({"admission": {"podSetAssignments": [{"name": "main", "count": 1}]}}, []),
    ],
)
async def test_a_ready_job_gets_an_event_if_kueue_keeps_capacity_for_missing_pods(
    scene, queue, monkeypatch, status, expected
) -> None:
    reasons: list[str] = []
    monkeypatch.setattr(scene.meter.service.context.events, "offer", lambda event: reasons.append(event.reason))
    (pod_set,) = (await queue.add())["spec"]["podSets"]
    conditions = [*RESERVED["conditions"], {"type": "PodsReady", "status": "True"}]
    await queue.change(spec={"podSets": [pod_set | {"count": 8}]}, status={"conditions": conditions})
    await queue.change_pod(metadata=NAMES_TRAIN)
    await queue.after_pass()

    await queue.change(status=status)

    assert await queue.after_pass() == []
    assert reasons == expected
