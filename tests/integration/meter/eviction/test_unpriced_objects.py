"""What a spent budget does with an object whose type has been retired. A Secret stands in for a Shoot."""

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.meter.spent_budget import CPU, MERGE, Scene
from tests.helpers.objects.builders import a_meter
from tests.helpers.waiting import until

pytestmark = pytest.mark.usefixtures("verified")


def charges(**cpus: int) -> Object:
    return {"charges": [{"metrics": f"{{'{CPU}': {cpus}[object.type]}}"}]}


async def test_an_object_can_move_to_a_smaller_type_but_not_to_a_larger_one(scene: Scene) -> None:
    service = scene.meter.service
    await scene.change_quota(budget={"whenSpent": "Deny"})
    meter = a_meter("secrets")
    meter["spec"] |= charges(old=2)
    await scene.api.have(meter)
    path = f"/api/v1/namespaces/{scene.team}/secrets"
    stored = (await scene.metered.kube.request("POST", path, {"metadata": {"name": "dev"}, "type": "old"})).body
    await until(lambda: "secrets" in service.inventories and service.inventories["secrets"].claims.values)
    await scene.api.request("PATCH", "meters/secrets", {"spec": charges(small=1, large=3)}, headers=MERGE)
    await until(lambda: any(found.problem for found in service.inventories["secrets"].objects.values.values()))

    async def move_to(new_type: str) -> Object:
        request = {
            "uid": "review",
            "operation": "UPDATE",
            "resource": {"version": "v1", "resource": "secrets"},
            "object": {**stored, "type": new_type},
            "oldObject": stored,
        }
        return dict((await service.review({"request": request}))["response"])

    assert mentions((await move_to("large"))["status"]["message"], "budget", CPU)
    assert (await move_to("small"))["allowed"]
