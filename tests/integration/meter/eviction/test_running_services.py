"""What the meter counts as a running service.

`tests/e2e/workloads/test_services.py` drains nodes under real controllers.
"""

from dataclasses import dataclass
from datetime import timedelta
from uuid import uuid4

import pytest

from apis.garden.v1beta1.common.metric_names import DEVICE_CLASS_RESOURCE, DEVICES_OF_CLASS
from apis.garden.v1beta1.metering.meter import PODS, RESOURCE_CLAIMS, VOLUME_CLAIMS
from apis.meta.types.times import format_rfc3339
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.pricing.extended_resources import SCHEDULER
from quotaapi.meter.workloads.running_services import MEMORY_SECONDS, RunningServices
from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.fakes.kube_apiserver import RESOURCES, Served
from tests.helpers.meter.spent_budget import CPU, Scene
from tests.helpers.objects.builders import a_claim, a_meter, a_pod
from tests.helpers.waiting import until

pytestmark = pytest.mark.usefixtures("verified")

GPU = "requests.nvidia.com/gpu"
VOLUME = {
    "spec": {"resources": {"requests": {"storage": "1Gi"}}},
    "status": {"phase": "Bound", "capacity": {"storage": "1Gi"}},
}
DEVICE = {
    "spec": {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu.nvidia.com"}}]}},
    "status": {"allocation": {"devices": {"results": [{"request": "gpu"}]}}},
}


def owned_by(kind: str, name: str, uid: str = "uid") -> Object:
    return {"ownerReferences": [{"kind": kind, "name": name, "uid": uid, "controller": True}]}


@dataclass
class Shop:
    """The scene's namespace, whose spent budget has `whenSpent: Deny`."""

    scene: Scene

    def inventory(self, meter: str = PODS) -> Inventory:
        return self.scene.meter.service.inventories[meter]

    def pod(self, deployment: str = "shop", revision: str = "v1", **spec: object) -> Object:
        pod = a_pod(f"pod-{uuid4().hex}", self.scene.team, {"cpu": "1"})
        pod["metadata"] |= owned_by("ReplicaSet", f"{deployment}-{revision}")
        pod["metadata"]["labels"] = {"pod-template-hash": revision}
        pod["spec"] |= {"restartPolicy": "Always", **spec}
        return pod

    def pod_with(self, *resources: str) -> Object:
        pod = self.pod()
        pod["spec"]["containers"][0]["resources"]["requests"] |= dict.fromkeys(resources, "1")
        return pod

    async def spend(self, meter: str, metric: str, amount: str) -> None:
        """Adds another Meter, and a spent budget for one of its metrics."""
        scene = self.scene
        await scene.change_quota(budget={"metrics": {metric: amount}})
        await scene.api.have(a_meter(meter), a_claim("spender", {metric: amount}, namespace=scene.team, binding=None))
        scene.meter.pass_time(3600)
        await scene.api.delete("QuotaClaim", scene.team, "spender")
        await until(lambda: meter in scene.meter.service.inventories and metric in scene.meter.service.context.limited)

    async def store(self, obj: Object, meter: str = PODS) -> Object:
        """Creates an object without asking the meter."""
        answer = await self.scene.metered.kube.request(
            "POST", self.inventory(meter).resource.path(self.scene.team), obj
        )
        assert answer.status == 201, answer
        return dict(answer.body)

    async def run(self, pod: Object) -> Object:
        stored = await self.store(pod | {"status": {"startTime": format_rfc3339(self.scene.meter.clock.now)}})
        await self.until_cached(stored)
        return stored

    async def until_cached(self, obj: Object, meter: str = PODS) -> None:
        await until(lambda: (self.scene.team, obj["metadata"]["name"]) in self.inventory(meter).objects.values)

    async def delete(self, pod: Object) -> None:
        await self.scene.metered.delete_pod(pod["metadata"]["name"], self.scene.team)
        await until(lambda: (self.scene.team, pod["metadata"]["name"]) not in self.inventory().objects.values)

    async def refusal(
        self, obj: Object, meter: str = PODS, old: Object | None = None, *, dry_run: bool = True, user: str = ""
    ) -> str:
        """Returns the message with which a spent budget refuses an object, or "" if it is admitted as a service's."""
        request = {
            "uid": "review",
            "operation": "UPDATE" if old else "CREATE",
            "resource": dict(zip(("group", "version", "resource"), self.inventory(meter).resource, strict=True)),
            "object": obj | {"metadata": {"uid": uuid4().hex, **obj["metadata"]}},
            "oldObject": old,
            "dryRun": dry_run,
            "userInfo": {"username": user},
        }
        response = (await self.scene.meter.service.review({"request": request}))["response"]
        if response["allowed"]:
            assert mentions(response["warnings"][0], "running service")
            return ""
        assert {cause["reason"] for cause in response["status"]["details"]["causes"]} - {"Note"} == {"BudgetSpent"}
        return str(response["status"]["message"])


@pytest.fixture
async def shop(scene: Scene) -> Shop:
    await scene.change_quota(budget={"whenSpent": "Deny"})
    return Shop(scene)


async def test_a_service_can_update_but_new_work_is_refused(shop) -> None:
    queued = shop.pod("queued")
    queued["metadata"]["labels"]["kueue.x-k8s.io/managed"] = "true"
    bare = shop.pod()
    del bare["metadata"]["ownerReferences"]
    others = (queued, bare, shop.pod("batch", restartPolicy="OnFailure"))
    await shop.store(shop.pod("pending"))
    for pod in (shop.pod(), *others):
        await shop.run(pod)

    assert await shop.refusal(shop.pod(revision="v2")) == ""
    assert mentions(await shop.refusal(shop.pod("pending")), "Deployment", "run a pod")
    for pod in others:
        assert await shop.refusal(pod)

    await shop.scene.change_quota(budget={"whenSpent": "Evict"})
    assert mentions(await shop.refusal(shop.pod()), "whenSpent")


@pytest.mark.parametrize("had", ["example.com/made-up", "nvidia.com/mig-1g.made-up"])
async def test_a_service_can_add_anything_but_a_type_of_device(shop, had) -> None:
    await shop.run(shop.pod_with(had))

    assert await shop.refusal(shop.pod_with(had, "memory", "ephemeral-storage", "hugepages-2Mi")) == ""
    assert mentions(await shop.refusal(shop.pod_with("nvidia.com/gpu")), "Deployment", GPU)
    assert mentions(await shop.refusal(shop.pod_with(had, "example.com/fpga")), "requests.example.com/fpga")


async def test_a_rollout_can_update_and_a_virtual_machine_can_migrate(shop: Shop) -> None:
    def of_rollout(name: str, revision: str) -> Object:
        pod = shop.pod(name, revision)
        pod["metadata"]["labels"] = {"rollouts-pod-template-hash": revision}
        return pod

    def of_machine(name: str) -> Object:
        pod = shop.pod(restartPolicy="Never")
        pod["metadata"] |= owned_by("VirtualMachineInstance", name)
        return pod

    await shop.run(of_rollout("shop", "v1"))
    await shop.run(of_machine("desktop"))

    assert await shop.refusal(of_rollout("shop", "v2")) == ""
    assert await shop.refusal(of_machine("desktop")) == ""
    assert mentions(await shop.refusal(of_rollout("other", "v1")), "Rollout")
    assert mentions(await shop.refusal(of_machine("other")), "VirtualMachineInstance")


async def test_a_bound_volume_can_grow(scene, shop) -> None:
    await shop.spend(VOLUME_CLAIMS, "requests.storage", "1Gi")
    bound = await shop.store({"metadata": {"name": "bound"}, **VOLUME}, VOLUME_CLAIMS)
    pending = await shop.store({"metadata": {"name": "pending"}, "spec": VOLUME["spec"]}, VOLUME_CLAIMS)
    larger = {"spec": {"resources": {"requests": {"storage": "2Gi"}}}}

    assert await shop.refusal(bound | larger, VOLUME_CLAIMS, old=bound) == ""
    assert await shop.refusal(pending | larger, VOLUME_CLAIMS, old=pending)
    await scene.change_quota(budget={"whenSpent": "Evict"}, metrics={"requests.storage": "10Gi"})
    assert mentions(await shop.refusal(bound | larger, VOLUME_CLAIMS, old=bound), "whenSpent")


def with_cpu(pod: Object, cpu: str) -> Object:
    (container,) = pod["spec"]["containers"]
    return pod | {"spec": pod["spec"] | {"containers": [container | {"resources": {"requests": {"cpu": cpu}}}]}}


async def test_only_the_pod_of_a_running_service_can_be_resized(shop) -> None:
    pending = await shop.store(shop.pod("pending"))
    batch = await shop.run(shop.pod("batch", restartPolicy="Never"))
    running = await shop.run(with_cpu(shop.pod(), "1100m"))

    assert await shop.refusal(with_cpu(running, "1200m"), old=running, dry_run=False) == ""
    for pod in (pending, batch):
        assert await shop.refusal(with_cpu(pod, "1200m"), old=pod)
    await shop.scene.change_quota(budget={"whenSpent": "Evict"})
    assert mentions(await shop.refusal(with_cpu(running, "1300m"), old=running), "whenSpent")


async def test_a_ray_service_can_replace_pods_that_do_not_restart(shop: Shop) -> None:
    def of_ray(name: str, serve: str | None, kind: str = "RayCluster") -> Object:
        pod = shop.pod(restartPolicy="Never")
        pod["metadata"] |= owned_by(kind, name) | {"labels": {"ray.io/serve": serve} if serve else {}}
        return pod

    others = (of_ray("training", None), of_ray("batch", "true", kind="Job"))
    for pod in (of_ray("chat", "true"), *others):
        await shop.delete(await shop.run(pod))

    assert await shop.refusal(of_ray("chat", "true")) == ""
    assert await shop.refusal(of_ray("chat", "false")) == ""
    for pod in (of_ray("new", "true"), *others):
        assert await shop.refusal(pod)


async def test_only_evict_stops_a_service_that_starts_without_requests_and_adds_them(shop) -> None:
    await shop.run(shop.pod(containers=[{"name": "main"}]))

    assert await shop.refusal(shop.pod(revision="v2")) == ""
    await shop.scene.change_quota(budget={"whenSpent": "Evict"})
    assert mentions(await shop.refusal(shop.pod(revision="v2")), "whenSpent")


async def test_a_refusal_stays_the_same_while_another_pod_spends(scene, shop) -> None:
    task = shop.pod("task", restartPolicy="Never")
    first = await shop.refusal(task)

    scene.meter.pass_time(60)

    assert await shop.refusal(task) == first != ""


async def test_a_refusal_only_claims_what_the_meter_has_seen(scene, shop) -> None:
    context = scene.meter.service.context
    context.running_services = RunningServices(context.settings.unix_time)

    scene.meter.pass_time(MEMORY_SECONDS - 1)
    assert mentions(await shop.refusal(shop.pod()), "since the meter started")
    scene.meter.pass_time(1)
    assert mentions(await shop.refusal(shop.pod()), "30 minutes")


async def test_a_service_is_remembered_for_half_an_hour_even_if_the_meter_is_edited(scene, shop) -> None:
    await shop.delete(await shop.run(shop.pod("before")))
    during = await shop.run(shop.pod("during"))
    lasting = await shop.run(shop.pod("lasting"))
    scene.meter.cluster.watches_flow.clear()
    await scene.metered.delete_pod(during["metadata"]["name"], scene.team)
    await scene.change_meter(labels=["app"])
    await until(lambda: shop.inventory().config.labels == ["app"] and not shop.inventory().repricer.has_old_prices)
    scene.meter.cluster.watches_flow.set()
    await shop.until_cached(lasting)
    await until(lambda: Key(scene.team, during["metadata"]["name"]) not in shop.inventory().objects.values)

    async def admitted() -> list[str]:
        return [name for name in ("before", "during", "lasting") if not await shop.refusal(shop.pod(name))]

    scene.meter.pass_time(MEMORY_SECONDS - 1)
    assert await admitted() == ["before", "during", "lasting"]
    scene.meter.pass_time(1)
    assert await admitted() == ["lasting"]


async def test_the_half_hour_starts_when_a_dead_nodes_pod_is_removed(scene, shop) -> None:
    pod = shop.pod(nodeName="gone")
    deleted = format_rfc3339(scene.meter.clock.now - timedelta(days=3650))
    pod["metadata"] |= {"deletionTimestamp": deleted, "deletionGracePeriodSeconds": 30}
    await shop.run(pod)
    assert CPU not in shop.inventory().objects.values[Key(scene.team, pod["metadata"]["name"])].price.usage

    scene.meter.pass_time(2 * MEMORY_SECONDS)
    await shop.delete(pod)

    assert await shop.refusal(shop.pod()) == ""
    scene.meter.pass_time(MEMORY_SECONDS)
    assert await shop.refusal(shop.pod())


async def test_a_gated_pod_is_judged_when_its_gate_is_removed(scene, shop) -> None:
    await shop.delete(await shop.run(shop.pod()))
    gated = await shop.store(shop.pod(schedulingGates=[{"name": "wait"}]))
    released = gated | {"spec": shop.pod()["spec"]}

    assert await shop.refusal(released, old=gated) == ""
    scene.meter.pass_time(MEMORY_SECONDS)
    assert await shop.refusal(released, old=gated)


async def test_another_pod_does_not_inherit_the_exception_with_the_claim(shop) -> None:
    await shop.run(shop.pod())
    pod = shop.pod()
    namesake = a_pod(pod["metadata"]["name"], shop.scene.team, {"cpu": "1"})

    assert await shop.refusal(pod, dry_run=False) == ""
    assert await shop.refusal(namesake, dry_run=False)
    assert await shop.refusal(pod, dry_run=False) == ""


@pytest.mark.parametrize(
    ("meter", "metric", "amount", "content"),
    [(VOLUME_CLAIMS, "requests.storage", "1Gi", VOLUME), (RESOURCE_CLAIMS, GPU, "1", DEVICE)],
)
async def test_a_new_pod_gets_its_volumes_and_the_devices_that_its_service_had(
    shop, monkeypatch, meter, metric, amount, content
) -> None:
    scene = shop.scene
    monkeypatch.setitem(RESOURCES, "resourceclaims", Served("resource.k8s.io/v1", "ResourceClaim"))
    await shop.spend(meter, metric, amount)

    def made_for(pod: Object) -> Object:
        name = pod["metadata"]["name"]
        owner = owned_by("Pod", name, pod["metadata"]["uid"])
        return {"metadata": {"name": name, "namespace": scene.team, **owner}, "spec": content["spec"]}

    old = await shop.run(shop.pod())
    user = {"name": old["metadata"]["name"], "uid": old["metadata"]["uid"]}
    status = content["status"] | ({"reservedFor": [user]} if meter == RESOURCE_CLAIMS else {})
    await shop.until_cached(await shop.store(made_for(old) | {"status": status}, meter), meter)
    await shop.delete(old)
    without = await shop.run(shop.pod("without"))
    scene.meter.cluster.watches_flow.clear()
    new = await shop.store(shop.pod())

    assert await shop.refusal(made_for(new), meter) == ""
    if meter == RESOURCE_CLAIMS:
        assert mentions(await shop.refusal(made_for(without), meter), "new work", f"gpu.nvidia.com{DEVICES_OF_CLASS}")
    else:
        assert await shop.refusal(made_for(without), meter) == ""
    assert await shop.refusal(made_for(old), meter)
    assert await shop.refusal(made_for(new) | {"metadata": {"name": "data", "namespace": scene.team}}, meter)


@pytest.mark.parametrize(
    ("had", "wants", "is_admitted"),
    [("nvidia.com/gpu", "nvidia.com/gpu", True), ("memory", f"{DEVICE_CLASS_RESOURCE}gpu.nvidia.com", False)],
)
async def test_the_scheduler_only_gets_the_devices_that_a_pod_was_admitted_with(
    shop, monkeypatch, had, wants, is_admitted
) -> None:
    monkeypatch.setitem(RESOURCES, "resourceclaims", Served("resource.k8s.io/v1", "ResourceClaim"))
    monkeypatch.setitem(RESOURCES, "deviceclasses", Served("resource.k8s.io/v1", "DeviceClass", namespaced=False))
    gpus = {"metadata": {"name": "gpu.nvidia.com"}, "spec": {"extendedResourceName": "nvidia.com/gpu"}}
    await shop.scene.metered.kube.request("POST", "/apis/resource.k8s.io/v1/deviceclasses", gpus)
    await shop.spend(RESOURCE_CLAIMS, f"gpu.nvidia.com{DEVICES_OF_CLASS}", "1")
    await shop.run(shop.pod_with(had))
    pod = await shop.store(shop.pod_with(wants))
    await shop.until_cached(pod)
    owner = owned_by("Pod", pod["metadata"]["name"], pod["metadata"]["uid"])
    claim = {"metadata": {"name": "gpu", "namespace": shop.scene.team, **owner}, "spec": DEVICE["spec"]}

    refusal = await shop.refusal(claim, RESOURCE_CLAIMS, user=SCHEDULER)

    assert refusal == "" if is_admitted else mentions(refusal, "new work")
