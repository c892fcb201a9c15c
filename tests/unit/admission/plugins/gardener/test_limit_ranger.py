"""The LimitRanger plugin applies the defaults and bounds of ShootLimitRanges."""

import asyncio
from functools import partial

import pytest

from admission.plugins.gardener.limit_ranger import LimitRanger
from apis.meta.errors import StatusError
from tests.helpers.facts import mentions
from tests.helpers.in_process.plugins import deleting
from tests.helpers.objects.admission_examples import (
    FakeLookups,
    a_range,
    a_worker,
    creating,
    removing,
    shoot_with,
    updating,
)
from tests.helpers.pace import times_longer
from tests.helpers.status_errors import raises_status

UNKNOWN_MACHINE_TYPE = [("spec.cloud.aws.workers[0].machineType", "FieldValueNotSupported")]


def limited(lookups: FakeLookups) -> LimitRanger:
    return LimitRanger(lookups, lookups, lookups)


async def test_a_shoot_beyond_the_ranges_is_forbidden_with_all_violations(lookups: FakeLookups) -> None:
    lookups.ranges = [
        a_range("a", {"type": "Worker", "max": {"cpu": "2"}}),
        a_range("b", {"type": "Shoot", "max": {"machines": "1"}}),
    ]
    with pytest.raises(StatusError) as caught:
        await limited(lookups).validate(creating(shoot_with(a_worker())))
    assert caught.value.code == 403
    assert caught.value.message == (
        'shoots.garden.sapcloud.io "demo" is forbidden: '
        "[maximum cpu usage per Worker is 2, but limit is 4 (ShootLimitRange garden-dev/a), "
        "maximum machines usage per Shoot is 1, but limit is 2 (ShootLimitRange garden-dev/b)]"
    )


async def test_a_single_violation_stands_without_brackets(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "2"}})]
    with pytest.raises(StatusError, match="is forbidden: maximum cpu usage per Worker is 2, but"):
        await limited(lookups).validate(creating(shoot_with(a_worker())))


async def test_a_shoot_within_the_ranges_passes(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "4"}})]
    await limited(lookups).validate(creating(shoot_with(a_worker())))


async def test_an_update_that_keeps_the_demand_is_not_judged(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    old = shoot_with(a_worker())
    await limited(lookups).validate(updating(shoot_with(a_worker(labels={"a": "b"})), old))


async def test_an_update_that_raises_the_demand_is_judged(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    attributes = updating(shoot_with(a_worker(autoScalerMax=3)), shoot_with(a_worker()))
    with raises_status(403, "cpu", "Worker", 1, 6, "garden-dev/a"):
        await limited(lookups).validate(attributes)


async def test_an_update_of_other_parts_passes_beside_a_worker_above_a_new_maximum(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"machines": "1"}})]
    large = a_worker(autoScalerMax=5)
    small = a_worker("second", autoScalerMax=1)
    old = shoot_with(large)
    for new in (
        shoot_with(large, nginx=True),
        shoot_with(small, large),
        shoot_with({**large, "name": "renamed"}, small),
        shoot_with(a_worker(autoScalerMax=4), small),
        shoot_with(a_worker(autoScalerMax=5, autoScalerMin=0)),
    ):
        await limited(lookups).validate(updating(new, old))
    for new in (
        shoot_with(large, a_worker("second", autoScalerMax=2)),
        shoot_with(a_worker("x")),
        shoot_with(a_worker(autoScalerMax=5, autoScalerMin=2)),
    ):
        with raises_status(403, "machines", "Worker", 1, 2, "garden-dev/a"):
            await limited(lookups).validate(updating(new, old))


async def test_both_sides_of_an_update_are_at_the_same_prices(lookups: FakeLookups) -> None:
    """A rise in the price of a machine type since admission is not new usage by the shoot."""
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    lookups.prices = {"machines": {"m4.large": {"cpu": "1", "gpu": "0", "memory": "1Gi"}}}
    new = shoot_with(a_worker(autoScalerMax=1), nginx=True)
    await limited(lookups).validate(updating(new, shoot_with(a_worker(autoScalerMax=1))))


async def test_an_update_from_a_type_that_has_no_price_is_judged_as_a_whole(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    attributes = updating(shoot_with(a_worker()), shoot_with(a_worker(machineType="gone")))
    with raises_status(403, "cpu", "Worker", 1, 4, "garden-dev/a"):
        await limited(lookups).validate(attributes)


async def test_a_refusal_names_every_range_and_what_the_client_did_not_write(lookups: FakeLookups) -> None:
    maximum = {"type": "Worker", "max": {"machines": "2"}}
    default = {"type": "Worker", "default": {"machines": "5"}}
    lookups.ranges = [a_range("a", maximum), a_range("b", maximum), a_range("c", default)]
    bare = a_worker("bare", autoScalerMin=None, autoScalerMax=None)
    attributes = creating(shoot_with(a_worker(autoScalerMax=2), bare))
    await limited(lookups).admit(attributes)
    with pytest.raises(StatusError) as caught:
        await limited(lookups).validate(attributes)
    assert caught.value.message == (
        'shoots.garden.sapcloud.io "demo" is forbidden: worker group bare: maximum machines usage per Worker is 2, '
        "but limit is 5 (ShootLimitRanges garden-dev/a, garden-dev/b); "
        "each of spec.cloud.aws.workers[1].autoScalerMax and "
        "spec.cloud.aws.workers[1].autoScalerMin is the default of ShootLimitRange garden-dev/c"
    )


async def test_a_default_that_has_no_price_is_told_as_a_default(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "9"}}, defaultMachineType="unheard")]
    attributes = creating(shoot_with(a_worker(machineType=None)))
    await limited(lookups).admit(attributes)
    with raises_status(422, "unheard", "default", "garden-dev/a", causes=UNKNOWN_MACHINE_TYPE):
        await limited(lookups).validate(attributes)


async def test_the_author_of_a_range_is_warned_of_contradictions(lookups: FakeLookups) -> None:
    old = a_range("a", {"type": "Worker", "max": {"cpu": "9"}})
    new = a_range("a", {"type": "Worker", "max": {"cpu": "1"}})
    lookups.ranges = [a_range("b", {"type": "Worker", "min": {"cpu": "2"}}), old]
    for attributes, count in ((creating(new), 1), (updating(new, old), 1), (updating(new, new), 0), (creating(old), 0)):
        await limited(lookups).validate(attributes)
        assert len(attributes.warnings) == count
        assert all(mentions(text, "garden-dev/b", "cpu", 2, 1) for text in attributes.warnings)


async def test_status_and_deletes_are_not_judged(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    old = shoot_with(a_worker())
    new = shoot_with(a_worker(autoScalerMax=9))
    plugin = limited(lookups)
    await plugin.validate(updating(new, old, subresource="status"))
    await plugin.validate(removing(old))


async def test_an_increase_of_a_terminating_shoot_is_judged_and_nothing_else_of_it(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    old = deleting(shoot_with(a_worker()))
    for fields in ({"autoScalerMax": 1}, {"autoScalerMin": 0}, {"labels": {"a": "b"}}):
        await limited(lookups).validate(updating(deleting(shoot_with(a_worker(**fields))), old))
    with raises_status(403, "cpu", "Worker", 1, 6, "garden-dev/a"):
        await limited(lookups).validate(updating(deleting(shoot_with(a_worker(autoScalerMax=3))), old))


async def test_a_refusal_tells_two_hundred_faults_at_most(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"machines": "1"}})]
    workers = [a_worker(f"w{i}", autoScalerMax=i + 2) for i in range(250)]
    with pytest.raises(StatusError) as caught:
        await limited(lookups).validate(creating(shoot_with(*workers)))
    assert caught.value.message.count("(ShootLimitRange garden-dev/a)") == 200
    assert caught.value.message.endswith(", and 50 more]")


async def test_an_unknown_type_is_a_422_where_ranges_need_its_price(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    with raises_status(422, causes=UNKNOWN_MACHINE_TYPE):
        await limited(lookups).validate(creating(shoot_with(a_worker(machineType="x"))))


async def test_a_type_off_the_profile_is_judged_by_the_price_it_was_admitted_under(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "5"}})]
    lookups.prices = {"machines": {"gone": {"cpu": "3", "gpu": "0", "memory": "1Gi"}}}
    old = shoot_with(a_worker(machineType="gone", autoScalerMax=1))
    attributes = updating(shoot_with(a_worker(machineType="gone")), old)
    with raises_status(403, "cpu", "Worker", 5, 6, "garden-dev/a"):
        await limited(lookups).validate(attributes)


async def test_defaults_come_from_ranges_and_classes_from_the_profile(lookups: FakeLookups) -> None:
    limit = {"type": "Machine", "default": {"storage.standard": "30Gi"}}
    lookups.ranges = [a_range("a", limit, defaultMachineType="m4.large", defaultVolumeType="gp2")]
    attributes = creating(shoot_with(a_worker(machineType=None, volumeType=None, volumeSize=None)))
    await limited(lookups).admit(attributes)
    assert attributes.obj == shoot_with(a_worker(volumeSize="30Gi"))


async def test_a_group_without_volume_fields_keeps_its_other_values(lookups: FakeLookups) -> None:
    stored = shoot_with(a_worker(volumeType=None, volumeSize=None), provider="openstack")
    attributes = updating(shoot_with({"name": "cpu-worker"}, provider="openstack"), stored)
    await limited(lookups).admit(attributes)
    assert attributes.obj == stored


def test_an_update_takes_linear_time_with_many_groups_and_unknown_fields(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", defaultMachineType="m4.large")]

    def admit(groups: int) -> None:
        old = shoot_with(*(a_worker(f"old-{number}") for number in range(groups)))
        added = (a_worker(f"new-{number}", volumeType="unknown", volumeSize=None) for number in range(groups))
        new = shoot_with(*old["spec"]["cloud"]["aws"]["workers"], *added)
        for shoot in (old, new):
            shoot["spec"]["cloud"] |= {f"field{number}": 0 for number in range(20 * groups)}
        asyncio.run(limited(lookups).admit(updating(new, old)))

    assert times_longer(partial(admit, 500), partial(admit, 50)) < 30


@pytest.mark.parametrize(("provider", "profile"), [("openstack", "openstack"), ("aws", "missing")])
async def test_a_volume_type_is_not_blamed_without_reason(lookups: FakeLookups, provider: str, profile: str) -> None:
    """On OpenStack, a group needs no volume size. And a missing CloudProfile says nothing about the type."""
    lookups.ranges = [a_range("a", defaultMachineType="m4.large")]
    shoot = shoot_with(a_worker(volumeType="fast", volumeSize=None), provider=provider)
    shoot["spec"]["cloud"]["profile"] = profile
    attributes = creating(shoot)
    await limited(lookups).admit(attributes)
    assert attributes.warnings == []


async def test_a_terminating_shoot_gets_no_defaults(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", defaultMachineType="m4.large")]
    shoot = deleting(shoot_with(a_worker(name="new", machineType=None)))
    attributes = updating(shoot, deleting(shoot_with(a_worker())))
    await limited(lookups).admit(attributes)
    assert attributes.obj == deleting(shoot_with(a_worker(name="new", machineType=None)))


async def test_a_changed_range_counts_at_once(lookups: FakeLookups) -> None:
    plugin = limited(lookups)
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "100"}})]
    await plugin.validate(creating(shoot_with(a_worker())))
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    with raises_status(403, "cpu", 1, 4, "garden-dev/a"):
        await plugin.validate(creating(shoot_with(a_worker())))
