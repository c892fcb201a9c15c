"""Shoots with types that their profile does not offer get a warning, not an error."""

from collections.abc import Sequence
from typing import Any
from unittest.mock import AsyncMock

from admission.attributes import CreateAttributes, UpdateAttributes
from admission.plugins.warnings.unknown_types import MAX_WARNINGS, UnknownTypeWarnings
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.storage.record import Record, encode_body
from apis.meta.user import UserInfo
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_profile, a_quota, a_shoot, an_object


class Profiles:
    """`cached` is what a cache that lags still has; None where it does not lag."""

    def __init__(self, *profiles: Object, cached: Sequence[Object] | None = None) -> None:
        self._newest = profiles
        self._cached = profiles if cached is None else cached
        self.asked: list[bool] = []

    async def profiles(self, *, newest: bool) -> Sequence[Record]:
        self.asked.append(newest)
        found = self._newest if newest else self._cached
        return [Record(f"p/{n}", 1, 0, encode_body(obj)) for n, obj in enumerate(found)]


OPENSTACK = an_object(
    "CloudProfile",
    name="openstack",
    spec={
        "openstack": {
            "constraints": {
                "machineTypes": [
                    {"name": "medium", "cpu": "2", "memory": "4Gi", "volumeType": "ceph", "volumeSize": "20Gi"}
                ]
            }
        }
    },
)


async def warnings(profiles: Profiles, obj: Object, old: Object | None = None, subresource: str = "") -> list[str]:
    resource = BY_KIND[obj["kind"]]
    attributes = (
        CreateAttributes(resource, "ns", "a", UserInfo("alice"), obj)
        if old is None
        else UpdateAttributes(resource, "ns", "a", UserInfo("alice"), obj, old, subresource)
    )
    await UnknownTypeWarnings(profiles, AsyncMock()).validate(attributes)
    return attributes.warnings


def quota(*machine_types: str, **metrics: str) -> Object:
    obj = a_quota() | {"spec": {"scope": "secret", "metrics": metrics}}
    if machine_types:
        obj["spec"]["machineTypes"] = list(machine_types)
    return obj


async def test_a_class_that_no_profile_has_is_told_with_those_that_there_are() -> None:
    profiles = Profiles(a_profile(), OPENSTACK)

    storage, disk = await warnings(profiles, quota(**{"storage.standrad": "1Ti", "disk.nope": "1Ti"}))

    known = ("ceph", "premium", "standard")
    assert mentions(storage, "spec.metrics[storage.standrad]", '"standrad"', *known)
    assert mentions(disk, "spec.metrics[disk.nope]", '"nope"', *known)


async def test_what_profiles_have_passes_in_silence_and_asks_the_cache_alone() -> None:
    profiles = Profiles(a_profile(), OPENSTACK)
    metrics = {"storage.standard": "1Ti", "disk.ceph": "1Ti", "pvc.any": "1Ti", "cpu": "1"}

    assert await warnings(profiles, quota("small", "medium", **metrics)) == []
    assert profiles.asked == [False]


async def test_a_volume_class_for_shoots_may_come_before_every_profile() -> None:
    spec = {"limits": [{"type": "Worker", "max": {"storage.standard": "1Gi"}}]}

    assert await warnings(Profiles(), quota(**{"disk.standard": "1Ti"})) == []
    assert await warnings(Profiles(), an_object("ShootLimitRange", name="a", spec=spec)) == []


async def test_a_volume_class_in_a_quota_for_pods_gets_advice() -> None:
    for_pods = a_quota(scope="shared", selects={"team": "a"}, metrics={"storage.standard": "1Ti"})

    [warning] = await warnings(Profiles(), for_pods)

    assert mentions(warning, "spec.metrics[storage.standard]", "requests.storage")


async def test_an_unknown_machine_type_says_which_clusters_are_refused() -> None:
    profiles = Profiles(a_profile())

    [alone] = await warnings(profiles, quota("m5.larg"))
    [among_others] = await warnings(profiles, quota("m5.larg", "small"))

    assert "until then every new cluster with machines is refused" in alone
    assert "refused unless they use only the other types in this list" in among_others


async def test_a_profile_that_the_cache_does_not_have_yet_counts() -> None:
    profiles = Profiles(a_profile(), cached=[])

    assert await warnings(profiles, quota(**{"storage.standard": "1Ti"})) == []
    assert profiles.asked == [False, True]


async def test_machine_types_of_a_quota_too() -> None:
    [warning] = await warnings(Profiles(a_profile()), quota("small", "smal"))

    assert mentions(warning, "spec.machineTypes[1]", "CloudProfile", "smal")


async def test_limit_ranges_too() -> None:
    spec: dict[str, Any] = {
        "limits": [{"type": "Worker", "max": {"storage.nope": "1Gi", "storage.premium": "1Gi"}}],
        "defaultMachineType": "hug",
        "defaultVolumeType": "gp3",
    }

    found = await warnings(Profiles(a_profile()), an_object("ShootLimitRange", name="a", spec=spec))

    assert [text.partition(":")[0] for text in found] == [
        "spec.limits[0].max[storage.nope]",
        "spec.defaultMachineType",
        "spec.defaultVolumeType",
    ]
    spec |= {"limits": [], "defaultMachineType": "large", "defaultVolumeType": "premium"}
    fine = an_object("ShootLimitRange", name="a", spec=spec)
    assert await warnings(Profiles(a_profile()), fine) == []


async def test_names_that_were_there_before_are_not_told_again() -> None:
    profiles = Profiles(a_profile())
    old = quota(**{"storage.nope": "1Ti"})

    assert await warnings(profiles, quota(**{"disk.nope": "2Ti", "cpu": "1"}), old) == []
    assert len(await warnings(profiles, quota(**{"storage.other": "2Ti"}), old)) == 1
    assert profiles.asked == [False, True]


async def test_other_kinds_and_the_status_cost_nothing() -> None:
    profiles = Profiles()

    assert await warnings(profiles, a_shoot()) == []
    assert await warnings(profiles, quota(**{"storage.x": "1"}), quota(), "status") == []
    assert profiles.asked == []


async def test_so_many_are_told_and_no_more() -> None:
    many = {f"storage.c{n}": "1Ti" for n in range(50)}

    assert len(await warnings(Profiles(a_profile()), quota(**many))) == MAX_WARNINGS
