"""Adds up the resource requests and limits of a pod, as core ResourceQuota does in Kubernetes 1.34.

It follows kubernetes `pkg/quota/v1/evaluator/core/pods.go` and component-helpers `resource/helpers.go`. In
addition, GPU slices also count as GPUs.

Newer versions of Kubernetes can also resize init containers and pod-level resources. Their status counts here too,
because a tenant could otherwise lower their usage and their bill with a resize that the kubelet never applies.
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
_OfContainer = Callable[[Object, Object, str, bool], _Resources]
"""A function that returns a container's `requests` or `limits`.

It takes the container's spec, its status, the side, and whether it keeps running once the pod has been initialized.
"""


def pod_resources(spec: Object, status: Object, generation: int = 0, weights: GpuWeights = DEFAULT_WEIGHTS) -> Usage:
    """Returns a pod's total `requests.*` and `limits.*` metrics. Raises ValueError for an invalid quantity."""
    infeasible = _is_resize_infeasible(status, generation)

    def charged(container: Object, actual: Object, side: str, _keeps_running: bool) -> _Resources:
        if actual.get("resources") is None:
            return _stated(container, side)
        return _largest({} if infeasible else _stated(container, side), _reported(actual, side))

    return weights.with_slices(_usage(spec, status, charged, counts_spec=not infeasible))


def running_pod_resources(spec: Object, status: Object, generation: int, weights: GpuWeights) -> Usage:
    """Returns the `requests.*` and `limits.*` that a started pod currently has on its node.

    A resize only counts once the pod's status shows it. Raises ValueError for an invalid quantity.
    """
    is_pending = find_condition(status, "PodResizePending") is not None
    is_unseen = status.get("observedGeneration", generation) < generation
    is_applied = not (is_pending or is_unseen or find_condition(status, "PodResizeInProgress"))

    def running(container: Object, actual: Object, side: str, keeps_running: bool) -> _Resources:
        stated = _stated(container, side)
        if actual.get("resources") is None and not (is_pending and keeps_running):
            return stated
        fixed = {name: nanos for name, nanos in stated.items() if name not in _RESIZABLE}
        return fixed | _stated(actual, side)

    return weights.with_slices(_usage(spec, status, running, counts_spec=is_applied))


def _usage(spec: Object, status: Object, of_container: _OfContainer, *, counts_spec: bool) -> Usage:
    requests, limits = (
        _container_level(spec, status, side, of_container) | _pod_level(spec, status, side, counts_spec=counts_spec)
        for side in ("requests", "limits")
    )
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


def _pod_level(spec: Object, status: Object, side: str, *, counts_spec: bool) -> _Resources:
    """Returns the pod-level requests or limits, without the overhead. They replace the sums of the containers.

    An amount in the status replaces the one in the spec. With `counts_spec`, the larger of the two counts instead.

    The kubelet reads `status.resources` back from the pod's cgroup, which rounds down, so a request of 50m can
    appear as 28m. `status.allocatedResources` is exact. Both include the overhead.
    """
    stated = _stated(spec, side)
    if not stated:
        return stated
    total = {name: nanos for name, nanos in stated.items() if name in _RESIZABLE or name.startswith(_HUGE_PAGES)}
    overhead = amounts(spec.get("overhead"))
    for name, nanos in _reported(status, side).items():
        if name in _RESIZABLE and name in stated:
            total[name] = max(nanos - overhead.get(name, ZERO), stated[name] if counts_spec else ZERO)
    return total


def _container_level(spec: Object, status: Object, side: str, of_container: _OfContainer) -> _Resources:
    """Returns the total requests or total limits of a pod's containers, depending on `side`."""
    statuses = {
        entry["name"]: entry
        for key in ("containerStatuses", "initContainerStatuses")
        for entry in status.get(key) or ()
    }

    def with_status(container: Object, keeps_running: bool) -> _Resources:
        return of_container(container, statuses.get(container.get("name"), {}), side, keeps_running)

    return _of_containers(spec, with_status)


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


def _reported(status: Object, side: str) -> _Resources:
    """Returns the larger of the applied and the allocated amounts in the status of a pod or a container."""
    allocated = amounts(status.get("allocatedResources")) if side == "requests" else {}
    return _largest(_stated(status, side), allocated)


def _add(total: _Resources, more: _Resources) -> None:
    for name, nanos in more.items():
        total[name] = total.get(name, ZERO) + nanos


def _largest(*lists: _Resources) -> _Resources:
    return {
        name: max(resources.get(name, ZERO) for resources in lists) for resource_list in lists for name in resource_list
    }
