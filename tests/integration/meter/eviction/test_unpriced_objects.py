"""What a spent budget does with an object whose type has been retired. A ConfigMap stands in for a Shoot."""

import pytest

from apis.meta.types.quantity import NANOS
from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.meter.spent_budget import CPU, MERGE, Scene
from tests.helpers.objects.builders import a_meter
from tests.helpers.waiting import until

pytestmark = pytest.mark.usefixtures("verified")


def charges(**cpus: int) -> Object:
    return {"charges": [{"metrics": f"{{'{CPU}': {cpus}[object.type]}}"}]}


async def metered_config_map(scene: Scene, spec: Object, **fields: object) -> Object:
    """Adds a Meter with this spec, and returns a stored ConfigMap of the type `old` once it has a claim."""
    service = scene.meter.service
    await scene.change_quota(budget={"whenSpent": "Deny"})
    meter = a_meter("configmaps")
    meter["spec"] |= spec
    await scene.api.have(meter)
    config_map = {"metadata": {"name": "dev"}, "type": "old", **fields}
    answer = await scene.metered.kube.request("POST", f"/api/v1/namespaces/{scene.team}/configmaps", config_map)
    await until(lambda: "configmaps" in service.inventories and service.inventories["configmaps"].claims.values)
    return dict(answer.body)


async def review_update(scene: Scene, stored: Object, **fields: object) -> Object:
    request = {
        "uid": "review",
        "operation": "UPDATE",
        "resource": {"version": "v1", "resource": "configmaps"},
        "object": stored | fields,
        "oldObject": stored,
    }
    return dict((await scene.meter.service.review({"request": request}))["response"])


async def test_an_object_can_move_to_a_smaller_type_but_not_to_a_larger_one(scene: Scene) -> None:
    service = scene.meter.service
    stored = await metered_config_map(scene, charges(old=2))
    await scene.api.request("PATCH", "meters/configmaps", {"spec": charges(small=1, large=3)}, headers=MERGE)
    await until(lambda: any(found.problem for found in service.inventories["configmaps"].objects.values.values()))

    assert mentions((await review_update(scene, stored, type="large"))["status"]["message"], "budget", CPU)
    assert (await review_update(scene, stored, type="small"))["allowed"]


async def test_an_object_keeps_spending_after_its_type_is_retired(scene: Scene) -> None:
    inventories = scene.meter.service.inventories
    await metered_config_map(scene, charges(old=2))
    (claim,) = inventories["configmaps"].claims.values.values()
    await scene.api.request("PATCH", "meters/configmaps", {"spec": charges(small=1)}, headers=MERGE)
    await until(lambda: any(found.problem for found in inventories["configmaps"].objects.values.values()))
    (unpriced,) = inventories["configmaps"].objects.values.values()

    assert inventories["configmaps"].config.charges.running(unpriced, claim, {CPU})[CPU] == 2 * NANOS


async def test_an_object_that_has_never_been_priced_cannot_resume(scene: Scene) -> None:
    stored = await metered_config_map(scene, charges(small=1) | {"pausedIf": "object.paused"}, paused=True)

    assert mentions((await review_update(scene, stored, paused=False))["status"]["message"], "budget", CPU)
    await scene.change_quota(budget=None)
    assert (await review_update(scene, stored, paused=False))["allowed"]


async def test_an_unpriced_object_can_change_its_metadata_and_status_but_not_gain_a_field(scene: Scene) -> None:
    amount = "{'small': 1}[object.type] * object.?replicas.orValue(1) + object.?status.extra.orValue(0)"
    stored = await metered_config_map(scene, {"charges": [{"metrics": f"{{'{CPU}': {amount}}}"}]})
    labelled = stored["metadata"] | {"labels": {"team": "a"}}

    assert (await review_update(scene, stored, metadata=labelled, status={"extra": 1}))["allowed"]
    assert not (await review_update(scene, stored, replicas=100))["allowed"]


async def test_an_unpriced_object_cannot_grow_during_its_deletion_but_the_deletion_can_finish(scene: Scene) -> None:
    amount = "{'small': 1}[object.type] * object.replicas"
    stored = await metered_config_map(scene, {"charges": [{"metrics": f"{{'{CPU}': {amount}}}"}]}, replicas=8)

    async def is_allowed(replicas: int, *finalizers: str) -> bool:
        metadata = stored["metadata"] | {"finalizers": list(finalizers)}
        return bool((await review_update(scene, stored, metadata=metadata, replicas=replicas))["allowed"])

    stored["metadata"] |= {"deletionTimestamp": "2030-01-01T00:00:00Z", "finalizers": ["gardener", "tenant"]}
    assert not await is_allowed(584, "gardener", "tenant")
    assert not await is_allowed(584, "tenant")
    assert await is_allowed(8, "tenant")
    assert await is_allowed(584)
    stored["metadata"]["deletionGracePeriodSeconds"] = 3600
    assert not await is_allowed(584)
