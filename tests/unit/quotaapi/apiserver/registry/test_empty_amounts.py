"""An unset variable in quotes leaves `""`. An update must not get 422 for it, after which `--force` deletes."""

import pytest

from apis.garden.v1beta1.register import CLOUD_PROFILE, METER, QUOTA, SHOOT_LIMIT_RANGE
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig, merging
from tests.helpers.objects.builders import a_meter, a_quota, an_object
from tests.helpers.status_errors import raises_status

A_QUOTA = a_quota(name="a", namespace=NAMESPACE)
MACHINE = {"name": "gpu", "cpu": "2", "memory": "8Gi"}


@pytest.mark.parametrize(
    ("resource", "obj", "spec", "field"),
    [
        (QUOTA, A_QUOTA, lambda amount: {"metrics": {"cpu": amount}}, "metrics[cpu]"),
        (QUOTA, A_QUOTA, lambda amount: {"budget": {"metrics": {"cost": amount}}}, "budget.metrics[cost]"),
        (METER, a_meter(), lambda amount: {"prices": [{"metric": "pods", "perHour": amount}]}, "prices[0].perHour"),
        (
            SHOOT_LIMIT_RANGE,
            an_object("ShootLimitRange", name="a", namespace=NAMESPACE, spec={}),
            lambda amount: {"limits": [{"type": "Shoot", "max": {"cpu": amount}}]},
            "limits[0].max[cpu]",
        ),
        (
            CLOUD_PROFILE,
            an_object("CloudProfile", name="a", spec={}),
            lambda amount: {"aws": {"constraints": {"machineTypes": [MACHINE | {"gpu": amount}]}}},
            "aws.constraints.machineTypes[0].gpu",
        ),
    ],
)
async def test_an_update_to_an_empty_amount_gets_403(resource, obj, spec, field) -> None:
    rig = Rig(resource)
    name = obj["metadata"]["name"]
    valid, empty = (obj | {"spec": obj["spec"] | spec(amount)} for amount in ("1", ""))
    causes = [(f"spec.{field}", "FieldValueInvalid")]
    with raises_status(422, causes=causes):
        await rig.create(empty)
    await rig.apply(valid, "me", name=name)

    with raises_status(403, "empty", causes=causes):
        await rig.apply(empty, "me", name=name)
    with raises_status(403, "empty", causes=causes):
        await rig.patch(name, merging({"spec": spec("")}))
