"""Adds up the resource requests and limits of a pod, as core ResourceQuota does in Kubernetes 1.34.

It follows kubernetes `pkg/quota/v1/evaluator/core/pods.go` and component-helpers `resource/helpers.go`. The
only addition is that GPU slices also count as GPUs.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from admission.meter_pricing.gpu_slices import DEFAULT_WEIGHTS, GpuWeights
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.metering.quotaclaim import MAX_AMOUNT
from apis.kubernetes.pods import CONTAINER_FIELDS
from apis.meta.types.quantity import NANOS, coerce, nanos_of
from apis.meta.types.units import ZERO, Nanos
from apis.meta.unstructured import find_condition
from apis.meta.values import Object

LARGEST: Final = MAX_AMOUNT * NANOS
"""The maximum amount in a claim, in nanos (10^-9). Larger amounts are capped at this value."""

_QUANTITY: Final = re.compile(r"\+?[0-9]++\.?[0-9]*+([eE][+-]?[0-9]+|[numkMGTPE]|[KMGTPE]i)?")
_COMPUTE: Final = ("cpu", "memory", "ephemeral-storage")
_RESIZABLE: Final = ("cpu", "memory")
_HUGE_PAGES: Final = "hugepages-"

_Resources = dict[str, Nanos]
_Resized = Callable[[Object, Object, str], _Resources]
"""A function that returns the `requests` or `limits` of a resizable container, given its spec and status."""


def pod_resources(spec: Object, status: Object, generation: int = 0, weights: GpuWeights = DEFAULT_WEIGHTS) -> Usage:
    """Returns a pod's total `requests.*` and `limits.*` metrics. Raises ValueError for an invalid quantity."""
    infeasible = _is_resize_infeasible(status, generation)

    def charged(container: Object, actual: Object, side: str) -> _Resources:
        if actual.get("resources") is None:
            return _stated(container, side)
        return _largest(
            {} if infeasible else _stated(container, side),
            _stated(actual, side),
            amounts(actual.get("allocatedResources")) if side == "requests" else {},
        )

    return weights.with_slices(_usage(spec, status, charged))


def running_pod_resources(spec: Object, status: Object, weights: GpuWeights) -> Usage:
    """Returns the `requests.*` and `limits.*` that a started pod currently has on its node.

    A resize only counts once the pod's status shows it. Raises ValueError for an invalid quantity.
    """
    is_resizing = find_condition(status, "PodResizePending") is not None

    def running(container: Object, actual: Object, side: str) -> _Resources:
        stated = _stated(container, side)
        if actual.get("resources") is None and not is_resizing:
            return stated
        fixed = {name: nanos for name, nanos in stated.items() if name not in _RESIZABLE}
        return fixed | _stated(actual, side)

    return weights.with_slices(_usage(_as_applied(spec, status), status, running))


def _as_applied(spec: Object, status: Object) -> Object:
    """Returns a pod's spec, updated with the resources that the pod's status reports.

    Only the pod-level resources and those of init containers are replaced.

    Newer versions of Kubernetes can resize these resources too, and the status shows what the kubelet has
    applied. If the spec were used instead, a tenant could lower their bill by asking for a resize that the
    kubelet rejects.
    """

    result = _with_reported_resources(spec, status)
    if not spec.get("initContainers"):
        return result
    statuses = {entry["name"]: entry for entry in status.get("initContainerStatuses") or ()}
    init_containers = [
        _with_reported_resources(container, statuses.get(container.get("name"), {}))
        for container in spec["initContainers"]
    ]
    return {**result, "initContainers": init_containers}


def _with_reported_resources(owner: Object, status: Object) -> Object:
    """Returns a copy of a container or pod spec. In the copy, the CPU and memory amounts are taken from `status`."""
    if not owner.get("resources") or not status.get("resources"):
        return owner
    resources = dict(owner["resources"])
    for side in ("requests", "limits"):
        reported = status["resources"].get(side) or {}
        if resizable := {name: reported[name] for name in _RESIZABLE if name in reported}:
            resources[side] = (resources.get(side) or {}) | resizable
    return {**owner, "resources": resources}


def _usage(spec: Object, status: Object, resized: _Resized) -> Usage:
    requests, limits = (_of_pod(spec, status, side, resized) for side in ("requests", "limits"))
    for name, nanos in amounts(spec.get("overhead")).items():
        requests[name] = requests.get(name, ZERO) + nanos
        if limits.get(name):
            limits[name] += nanos
    usage = {f"requests.{name}": amount for name, amount in requests.items() if _is_counted(name)}
    return usage | {f"limits.{name}": limits[name] for name in _COMPUTE if name in limits}


def with_default_requests(spec: Object) -> Object:
    """Fills in the missing resource requests in a pod template's spec, and returns the result.

    A missing request is set to the corresponding limit, as Kubernetes does for pods.
    """

    def defaulted(container: Object) -> Object:
        given = container.get("resources") or {}
        requests = (given.get("limits") or {}) | (given.get("requests") or {})
        return {**container, "resources": {**given, "requests": requests}}

    spec = spec | {key: [defaulted(container) for container in spec.get(key) or ()] for key in CONTAINER_FIELDS}
    if own := spec.get("resources"):
        # A pod-level limit only becomes the default request for resources that no container requests.
        asked = _of_containers(spec, lambda container, _: _stated(container, "requests"))
        limits = {name: nanos for name, nanos in (own.get("limits") or {}).items() if name not in asked}
        spec["resources"] = {**own, "requests": limits | (own.get("requests") or {})}
    return spec


def amounts(resource_list: Mapping[str, Any] | None) -> _Resources:
    """Converts a core/v1 ResourceList to nanos (10^-9). Raises ValueError for an invalid or negative quantity."""
    if not resource_list:
        return {}
    # Kubernetes reads null as 0. Charts often render it for a value that isn't set.
    found = {
        name: saturating_nanos("0" if amount is None else coerce(amount) or "")
        for name, amount in resource_list.items()
    }
    if min(found.values()) < 0:
        raise ValueError("requests and limits must not be negative")
    return found


def saturating_nanos(text: str) -> Nanos:
    """Parses a quantity into nanos. Raises ValueError if it is malformed.

    Kubernetes stores quantities such as `1e999` that exceed the bounds of our parser. They count as `LARGEST`.
    """
    try:
        return nanos_of(text)
    except ValueError:
        if _QUANTITY.fullmatch(text):
            return LARGEST
        raise


def _is_counted(name: str) -> bool:
    is_extended = "/" in name and "kubernetes.io/" not in name and not name.startswith("requests.")
    return name in _COMPUTE or name.startswith(_HUGE_PAGES) or is_extended


def _of_pod(spec: Object, status: Object, side: str, resized: _Resized) -> _Resources:
    """Returns a pod's total requests or total limits, depending on `side`. The pod overhead is not included."""
    reported = {
        entry["name"]: entry
        for key in ("containerStatuses", "initContainerStatuses")
        for entry in status.get(key) or ()
    }

    def of_container(container: Object, resizable: bool) -> _Resources:
        if resizable:
            return resized(container, reported.get(container.get("name"), {}), side)
        return _stated(container, side)

    total = _of_containers(spec, of_container)
    for name, nanos in _stated(spec, side).items():
        if name in ("cpu", "memory") or name.startswith(_HUGE_PAGES):
            total[name] = nanos
    return total


def _of_containers(spec: Object, of_container: Callable[[Object, bool], _Resources]) -> _Resources:
    """Returns the maximum amount of each resource that a pod's containers need at the same time.

    The maximum is reached in one of two phases. During startup, one init container runs together with the
    sidecars that were started before it. Afterwards, all sidecars and all regular containers run together.
    """
    running: _Resources = {}
    peak: _Resources = {}
    for container in spec.get("initContainers") or ():
        is_sidecar = container.get("restartPolicy") == "Always"
        own = of_container(container, is_sidecar)
        if is_sidecar:
            _add(running, own)
        else:
            for name, nanos in own.items():
                peak[name] = max(peak.get(name, ZERO), running.get(name, ZERO) + nanos)
    for container in spec.get("containers") or ():
        _add(running, of_container(container, True))
    return _largest(running, peak)


def _is_resize_infeasible(status: Object, generation: int) -> bool:
    """Returns whether the kubelet has rejected the pod's latest resize as infeasible.

    The status can still show the rejection of an earlier resize, and this function ignores that. Core
    ResourceQuota differs here: it treats the new resize as rejected too, so that resize bypasses the quota.
    """
    condition = find_condition(status, "PodResizePending")
    if condition is None:
        return False
    is_current = condition.get("observedGeneration", generation) >= generation
    return bool(is_current and condition.get("reason") == "Infeasible")


def _stated(owner: Object, side: str) -> _Resources:
    return amounts((owner.get("resources") or {}).get(side))


def _add(total: _Resources, more: _Resources) -> None:
    for name, nanos in more.items():
        total[name] = total.get(name, ZERO) + nanos


def _largest(*lists: _Resources) -> _Resources:
    return {
        name: max(resources.get(name, ZERO) for resources in lists) for resource_list in lists for name in resource_list
    }
