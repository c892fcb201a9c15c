"""Keeps an existing worker group's values when an update omits them.

A manifest that relies on a ShootLimitRange's defaults omits those fields in every later update too. If they were
defaulted again, editing the range would resize running clusters. So defaults are only for new groups, as in Gardener.
"""

from apis.garden.v1beta1.gardener.workers import OWN_VOLUMES, provider_of, workers_of
from apis.meta.unstructured import text_at
from apis.meta.values import Object


def keep_values(shoot: Object, old: Object) -> list[str]:
    """Gives each existing worker group its stored value for any required field that an update omits, in place.

    `shoot` doesn't have to be valid. Returns the path of each autoScalerMax that is below its autoScalerMin, if either
    number equals the stored one. Values are compared because a patched shoot doesn't show which of them was omitted.
    """
    required = required_fields(old)
    stored = {worker["name"]: worker for _, worker in workers_of(old)}
    contradicted = []
    for path, worker in workers_of(shoot):
        if (before := stored.get(text_at(worker, "name"))) is None:
            continue
        worker.update({field: before[field] for field in required if worker.get(field) is None})
        least = worker["autoScalerMin"]
        most = worker["autoScalerMax"]
        is_stored = least == before["autoScalerMin"] or most == before["autoScalerMax"]
        if is_stored and type(least) is int and type(most) is int and 0 <= most < least:
            contradicted.append(f"{path}.autoScalerMax")
    return contradicted


def required_fields(shoot: Object) -> tuple[str, ...]:
    """Returns the fields that each of a shoot's worker groups must have, apart from its name."""
    volume = () if provider_of(shoot) in OWN_VOLUMES else ("volumeType", "volumeSize")
    return ("machineType", *volume, "autoScalerMin", "autoScalerMax")
