"""The real controller of claims, with watches that lag and a server that refuses.

The controller runs in the test's process, so that a test decides when each of its watches stops.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Coroutine, Iterator
from contextlib import AsyncExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest

from admission.meter_pricing.quote import FIELD_MANAGER
from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM
from apis.garden.v1beta1.metering.silence import mark_stopped
from apis.meta import errors
from apis.meta.values import Object
from quotaapi.cli.meter.preflight import connect
from quotaapi.kube.controller_loop import FIRST_RETRY_SECONDS
from quotaapi.kube.keys import Key
from quotaapi.meter.cluster.context import MeterContext, reduced_meter
from quotaapi.meter.controller.claim_sync import ClaimController
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.comparison import Comparison
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.webhook.handler import Webhook
from tests.helpers.clients.api import path_of
from tests.helpers.facts import mentions
from tests.helpers.fakes import kube_apiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.monitoring.metrics import Counted
from tests.helpers.objects.builders import a_core, a_meter, a_metered_claim, a_metered_cluster, a_pod, restored
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

SYNCS = "quotaapi_meter_syncs_total"
MERGE = {"Content-Type": "application/merge-patch+json"}


class RestorableCluster(kube_apiserver.FakeKubeApiserver):
    @contextmanager
    def undone(self) -> Iterator[None]:
        """Undoes the changes in the block without any event, like a restore of etcd."""
        backup = dict(self._objects)
        yield
        self._objects = backup


class Scene:
    """A namespace, and the parts of a meter whose watches run. Its controller starts only when the test says so."""

    def __init__(self, metered: MeteredCluster, team: str, inventory: Inventory) -> None:
        self.metered = metered
        self.team = team
        self.inventory = inventory
        self.context = inventory.context
        self.key = Key(team, "web-0")
        self.controller = ClaimController(inventory)
        self.tasks: list[asyncio.Task[None]] = []
        self.start(self.context.review_batcher.run())
        self.start(self.context.controller_batcher.run())
        self.context_watches = [self.start(informer.run()) for informer in self.context.informers]

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        self.tasks.append(asyncio.ensure_future(work))
        return self.tasks[-1]

    async def watch_pods(self) -> asyncio.Task[None]:
        await until(lambda: self.context.labels(self.team))
        watches = self.start(self.inventory.run())
        await until(lambda: self.inventory.objects.is_watching)
        return watches

    async def review_create(self, name: str = "web-0", *, cpu: str = "1", job: str = "", **fields: object) -> Object:
        """Sends the webhook a new pod, which is never stored, and returns the response."""
        pod = a_pod(name, self.team, {"cpu": cpu})
        pod["metadata"]["uid"] = "the-next-pod"
        if job:
            pod["metadata"]["ownerReferences"] = [{"kind": "Job", "name": job, "uid": job, "controller": True}]
        request = {"resource": {"version": "v1", "resource": "pods"}, "operation": "CREATE"}
        webhook = Webhook(self.context, {"pods": self.inventory})
        return await webhook.respond(request | {"object": pod, **fields})

    async def charge_a_pod(self) -> None:
        """Creates the pod `web-0`, and lets a controller charge it."""
        running = self.start(self.controller.run())
        await self.metered.create_pod("web-0", self.team)
        await until(lambda: self.key in self.inventory.claims.values)
        await until(lambda: self.key not in self.inventory.changes.dirty())
        await stop(running)
        self.controller = ClaimController(self.inventory)

    async def delete_the_pod(self) -> None:
        await self.metered.delete_pod("web-0", self.team)
        await until(lambda: self.key not in self.inventory.objects.values)

    async def first_result(self) -> str:
        """Starts the controller, and returns the result of its first comparison."""
        counted = Counted()
        self.start(self.controller.run())
        await until(lambda: counted(SYNCS))
        return "released" if counted(SYNCS, result="released") else "kept"

    def deny_claims(self, status: Object, monkeypatch: pytest.MonkeyPatch) -> list[float]:
        """Makes the server answer every write of a claim with `status`. Returns the list of their times."""
        times: list[float] = []
        send = self.context.server.request

        async def request(method: str, path: str, body: Any = None, **options: Any) -> Any:
            if "on_line" not in options or body[0]["method"] == "GET":
                return await send(method, path, body, **options)
            times.append(time.monotonic())
            return options["on_line"]({"index": 0, "code": status["code"], "body": status})

        monkeypatch.setattr(self.context.server, "request", request)
        return times


async def stop(*tasks: asyncio.Task[None]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)


@pytest.fixture
def fake(tmp_path: Path) -> RestorableCluster:
    return RestorableCluster(tmp_path)


@pytest.fixture
async def scene(metered: MeteredCluster, fake: RestorableCluster, server: ServerProcess) -> AsyncIterator[Scene]:
    team = await metered.namespace({"pods": "5"})
    selector = {"matchExpressions": [{"key": "exempt", "operator": "DoesNotExist"}]}
    meter = (await metered.api.create(a_meter(namespaceSelector=selector))).body
    await metered.api.have(a_metered_cluster())
    async with AsyncExitStack() as stack:
        context = MeterContext(
            await connect(stack, fake.kubeconfig),
            await connect(stack, server.data_dir / "admin.kubeconfig"),
            MeterSettings("east"),
            relabelled=lambda namespace: inventory.dispatcher.relabelled(namespace),
            limits_changed=lambda: None,
            shoot_changed=lambda: None,
        )
        context.membership.informer.put(a_metered_cluster())
        inventory: Inventory = Inventory(reduced_meter(meter), context)
        scene = Scene(metered, team, inventory)
        yield scene
        await stop(*scene.tasks)


async def test_a_claim_is_not_lowered_on_the_word_of_a_cache(scene: Scene) -> None:
    async def label(exempt: str | None) -> None:
        patch = {"metadata": {"labels": {"exempt": exempt}}}
        path = f"/api/v1/namespaces/{scene.team}"
        assert (await scene.metered.kube.request("PATCH", path, patch, headers=MERGE)).status == 200

    await scene.watch_pods()
    await scene.charge_a_pod()
    await label("true")
    await until(lambda: not scene.inventory.is_selected(scene.key))
    await stop(*scene.context_watches)
    await label(None)

    assert await scene.first_result() == "kept"
    assert await scene.metered.used(scene.team) == {"pods": "1"}


async def test_a_release_spares_a_claim_that_has_just_admitted_the_next_pod(scene: Scene) -> None:
    await scene.watch_pods()
    await scene.charge_a_pod()
    await scene.delete_the_pod()
    judged = scene.inventory.claims.values[scene.key]
    assert (await scene.review_create())["allowed"]
    await until(lambda: scene.inventory.claims.values[scene.key] != judged)
    scene.inventory.claims.values[scene.key] = judged  # The watch of claims lags.

    assert await scene.first_result() == "kept"
    assert await scene.metered.used(scene.team) == {"pods": "1"}


async def test_the_end_of_a_pod_is_not_trusted_once_the_watch_has_broken(scene: Scene, fake: RestorableCluster) -> None:
    watches = await scene.watch_pods()
    await scene.charge_a_pod()
    with fake.undone():
        await scene.delete_the_pod()
        await stop(watches)

    assert await scene.first_result() == "kept"
    assert await scene.metered.used(scene.team) == {"pods": "1"}


@pytest.mark.parametrize("night", [False, True], ids=["restart", "night"])
async def test_a_pod_that_ran_and_ended_unseen_does_not_pass_for_a_reservation(scene: Scene, night: bool) -> None:
    await scene.watch_pods()
    await scene.review_create()
    await until(lambda: scene.key in scene.inventory.claims.values)
    assert Comparison(scene.inventory).is_waiting(scene.key)
    (claim,) = await scene.metered.api.items("QuotaClaim", scene.team)

    claim["status"]["running"] = {"pods": "1"}
    if night:
        mark_stopped(claim)
    scene.inventory.claims.informer.put(claim)

    assert not Comparison(scene.inventory).is_waiting(scene.key)
    assert await scene.first_result() == "released"


async def test_a_denial_with_the_code_409_is_a_refusal(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    await scene.watch_pods()
    writes = scene.deny_claims({"code": 409, "message": "denied by a webhook"}, monkeypatch)

    response = await scene.review_create()

    assert (response["status"]["code"], len(writes)) == (403, 1)


async def test_the_backlog_pauses_between_conflicts(scene: Scene, monkeypatch: pytest.MonkeyPatch) -> None:
    await scene.metered.create_pod("web-0", scene.team)
    await scene.watch_pods()
    writes = scene.deny_claims(errors.conflict(QUOTA_CLAIM, "claim").status(), monkeypatch)

    scene.start(scene.controller.run())

    await until(lambda: len(writes) >= 2)
    assert writes[1] - writes[0] > FIRST_RETRY_SECONDS / 2


async def test_only_an_explicit_option_removes_the_finalizer(metered: MeteredCluster) -> None:
    api = metered.api
    team = await metered.namespace({"pods": "5"})
    await api.have(a_meter(), a_metered_cluster())
    new = a_metered_claim()
    new["metadata"]["namespace"] = team
    new["spec"] = {"objectRef": new["spec"]["objectRef"], "metrics": {"pods": "1"}}
    claim = (await api.create(new)).body
    path = f"{path_of(claim)}/claim"
    unchanged = {"preconditions": {"resourceVersion": claim["metadata"]["resourceVersion"]}}

    await api.request("DELETE", path, unchanged)
    assert (await api.request("GET", path)).status == 200
    await api.request("DELETE", path, params={"releaseFinalizer": "true"})
    assert (await api.request("GET", path)).status == 404


async def test_a_restored_claim_is_refused_unless_the_meter_will_release_it(metered: MeteredCluster) -> None:
    shop, copy = [await metered.namespace({"pods": "5"}) for _ in range(2)]
    await metered.start_meter("--reservation-timeout=1s")
    await metered.enforce()
    await metered.create_pod("web", shop)
    (claim,) = await metered.api.items("QuotaClaim", shop)
    await metered.delete_pod("web", shop)
    await metered.until_no_claims(shop)

    # The claims of the hub's own meter lack this field. `test_charge_to.py` covers the copies of a member's claims.
    del claim["spec"]["objectRef"]["member"]
    renamed = restored(claim, copy)
    renamed["metadata"]["name"] = "copy"
    without_finalizer = restored(claim, copy)
    del without_finalizer["metadata"]["finalizers"]
    for obj in (restored(claim, copy), renamed, without_finalizer):
        refusal = await metered.api.create(obj, dry_run=True)
        assert refusal.causes == [("spec.objectRef.namespace", "FieldValueInvalid")]
    rewritten = restored(claim, copy)
    rewritten["spec"]["objectRef"]["namespace"] = copy
    assert (await metered.api.create(rewritten)).causes == [("metadata.name", "FieldValueInvalid")]

    await metered.api.have(restored(claim, shop))
    await metered.until_no_claims(shop)


async def test_a_pod_keeps_its_gpus_until_the_schedulers_claim_has_taken_them_over(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    gpu = "requests.nvidia.com/gpu"
    version = "resource.k8s.io/v1"
    monkeypatch.setitem(kube_apiserver.RESOURCES, "resourceclaims", kube_apiserver.Served(version, "ResourceClaim"))
    monkeypatch.setitem(
        kube_apiserver.RESOURCES, "deviceclasses", kube_apiserver.Served(version, "DeviceClass", namespaced=False)
    )
    kube = scene.metered.kube
    device_class = a_core("DeviceClass", "gpu.nvidia.com", spec={"extendedResourceName": "nvidia.com/gpu"})
    await kube.request("POST", f"/apis/{version}/deviceclasses", device_class)
    meter = (await scene.metered.api.create(a_meter(RESOURCE_CLAIMS))).body
    devices = Inventory(reduced_meter(meter), scene.context, scene.inventory)
    scene.inventory.devices = devices
    await scene.watch_pods()
    scene.start(scene.controller.run())
    scene.start(devices.run())
    await until(lambda: devices.objects.is_watching)
    pod = a_pod("web-0", scene.team, {"nvidia.com/gpu": "4"})
    pod = (await kube.request("POST", f"/api/v1/namespaces/{scene.team}/pods", pod)).body
    await until(lambda: scene.key in scene.inventory.claims.values)

    key = Key(scene.team, "web-0-extended-resources-x7k2p")
    wanted = {"name": "gpus", "exactly": {"deviceClassName": "gpu.nvidia.com", "count": 4}}
    claim = a_core("ResourceClaim", key.name, scene.team, spec={"devices": {"requests": [wanted]}})
    claim["metadata"]["ownerReferences"] = [{"name": "web-0", "uid": pod["metadata"]["uid"]}]
    request = {
        "resource": {"group": "resource.k8s.io", "version": "v1", "resource": "resourceclaims"},
        "operation": "CREATE",
        "userInfo": {"username": "system:kube-scheduler"},
        "object": (await kube.request("POST", devices.resource.path(scene.team), claim)).body,
    }
    assert (await Webhook(scene.context, {RESOURCE_CLAIMS: devices}).respond(request))["allowed"]
    await until(lambda: key in devices.claims.values and key in devices.objects.values)
    running = scene.start(ClaimController(devices).run())
    devices.changes.add(key)
    await until(lambda: key not in devices.changes.dirty())
    await stop(running)
    assert gpu not in devices.claims.values[key].state.charged

    controller = ClaimController(devices)
    counted = Counted()
    await scene.delete_the_pod()
    await until(lambda: counted(SYNCS))
    assert not counted(SYNCS, result="released")
    scene.start(controller.run())
    await until(lambda: scene.key not in scene.inventory.claims.values)
    assert devices.claims.values[key].state.charged[gpu] == 4 * 10**9


async def test_a_job_whose_pods_are_never_stored_reserves_quota_for_only_one(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    await scene.watch_pods()
    assert (await scene.review_create("train-1", job="train"))["allowed"]
    monkeypatch.setattr("quotaapi.meter.webhook.handler.MAX_WAIT_SECONDS", 0)

    retry = await scene.review_create("train-2", job="train")

    assert not retry["allowed"]
    assert mentions(retry["status"]["message"], "train-1", "Job")
    assert await scene.metered.used(scene.team) == {"pods": "1"}


async def test_the_plugins_dry_run_gets_a_quote_and_reserves_nothing(scene: Scene) -> None:
    await scene.watch_pods()

    response = await scene.review_create(job="train", dryRun=True, options={"fieldManager": FIELD_MANAGER})

    assert response["warnings"] == ["charged: count/pods=1,pods=1,requests.cpu=1"]
    assert await scene.metered.api.items("QuotaClaim", scene.team) == []


async def test_a_refusal_says_if_only_reserved_claims_are_in_the_way(scene: Scene) -> None:
    await scene.metered.api.patch("Quota", scene.team, "quota", {"spec": {"metrics": {"quotaclaims": "1"}}})
    await scene.watch_pods()
    await scene.review_create()
    await until(lambda: scene.key in scene.inventory.claims.values)

    refused = await scene.review_create("web-1")

    assert mentions(refused["status"]["message"], "quotaclaims", "reserved")


async def test_a_refused_claim_is_no_longer_reported_once_its_pod_is_gone(
    scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    await scene.watch_pods()
    scene.deny_claims({"kind": "Status", "code": 403, "reason": "Forbidden", "message": "denied"}, monkeypatch)
    scene.start(scene.controller.run())
    await scene.metered.create_pod("web-0", scene.team)
    await until(lambda: scene.key in scene.controller.refused)

    await scene.delete_the_pod()
    await until(lambda: scene.key not in scene.inventory.changes.dirty())

    assert scene.controller.refused == {}


async def test_a_reservation_keeps_its_workload_when_the_previous_pod_is_released(scene: Scene) -> None:
    await scene.watch_pods()
    await scene.charge_a_pod()
    await scene.delete_the_pod()
    await scene.review_create(cpu="500m", job="train")
    await until(lambda: scene.inventory.claims.values[scene.key].state.requests)

    assert await scene.first_result() == "kept"

    (claim,) = await scene.metered.api.items("QuotaClaim", scene.team)
    assert claim["spec"]["objectRef"]["workload"] == "Job/train"
