"""Keeps an existing worker group's values when an update omits them.

A manifest that relies on a ShootLimitRange's defaults omits those fields in every later update too. If they were
defaulted again, editing the range would resize running clusters. So defaults are only for new groups, as in Gardener.
"""

from typing import Any, Final

from apis.garden.v1beta1.gardener.workers import OWN_VOLUMES, provider_of, workers_of
from apis.meta.fieldmanager.apply import LAST_APPLIED, last_applied
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object

_HELM_RELEASE: Final = "meta.helm.sh/release-name"
"""Helm adds this annotation to a patch that it has computed from a whole manifest."""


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


def omitted_from_merge_patch(patch: Object, old: Object) -> list[str]:
    """Returns the path of each required field that a JSON merge patch omits from an existing worker group.

    Such a patch replaces the whole list, so keeping the values would hide that it removes everything else. A whole
    manifest is meant to replace the list, so the result is empty for one.
    """
    required = required_fields(old)
    stored = {worker["name"] for _, worker in workers_of(old)}
    existing = [(path, worker) for path, worker in workers_of(patch) if text_at(worker, "name") in stored]
    omitted = [f"{path}.{field}" for path, worker in existing for field in required if worker.get(field) is None]
    return omitted if omitted and not _is_from_manifest(patch, old) else []


def _is_from_manifest(patch: Object, old: Object) -> bool:
    annotations = dict_at(patch, "metadata", "annotations")
    # `kubectl apply` only sends its annotation if that changes. Other clients may send back the one that they read.
    manifest = text_at(annotations, LAST_APPLIED)
    if annotations.get(_HELM_RELEASE) or manifest not in ("", text_at(old, "metadata", "annotations", LAST_APPLIED)):
        return True
    # Every manifest has a profile, but it can't be changed, so a patch of single fields has no reason to include it.
    if text_at(patch, "spec", "cloud", "profile"):
        return True
    # If the same manifest is applied again, kubectl leaves its annotation out of the patch. It may also drop nulls.
    applied = last_applied(old)
    return workers_of(patch) in (workers_of(applied), workers_of(_without_nulls(applied)))


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _without_nulls(item) for key, item in value.items() if item is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list) else value


def required_fields(shoot: Object) -> tuple[str, ...]:
    """Returns the fields that each of a shoot's worker groups must have, apart from its name."""
    volume = () if provider_of(shoot) in OWN_VOLUMES else ("volumeType", "volumeSize")
    return ("machineType", *volume, "autoScalerMin", "autoScalerMax")
