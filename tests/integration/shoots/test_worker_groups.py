"""What a Shoot's worker groups and zones are charged and checked for, over HTTP."""

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import MACHINES, a_binding, a_profile, a_quota, a_shoot, a_worker, an_object

STRATEGIC = {"Content-Type": "application/strategic-merge-patch+json"}
WITH_STORAGE = {**MACHINES, "fast": {"cpu": "2", "memory": "8Gi", "storage": {"class": "premium", "size": "500Gi"}}}


async def prepare(api, metrics, *more):
    await api.have(a_profile(machines=WITH_STORAGE), a_quota(metrics=metrics), a_binding(quotas=["quota"]), *more)


async def patch_aws(api, **fields):
    patch = {"spec": {"cloud": {"aws": fields}}}
    return await api.request("PATCH", "namespaces/garden-dev/shoots/shoot", patch, headers=STRATEGIC)


def a_range(limit):
    return an_object("ShootLimitRange", name="range", namespace="garden-dev", spec={"limits": [limit]})


async def test_the_storage_of_a_machine_type_decides_the_class(api):
    await prepare(api, {"storage.premium": "20Gi", "storage.standard": "0"})

    assert (await api.create(a_shoot(workers=[a_worker(machine="fast", maximum=2)]))).status == 201
    assert await api.used("garden-trial", "quota") == {"storage.premium": "20Gi", "storage.standard": "0"}
    refused = await api.create(a_shoot("more", workers=[a_worker(machine="fast")]))
    assert refused.status == 403
    assert mentions(refused.message, "storage.premium")


async def test_storage_cannot_move_to_a_machine_type_of_another_class_unchecked(api):
    groups = [a_worker(name="a", machine="fast", size="10Gi"), a_worker(name="b", size="100Gi")]
    await prepare(api, {"storage.premium": "10Gi"}, a_shoot(workers=groups))

    swapped = await patch_aws(api, workers=[{"name": "a", "volumeSize": "100Gi"}, {"name": "b", "volumeSize": "10Gi"}])

    assert swapped.status == 403


async def test_the_default_size_is_that_of_the_machine_types_class(api):
    sizes = {"storage.premium": "30Gi", "storage.standard": "70Gi"}
    await prepare(api, {"cpu": "10"}, a_range({"type": "Machine", "max": sizes}))
    worker = a_worker(machine="fast")
    del worker["volumeSize"]

    created = await api.create(a_shoot(workers=[worker]))

    assert created.body["spec"]["cloud"]["aws"]["workers"][0]["volumeSize"] == "30Gi"


@pytest.mark.parametrize("limit_type", ["Machine", "Worker", "Shoot"])
@pytest.mark.parametrize("minimum", [0, 1])
async def test_a_forbidden_group_cannot_raise_its_minimum(api, limit_type, minimum):
    shoot = a_shoot(workers=[a_worker(machine="gpu", minimum=minimum, maximum=50)])
    await prepare(api, {"gpu": "50"}, shoot, a_range({"type": limit_type, "max": {"gpu": "0"}}))

    raised = await patch_aws(api, workers=[{"name": "worker", "autoScalerMin": 50}])
    lowered = await patch_aws(api, workers=[{"name": "worker", "autoScalerMin": 0}])

    assert (raised.status, lowered.status) == (403, 200)
    assert mentions(raised.message, "gpu", limit_type, "garden-dev/range")


@pytest.mark.parametrize(
    ("sent", "stored"), [("c", "abc"), ("dc", "abdc"), ("cb", "abc"), ("b", "ab"), ("abc", "abc"), ("cba", "cba")]
)
async def test_added_zones_go_last_unless_a_patch_orders_them_all(api, sent, stored):
    shoot = a_shoot()
    shoot["spec"]["cloud"]["aws"]["zones"] = ["a", "b"]
    await prepare(api, {"cpu": "10"}, shoot)

    patched = await patch_aws(api, zones=list(sent))

    assert patched.body["spec"]["cloud"]["aws"]["zones"] == list(stored)


async def test_a_surge_above_100_percent_counts_as_100(api):
    await prepare(api, {"machines": "100"})

    created = await api.create(a_shoot(workers=[a_worker(maximum=10) | {"maxSurge": "200%"}]))

    assert created.status == 201
    assert await api.used("garden-trial", "quota") == {"machines": "19"}
