"""Keeps an existing worker group's values when an update omits them.

A manifest that relies on a ShootLimitRange's defaults omits those fields in every later update too. If they were
defaulted again, editing the range would resize running clusters. So defaults are only for new groups, as in Gardener.

Kept values would hide a list of groups that a tool has replaced by mistake, which a CRD refuses because required
fields are missing. So an update that has `removed_parts` is refused if it also has `omitted_values`.
"""

from collections.abc import Iterator

from apis.garden.v1beta1.gardener.workers import OWN_VOLUMES, provider_of, workers_of
from apis.meta.unstructured import at, text_at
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


def omitted_values(shoot: Object, defaulted: Object, old: Object) -> Iterator[tuple[str, str]]:
    """Yields the path of each value that `keep_values` would fill in, and a text such as `web.volumeSize=20Gi`.

    `defaulted` is a copy of `shoot` with the limit ranges' defaults. If a group gets no new value, the fields that
    have a default are skipped.
    """
    required = required_fields(old)
    stored = {worker["name"]: worker for _, worker in workers_of(old)}
    for (path, worker), (_, completed) in zip(workers_of(shoot), workers_of(defaulted), strict=True):
        if before := stored.get(text_at(worker, "name")):
            checked = worker if _gains(before, worker) else completed
            omitted = (field for field in required if checked.get(field) is None)
            yield from ((f"{path}.{field}", f"{before['name']}.{field}={before[field]}") for field in omitted)


def removed_parts(shoot: Object, old: Object) -> Iterator[str]:
    """Names the worker groups and the optional fields that an update removes, such as `db` and `web.taints`.

    It doesn't name nested fields, because repeating a long key for each of them could take gigabytes.
    """
    required = required_fields(old)
    staying = {text_at(worker, "name"): worker for _, worker in workers_of(shoot)}
    for _, before in workers_of(old):
        name = before["name"]
        if (worker := staying.get(name)) is None:
            yield name
            continue
        for field, value in before.items():
            if field not in required and _loses(value, worker.get(field)):
                yield f"{name}.{field}" if worker.get(field) is None else f"a part of {name}.{field}"


def _gains(old: object, new: object) -> bool:
    if type(new) is dict:
        return any(_gains(at(old, key), value) for key, value in new.items())
    return new not in (None, old)


def _loses(old: object, new: object) -> bool:
    if new is None:
        return old is not None
    return type(old) is dict and any(_loses(value, at(new, key)) for key, value in old.items())


def required_fields(shoot: Object) -> tuple[str, ...]:
    """Returns the fields that each of a shoot's worker groups must have, apart from its name."""
    volume = () if provider_of(shoot) in OWN_VOLUMES else ("volumeType", "volumeSize")
    return ("machineType", *volume, "autoScalerMin", "autoScalerMax")
