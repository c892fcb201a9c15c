"""Finds the names under which a claim's spending appears in the bill, and how much it spends."""

import re
from collections.abc import Collection
from typing import Final, NamedTuple

from admission.quota.model.usage import decode, rate_of
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.metering.meteredcluster import member_of
from apis.garden.v1beta1.reports.groupings import BY_WORKLOAD, OBJECT_LABEL_PREFIX
from apis.meta.storage.record import Record
from apis.meta.types.units import ZERO, Nanos
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import ReadOnlyObject

_KINDS: Final = {
    "pods": "Pod",
    "persistentvolumeclaims": "PersistentVolumeClaim",
    "resourceclaims": "ResourceClaim",
    "services": "Service",
}
"""Maps resources to kinds for display, because a claim only names its object's resource.

For all other resources, the resource name is shown instead. kubectl accepts that too.
"""

_COST_ENTRIES: Final = (COST, f"+{COST}", f"-{COST}")

_WIDE: Final = re.compile(r'[^ -~]|["\\]')
"""The characters that take several bytes in JSON. No Kubernetes name has them, but a claim can."""


class ClaimSpending(NamedTuple):
    """A claim's name in each grouping, and its cost per hour."""

    names: dict[str, str]
    rate: Nanos


def workload_of(object_ref: ReadOnlyObject) -> str:
    """Returns the workload in a claim's `objectRef`, such as `Deployment/web`.

    An object without a controller is its own workload, such as `Pod/debug`. The result is empty if there is no object.
    """
    if workload := text_at(object_ref, "workload"):
        return workload
    resource = text_at(object_ref, "resource")
    name = text_at(object_ref, "name")
    return f"{_KINDS.get(resource, resource)}/{name}" if resource and name else ""


def within_namespace(workload: str, charged_in: str, spec: ReadOnlyObject) -> str:
    """Puts the Shoot or member in which a workload runs before its name, and its namespace unless it's `charged_in`."""
    ref = dict_at(spec, "objectRef")
    namespace = text_at(ref, "namespace")
    cluster = member_of(ref) or text_at(spec, "shootRef", "name")
    inside = cluster, "" if namespace == charged_in else namespace
    return "/".join(filter(None, (*inside, workload)))


def spending_of_claim(claim: Record | None, label_keys: Collection[str]) -> ClaimSpending | None:
    """Returns what a stored claim is spending, or None if it has no name or spends nothing."""
    if claim is None or (charge := claim.header.charge) is None:
        return None
    entries = {entry: charge[entry] for entry in _COST_ENTRIES if entry in charge}
    rate = rate_of(decode(entries)).get(COST, ZERO)
    if not rate:
        return None
    obj = claim.object()
    ref = dict_at(obj, "spec", "objectRef")
    names = {
        OBJECT_LABEL_PREFIX + key: value for key, value in dict_at(ref, "labels").items() if value and key in label_keys
    }
    if workload := workload_of(ref):
        names[BY_WORKLOAD] = within_namespace(workload, obj["metadata"]["namespace"], obj["spec"])
    if not names:
        return None
    return ClaimSpending({grouping: _WIDE.sub("_", name) for grouping, name in names.items()}, rate)
