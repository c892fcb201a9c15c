"""Finds the types in a CloudProfile whose volumes start to count under another storage class.

That matters before any Shoot uses them: a machine type's class replaces that of every volume type, so with
`storage: {class: standard}`, its premium volumes pass a limit of `storage.premium: 0`.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import Final

from admission.plugins.warnings.shoot_effects import Effect, Outcome
from admission.shoots.prices.demand import demand_of
from admission.shoots.prices.price_lists import NOTHING_LISTED, PriceList, of_object
from apis.garden.v1beta1.gardener.workers import OWN_VOLUMES
from apis.meta.abridging import some_of
from apis.meta.values import Object, valueclass

_MAX_WARNINGS: Final = 5
_MAX_NAMED: Final = 5


@valueclass
class _Change:
    """Some of the types in a profile's list `field`, whose volumes count under the class `new` instead of `old`."""

    field: str
    names: Sequence[str]
    old: str
    new: str


def storage_class_warnings(profile: Object, old: Object | None, effects: Iterable[Effect]) -> list[str]:
    """Returns the warnings for a new or updated CloudProfile.

    It leaves out the changes that are among the `effects` on existing Shoots, which have their own warning.
    """
    announced = {
        (field, name, *effect.classes)
        for effect in effects
        if effect.outcome is Outcome.CLASS_CHANGED
        for pool in demand_of(effect.shoot).pools
        for field, name in (("machineTypes", pool.machine_type), ("volumeTypes", pool.volume_type))
    }
    before = of_object(old or {})
    warnings = (
        f"spec.{provider}.constraints.{change.field}: the volumes of Shoots that use {some_of(names, _MAX_NAMED)} "
        f"will count under storage.{change.new} instead of storage.{change.old}"
        for provider, listed in of_object(profile).items()
        for change in _changes(provider, listed, before.get(provider, NOTHING_LISTED))
        if (names := [name for name in change.names if (change.field, name, change.old, change.new) not in announced])
    )
    return list(islice(warnings, _MAX_WARNINGS))


def _changes(provider: str, listed: PriceList, before: PriceList) -> Iterator[_Change]:
    changes = chain(_of_machines(listed, before, provider in OWN_VOLUMES), _of_volumes(listed, before))
    return (change for change in changes if change.old and change.new and change.old != change.new)


def _of_machines(listed: PriceList, before: PriceList, has_own_volumes: bool) -> Iterator[_Change]:
    by_classes = defaultdict(list)
    for name, machine in listed.machines.items():
        was = before.machines.get(name)
        if has_own_volumes:
            old = was.volume_class if was else machine.listed.get("volumeType", "")
            by_classes[old, machine.volume_class].append(name)
        elif machine.storage_class:
            by_classes[was.storage_class if was else "", machine.storage_class].append(name)

    offered = [] if has_own_volumes else sorted(listed.classes)
    added = [name for name in offered if name not in before.classes]
    for (old, new), names in by_classes.items():
        for replaced in added if old == new else dict.fromkeys((old, *offered)):
            yield _Change("machineTypes", names, replaced, new)


def _of_volumes(listed: PriceList, before: PriceList) -> Iterator[_Change]:
    by_classes = defaultdict(list)
    for name, volume in listed.volumes.items():
        if was := before.volumes.get(name):
            by_classes[was.storage_class, volume.storage_class].append(name)
    return (_Change("volumeTypes", names, old, new) for (old, new), names in by_classes.items())
