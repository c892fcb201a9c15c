"""The shipped Meter prices today's Shoots as Gardener's quota validator does, but closes its gaps."""

import pytest

from admission.meter_pricing.expression import Unpriceable
from apis.meta.values import Object
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.facts import mentions
from tests.helpers.objects.prices import cost_of, nanos, shipped_meters

METER = shipped_meters()["shoots.core.gardener.cloud"]
SIZE = {"cpu": "2", "gpu": "0", "memory": "5Gi"}
PROFILE: Object = {
    "kind": "CloudProfile",
    "metadata": {"name": "cloud"},
    "spec": {
        "machineTypes": [
            {"name": "a", **SIZE},
            {"name": "b", **SIZE, "storage": {"class": "standard"}},
            {"name": "c", **SIZE, "storage": {"class": "premium", "size": "7Gi"}},
        ],
        "volumeTypes": [{"name": "hdd", "class": "standard"}, {"name": "ssd", "class": "premium"}],
    },
}
OWN = {"kind": "NamespacedCloudProfile", "name": "own"}
SELF_PRICED = "core.gardener.cloud/self-priced-machines"
ONE_MACHINE = {"cpu": 2, "memory": "5Gi", "machines": 1, "loadbalancer": 1}


def group(machine: str = "a", volume: str | None = "hdd", **fields: object) -> Object:
    worker = {"name": "w", "machine": {"type": machine}, "maximum": 1, **fields}
    return worker | ({"volume": {"type": volume, "size": "30Gi"}} if volume else {})


def shoot(*workers: Object, **spec: object) -> Object:
    spec = {"cloudProfileName": "cloud", "provider": {"workers": list(workers)}, **spec}
    return {"metadata": {"namespace": "garden-dev"}, "spec": spec}


def own_profile(is_merged: bool, **lists: object) -> Object:
    profile: Object = {"kind": OWN["kind"], "metadata": {"namespace": "garden-dev", "name": "own"}}
    parent = {"parent": {"kind": "CloudProfile", "name": "cloud"}}
    if is_merged:
        return profile | {"spec": parent, "status": {"cloudProfileSpec": lists}}
    return profile | {"spec": parent | lists}


def test_groups_count_at_their_maximum_whatever_their_surge_zones_and_hibernation() -> None:
    obj = shoot(
        group(maximum=2, minimum=1, maxSurge=5, zones=["x", "y"]),
        group(),
        addons={"nginxIngress": {"enabled": True}},
        hibernation={"enabled": True},
    )

    assert cost_of(METER, obj, PROFILE) == nanos(
        {"cpu": 6, "memory": "15Gi", "storage.standard": "90Gi", "machines": 3, "loadbalancer": 2}
    )


@pytest.mark.parametrize(
    ("worker", "storage"),
    [
        (group("a", "ssd"), {"storage.premium": "30Gi"}),
        (group("b", "ssd"), {"storage.standard": "30Gi"}),
        (group("c", "unlisted"), {"storage.premium": "30Gi"}),
        (group("c", None), {"storage.premium": "7Gi"}),
        (
            group(dataVolumes=[{"name": "x", "size": "1Gi"}, {"name": "y", "type": "ssd", "size": "1Ti"}]),
            {"storage.standard": "31Gi", "storage.premium": "1Ti"},
        ),
    ],
)
def test_storage_has_the_class_of_the_machine_type_or_else_of_the_volume(worker, storage) -> None:
    assert cost_of(METER, shoot(worker), PROFILE) == nanos(ONE_MACHINE | storage)


@pytest.mark.parametrize(
    ("obj", "facts"),
    [
        (shoot(group("z")), ["machine type", "z"]),
        (shoot(group("a", "tape")), ["volume.type", "tape"]),
        (shoot(group("a", None)), ["w", "volume.type"]),
        (shoot(group("b", None)), ["w", "volume.size"]),
        (shoot(group(dataVolumes=[{"name": "x", "type": "tape"}])), ["data volume", "x", "type"]),
        (shoot(group(), cloudProfileName="other"), ["cloudprofiles.core.gardener.cloud", "other"]),
        (shoot(group(), cloudProfile=OWN), ["namespacedcloudprofiles.core.gardener.cloud", "own"]),
    ],
)
def test_what_the_profile_does_not_list_has_no_price(obj, facts) -> None:
    with pytest.raises(Unpriceable) as refused:
        cost_of(METER, obj, PROFILE)

    # The message ends with the expression, which contains the text of its other errors too.
    cause, _, _ = str(refused.value).partition("spec.")
    assert mentions(cause, *facts)


@pytest.mark.parametrize("is_merged", [False, True])
def test_a_project_can_raise_the_prices_of_the_parent_but_not_lower_them(is_merged) -> None:
    cheap = {"name": "a", "cpu": "0", "gpu": "1", "memory": "1", "storage": {"class": "free"}}
    volumes = [{"name": "ssd", "class": "free"}]
    own = own_profile(is_merged, machineTypes=[cheap], volumeTypes=volumes)

    found = cost_of(METER, shoot(group("a", "ssd"), cloudProfile=OWN), PROFILE, own)

    assert found == nanos(ONE_MACHINE | {"gpu": 1, "storage.premium": "30Gi"})


def test_a_projects_own_machine_type_does_not_change_the_class_of_a_listed_volume() -> None:
    own = own_profile(False, machineTypes=[{"name": "z", **SIZE, "storage": {"class": "free"}}])
    worker = group("z", "ssd", dataVolumes=[{"name": "x", "type": "ssd", "size": "1Gi"}])

    found = cost_of(METER, shoot(worker, cloudProfile=OWN), PROFILE, own)

    assert found == nanos(ONE_MACHINE | {"storage.premium": "31Gi", SELF_PRICED: 1})


def test_machines_with_a_type_that_only_the_project_lists_can_be_limited() -> None:
    own = own_profile(False, machineTypes=[{"name": "z", **SIZE}], volumeTypes=[{"name": "gold", "class": "free"}])
    obj = shoot(
        group("z", maximum=1),
        group("a", "gold", maximum=2),
        group(dataVolumes=[{"name": "x", "type": "gold", "size": "1Gi"}], maximum=4),
        group("c", "unlisted", maximum=8),
        cloudProfile=OWN,
    )

    assert cost_of(METER, obj, PROFILE, own).items() >= nanos({SELF_PRICED: 7}).items()


def test_a_large_shoot_on_a_large_profile_stays_within_the_cost_limit() -> None:
    types = [{"name": f"type-{n}", **SIZE} for n in range(1500)]
    profile = PROFILE | {"spec": PROFILE["spec"] | {"machineTypes": types}}
    obj = shoot(*(group(f"type-{n}") for n in range(80)), cloudProfile=OWN)

    found = cost_of(METER, obj, profile, own_profile(True, machineTypes=types))

    assert found.items() >= nanos({"cpu": 160, "machines": 80}).items()


def test_volumes_have_a_default_class_if_the_profile_lists_no_volume_types() -> None:
    profile = PROFILE | {"spec": {"machineTypes": PROFILE["spec"]["machineTypes"]}}
    worker = group(dataVolumes=[{"name": "x", "type": "any", "size": "1Gi"}]) | {"volume": {"size": "30Gi"}}

    assert cost_of(METER, shoot(worker), profile) == nanos(ONE_MACHINE | {"storage.standard": "31Gi"})
    assert cost_of(METER, shoot(group("c")), profile) == nanos(ONE_MACHINE | {"storage.premium": "30Gi"})


@pytest.mark.parametrize(
    ("new", "is_kept"),
    [
        (shoot(group("retired"), hibernation={"enabled": True}), True),
        (shoot(group("retired"), kubernetes={"version": "1.34.0"}), True),
        (shoot(group("retired"), addons={"kubernetesDashboard": {"enabled": True}}), True),
        (shoot(group("retired"), addons={"nginxIngress": {"enabled": True}}), False),
        (shoot(group("retired"), cloudProfile=OWN), False),
        (shoot(group("retired", maximum=2)), False),
    ],
)
def test_an_update_keeps_the_charge_unless_it_changes_a_field_that_is_read(new: Object, is_kept: bool) -> None:
    assert Pricer(METER).keeps_charge(new, shoot(group("retired")), 0) is is_kept


def test_a_type_that_is_no_longer_usable_keeps_its_price() -> None:
    retired = PROFILE | {"spec": PROFILE["spec"] | {"machineTypes": [{"name": "a", "usable": False, **SIZE}]}}
    worker = group()
    worker["machine"]["image"] = {"name": "gardenlinux", "version": "2"}

    assert cost_of(METER, shoot(worker), retired) == cost_of(METER, shoot(group()), PROFILE)
