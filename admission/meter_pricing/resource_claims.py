"""Counts the devices in a DRA ResourceClaim, in the same way as core ResourceQuota in Kubernetes 1.34.

It follows kubernetes `pkg/quota/v1/evaluator/core/resource_claims.go`.
"""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import DEVICES_OF_CLASS, is_extended_resource
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import Nanos, Sums
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object, ReadOnlyObject

_MOST_DEVICES: Final = 32
"""The maximum number of devices in one allocation, which is the worst case for `allocationMode: All`."""


def device_requests(claim: Object) -> list[list[Usage]]:
    """Returns the alternatives of each request in a ResourceClaim. Each one is a number of devices of one class."""
    return [
        [{_metric(option): _count(option) * NANOS} for option in _alternatives(request).values()]
        for request in list_at(claim, "spec", "devices", "requests")
    ]


def requested_devices(claim: Object) -> Usage:
    """Returns the maximum number of devices that can be allocated to a ResourceClaim.

    The result has one metric for each device class.
    """
    total = Sums[Nanos]()
    for alternatives in device_requests(claim):
        most = Sums[Nanos]()
        for devices in alternatives:
            most |= Sums(devices)
        total += most
    return dict(total)


def allocated_devices(claim: Object) -> Usage | None:
    """Counts a ResourceClaim's allocated devices by class. Returns None if the claim is not allocated.

    Devices with admin access are left out, because other pods can still use them. If all of the claim's
    devices have admin access, the result is None.
    """
    if dict_at(claim, "status").get("allocation") is None:
        return None
    metrics = {
        name: _metric(option)
        for request in list_at(claim, "spec", "devices", "requests")
        for name, option in _alternatives(request).items()
    }
    results = list_at(claim, "status", "allocation", "devices", "results")
    occupied = [result for result in results if not result.get("adminAccess")]
    if results and not occupied:
        return None
    counts = Counter(metrics.get(text_at(result, "request")) for result in occupied)
    return {metric: count * NANOS for metric, count in counts.items() if metric}


def allocated_node(claim: Object) -> str:
    """Returns the node of a ResourceClaim's devices, or an empty string if they aren't tied to a single node."""
    match list_at(claim, "status", "allocation", "nodeSelector", "nodeSelectorTerms"):
        case [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [str(name)]}]}]:
            return name
    return ""


def claims_of_pod(pod: ReadOnlyObject) -> set[str]:
    """Returns the names of the ResourceClaims that a pod refers to, or that were made from its templates."""
    entries = (*list_at(pod, "spec", "resourceClaims"), *list_at(pod, "status", "resourceClaimStatuses"))
    return {text_at(entry, "resourceClaimName") for entry in entries} - {""}


def with_gpu_prices(spec: ReadOnlyObject, pods: ReadOnlyObject) -> Object:
    """Returns the spec of the Meter for ResourceClaims, with the device prices and GPU weights of the Meter `pods`."""
    own = [price for price in list_at(spec, "prices") if not is_extended_resource(price["metric"])]
    shared = [price for price in list_at(pods, "prices") if is_extended_resource(price["metric"])]
    return {**spec, "prices": own + shared, "gpuWeights": dict_at(pods, "gpuWeights")}


def _alternatives(request: Object) -> Mapping[str, Object]:
    """Returns the alternative ways to satisfy a device request.

    They are keyed by the name that appears in allocation results, which is `request` or `request/subrequest`.
    """
    name = text_at(request, "name")
    if subrequests := list_at(request, "firstAvailable"):
        return {f"{name}/{text_at(option, 'name')}": option for option in subrequests}
    # In v1beta1, the request itself has the fields of `exactly`.
    return {name: request.get("exactly") or request}


def _count(request: Object) -> int:
    return _MOST_DEVICES if request.get("allocationMode") == "All" else int(request.get("count", 1))


def _metric(request: Object) -> str:
    return text_at(request, "deviceClassName") + DEVICES_OF_CLASS
