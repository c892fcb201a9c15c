"""Finds limits on volume classes that no CloudProfile has.

A Shoot names a volume *type*, but is charged for the type's *class*. So a limit on `storage.<type>` is an easy
mistake, and it limits nothing. A name that is neither a type nor a class could be a typo too, but it could also be
meant for the claims of another program.
"""

from collections.abc import Iterable, Mapping, Set

from admission.enforcement.verdict import Verdict
from admission.shoots.prices.price_lists import of_record
from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.common.metric_names import STORAGE, canonical_name
from apis.garden.v1beta1.quotas.enforcement import COUNTED_BY_CLIENTS
from apis.meta.storage.record import Record
from apis.meta.unstructured import dict_at
from apis.meta.values import Object

VolumeMetrics = Mapping[str, Set[str]]
"""Maps `storage.<name>`, for each volume type and class, to the metrics that such volumes are charged as."""


def volume_metrics(profiles: Iterable[Record]) -> VolumeMetrics:
    """Returns the metrics of all volume types and classes in the CloudProfiles."""
    found: dict[str, set[str]] = {}
    for profile in profiles:
        for listed in of_record(profile).values():
            classes = {machine.volume_class for machine in listed.machines.values() if machine.volume_class}
            for name, volume in listed.volumes.items():
                found.setdefault(STORAGE + name, set()).add(STORAGE + volume.storage_class)
                classes.add(volume.storage_class)
            for name in classes:
                found.setdefault(STORAGE + name, set()).add(STORAGE + name)
    return found


def uncharged_volumes(quota: Object, metrics: Iterable[str], known: VolumeMetrics) -> list[Verdict]:
    """Returns a problem for each of a quota's `metrics` that is about volumes, but that no Shoot can be charged.

    `metrics` are canonical names. Certain mistakes come first. There are no problems until a CloudProfile lists a
    volume, because quotas are often applied first.

    Gardener's proposal for quotas limits the class `basic`, which its CloudProfiles don't have. That is no problem if
    all known classes are limited too, because no volume can then escape the quota. A budget isn't enough for that,
    because it doesn't limit the size of a volume.
    """
    classes = {metric for charged in known.values() for metric in charged}
    limits = set(map(canonical_name, dict_at(quota, "spec", "metrics")))
    mistakes = []
    doubts = []
    for metric in metrics:
        if not classes or metric in classes or not metric.startswith(STORAGE):
            continue
        name = metric.removeprefix(STORAGE)
        if metric in known:
            message = f"{name} is a volume type, but volumes are counted by class: use {some_names(known[metric])}"
            mistakes.append(Verdict("False", "NothingCharges", message))
        elif name != "basic" or not classes.issubset(limits):
            message = (
                f"no CloudProfile has the volume class {name}, so only QuotaClaims can count against it: "
                f"to limit Shoots, choose from {some_names(classes)}"
            )
            doubts.append(Verdict("Unknown", COUNTED_BY_CLIENTS, message))
    return mistakes + doubts
