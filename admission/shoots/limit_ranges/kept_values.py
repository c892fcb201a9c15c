"""Keeps an existing worker group's values when an update omits them.

A manifest that relies on a ShootLimitRange's defaults omits those fields in every later update too. If they were
defaulted again, editing the range would resize running clusters. So defaults are only for new groups, as in Gardener.

A kept autoScalerMin or autoScalerMax can contradict the other one, which the user has just changed. It then gives way,
because the user never asked for it. A patch hides which number was omitted, because the server first merges it with
the stored shoot. An unchanged number therefore also counts as kept in two cases:

* The change comes from an applied manifest that omits the number.
* The number is a minimum that equalled the maximum, in a namespace with a range. That is what the default looks like,
  and some clients, such as Helm 3, don't show the server their manifest.
"""

from collections.abc import Collection
from typing import Final

from apis.garden.v1beta1.gardener.workers import OWN_VOLUMES, provider_of, workers_of
from apis.meta.unstructured import text_at
from apis.meta.values import Object

_MIN: Final = "autoScalerMin"
_MAX: Final = "autoScalerMax"
_OTHER: Final = {_MIN: _MAX, _MAX: _MIN}


def keep_values(shoot: Object, old: Object, manifest: Object, *, has_ranges: bool) -> list[str]:
    """Gives each existing worker group its stored value for any required field that an update omits, in place.

    `manifest` is the file that was applied last, or an empty dict. Neither it nor `shoot` has to be valid.
    Returns a warning for each kept number of machines that had to give way.
    """
    required = required_fields(old)
    stored = _groups(old)
    written = _groups(manifest)
    warnings = []
    for path, worker in workers_of(shoot):
        name = text_at(worker, "name")
        if (before := stored.get(name)) is None:
            continue
        omitted = [field for field in required if worker.get(field) is None]
        worker.update({field: before[field] for field in omitted})
        if not _is_contradictory(worker):
            continue
        if field := _kept_number(worker, before, omitted, written.get(name, {}), has_ranges=has_ranges):
            other = _OTHER[field]
            worker[field] = worker[other]
            warnings.append(f"{path}.{field}: changes from {before[field]} to {worker[field]}, to match {other}")
    return warnings


def required_fields(shoot: Object) -> tuple[str, ...]:
    """Returns the fields that each of a shoot's worker groups must have, apart from its name."""
    volume = () if provider_of(shoot) in OWN_VOLUMES else ("volumeType", "volumeSize")
    return ("machineType", *volume, _MIN, _MAX)


def _groups(shoot: Object) -> dict[str, Object]:
    return {text_at(worker, "name"): worker for _, worker in workers_of(shoot)}


def _is_contradictory(worker: Object) -> bool:
    least = worker[_MIN]
    most = worker[_MAX]
    return type(least) is int and type(most) is int and 0 <= most < least


def _kept_number(
    worker: Object, before: Object, omitted: Collection[str], written: Object, *, has_ranges: bool
) -> str | None:
    """Returns the field, autoScalerMin or autoScalerMax, that the user didn't give, or None if they gave both."""
    for field, other in _OTHER.items():
        is_applied_alone = written.get(other) == worker[other] and written.get(field) is None
        if field in omitted or (is_applied_alone and worker[field] == before[field]):
            return field
    return _MIN if has_ranges and worker[_MIN] == before[_MIN] == before[_MAX] else None
