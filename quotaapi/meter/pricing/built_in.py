"""Calculates the built-in prices of pods, services and nodes. These need no expressions.

Pods and services follow the evaluators of core ResourceQuota in Kubernetes 1.34
(`pkg/quota/v1/evaluator/core/`).
"""

from typing import Final, NamedTuple

from admission.meter_pricing.gpu_slices import GpuWeights
from admission.meter_pricing.pod_resources import amounts, pod_resources, running_pod_resources
from admission.meter_pricing.services import service_counts
from admission.quota.model.usage import Usage
from admission.shoots.prices.demand import nginx_enabled
from apis.garden.v1beta1.common.metric_names import is_gpu
from apis.kubernetes.namespaces import SYSTEM_NAMESPACE
from apis.kubernetes.pods import has_finished, node_of
from apis.meta.encoding import codec
from apis.meta.types.quantity import NANOS
from apis.meta.types.times import parse_rfc3339
from apis.meta.types.units import ZERO
from apis.meta.unstructured import is_terminating, list_at
from apis.meta.values import Object

_LOAD_BALANCERS: Final = ("services.loadbalancers", "loadbalancer")
_VPN_SERVICE: Final = "vpn-shoot"
_NGINX_SERVICE: Final = "addons-nginx-ingress-controller"
_LONGEST_GRACE_SECONDS: Final = 2**63 // NANOS
"""The longest termination grace period that kube-apiserver handles correctly.

A longer one overflows, and results in a deletionTimestamp that is centuries in the past.
"""


LARGE_POD_BYTES: Final = 128 * 1024
"""The pod size above which the meter doesn't rely on the pod's status, in bytes of JSON without
managedFields.

A tenant can pad a pod until it only just fits into the cluster's etcd, whose default limit is 1.5 MiB. The
kubelet then runs the containers, but can't store a status that says so, and the pod would run for free. The
threshold is far below etcd's limit, because the status repeats parts of the spec several times, such as image
names. Refusing large pods wouldn't help, since most updates skip the webhook.
"""


class Unpaid(NamedTuple):
    """The amounts to subtract from a ResourceClaim's before prices apply, so that each device is paid for once."""

    charged: Usage
    running: Usage


NOTHING_UNPAID: Final = Unpaid({}, {})


class Amounts(NamedTuple):
    """The amounts that an object uses according to the meter's built-in rules, without a Meter's expressions.

    `charged` counts against limits. `running` counts against budgets, and is None if the object isn't
    running. `changes_at` is the Unix time at which these amounts expire, or None if they don't.
    Only ResourceClaims have `unpaid` and `served`, which are passed on to their `Price`.
    """

    charged: Usage
    running: Usage | None
    changes_at: float | None = None
    unpaid: Unpaid = NOTHING_UNPAID
    served: tuple[tuple[str, str], ...] = ()


def terminating_on(pod: Object) -> str:
    """Returns the name of a pod's node if the pod is terminating and hasn't finished, and otherwise an empty string."""
    if not is_terminating(pod) or has_finished(pod):
        return ""
    return node_of(pod)


def pod_usage(pod: Object, now_seconds: float, weights: GpuWeights, *, node_is_lost: bool) -> Amounts:
    """Returns the resources that a pod uses, both for limits and for budgets.

    A pod counts as running once its kubelet sets `status.startTime`. But a pod that is larger than
    `LARGE_POD_BYTES` might leave no room in etcd for that status. Such a pod counts as running, with its full
    amounts, as soon as it has a node.

    A terminating pod normally counts until it has finished or is gone, because its containers might still be
    running. If it has no node, or its node is lost (missing or no longer reporting), it stops counting at the
    end of its grace period.
    """
    spec = pod.get("spec") or {}
    status = pod.get("status") or {}
    end = _end_of_grace(pod["metadata"]) if node_is_lost or not node_of(pod) else None
    if has_finished(pod) or (end is not None and now_seconds > end):
        return Amounts({}, None)
    generation = pod["metadata"].get("generation", 0)
    charged = {"pods": NANOS, **pod_resources(spec, status, generation, weights)}
    running = None
    if status.get("startTime"):
        running = {"pods": NANOS, **running_pod_resources(spec, status, generation, weights)}
    if running != charged and node_of(pod) and _is_large(pod):
        running = charged
    return Amounts(charged, running, end)


def _is_large(obj: Object) -> bool:
    # kube-apiserver drops managedFields from an object that doesn't fit, so they can't block a request.
    metadata = obj["metadata"] | {"managedFields": None}
    return len(codec.encode(obj | {"metadata": metadata})) > LARGE_POD_BYTES


def _end_of_grace(metadata: Object) -> float | None:
    """Returns the Unix time at which a terminating pod's grace period ends, or None if there is no such time.

    If the pod's node is lost, the pod stops counting at that time.

    The result is deletionTimestamp plus the grace period. deletionTimestamp already includes the grace
    period, so the period is counted twice. The meter does this to match Kubernetes' ResourceQuota.

    If the pod isn't stored yet, its deletionTimestamp is ignored. A client can set that field to any value
    when it creates a pod with server-side apply.
    """
    deleted = metadata.get("deletionTimestamp")
    grace = metadata.get("deletionGracePeriodSeconds")
    if not deleted or grace is None or not metadata.get("resourceVersion"):
        return None
    if int(grace) > _LONGEST_GRACE_SECONDS:
        return None
    return parse_rfc3339(deleted).timestamp() + int(grace)


def service_usage(service: Object, shoot: Object | None) -> Amounts:
    """Returns what a Service uses. Its load balancer only spends while it has an address.

    As with a pod, the status of a very large Service isn't relied on (see `LARGE_POD_BYTES`).
    """
    usage = service_counts(service)
    if "services.loadbalancers" in usage and shoot is not None and not _is_charged_with(shoot, service["metadata"]):
        usage["loadbalancer"] = NANOS
    if list_at(service, "status", "loadBalancer", "ingress") or _is_large(service):
        return Amounts(usage, usage)
    return Amounts(usage, {metric: nanos for metric, nanos in usage.items() if metric not in _LOAD_BALANCERS})


def _is_charged_with(shoot: Object, metadata: Object) -> bool:
    """Reports whether a service is a load balancer that is already charged as part of the Shoot."""
    name = metadata.get("name")
    is_own = name == _VPN_SERVICE or (name == _NGINX_SERVICE and nginx_enabled(shoot))
    return is_own and metadata.get("namespace") == SYSTEM_NAMESPACE


def node_usage(node: Object) -> Usage:
    capacity = amounts((node.get("status") or {}).get("capacity"))
    gpus = (nanos for name, nanos in capacity.items() if is_gpu(name))
    return {
        "nodes.cpu": capacity.get("cpu", ZERO),
        "nodes.memory": capacity.get("memory", ZERO),
        "nodes.gpu": sum(gpus, ZERO),
    }
