"""Counts the devices of a ResourceClaim of DRA, as core ResourceQuota of Kubernetes 1.34 does.

The behaviour is that of kubernetes `pkg/quota/v1/evaluator/core/resource_claims.go`.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from admission.quota.usage import Usage
from apis.garden.v1beta1.metric_names import DEVICES_OF_CLASS
from apis.meta.types.quantity import NANOS
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object

_MOST_DEVICES: Final = 32
"""The most devices that one allocation can have, and so the worst case of `allocationMode: All`."""


def requested_devices(claim: Object) -> Usage:
    """Returns the most devices of each class that a claim can be allocated."""
    total = Counter[str]()
    for request in list_at(claim, "spec", "devices", "requests"):
        most = Counter[str]()
        for each in _alternatives(request).values():
            count = _MOST_DEVICES if each.get("allocationMode") == "All" else each.get("count", 1)
            most |= Counter({_metric(each): count * NANOS})
        total += most
    return dict(total)


def allocated_devices(claim: Object) -> Usage | None:
    """Returns the devices of each class that a claim has, or None if it is not allocated.

    Devices with admin access are left out, because other pods can still use them. A claim that has no other devices
    counts as not allocated.
    """
    if dict_at(claim, "status").get("allocation") is None:
        return None
    metrics = {
        name: _metric(each)
        for request in list_at(claim, "spec", "devices", "requests")
        for name, each in _alternatives(request).items()
    }
    results = list_at(claim, "status", "allocation", "devices", "results")
    occupied = [result for result in results if not result.get("adminAccess")]
    if results and not occupied:
        return None
    counts = Counter(metrics.get(text_at(result, "request")) for result in occupied)
    return {metric: count * NANOS for metric, count in counts.items() if metric}


def _alternatives(request: Object) -> Mapping[str, Object]:
    """Returns the ways to satisfy a request, by the names that results have: `request` or `request/subrequest`."""
    name = text_at(request, "name")
    if subrequests := list_at(request, "firstAvailable"):
        return {f"{name}/{text_at(each, 'name')}": each for each in subrequests}
    return {name: request.get("exactly") or request}  # v1beta1 has these fields in the request.


def _metric(request: Object) -> str:
    return text_at(request, "deviceClassName") + DEVICES_OF_CLASS
