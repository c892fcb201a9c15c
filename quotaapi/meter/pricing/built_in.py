"""Calculates the built-in prices of pods, services and nodes, which don't need expressions in the Meter.

Pods and services follow the evaluators of core ResourceQuota in Kubernetes 1.34
(`pkg/quota/v1/evaluator/core/`).
"""

from typing import Final, NamedTuple

from admission.meter_pricing.gpu_slices import GpuWeights
from admission.meter_pricing.pod_resources import amounts, pod_resources, running_pod_resources
from admission.quota.usage import Usage
from admission.shoots.prices.demand import nginx_enabled
from apis.garden.v1beta1.metric_names import is_gpu
from apis.meta.encoding import codec
from apis.meta.types.quantity import NANOS
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object

_VPN_SERVICE: Final = "vpn-shoot"
_NGINX_SERVICE: Final = "addons-nginx-ingress-controller"
_LONGEST_GRACE_SECONDS: Final = 2**63 // NANOS
"""A longer grace period overflows in kube-apiserver, which then sets a deletionTimestamp centuries ago."""

LARGE_POD_BYTES: Final = 128 * 1024
"""The size as JSON, without managedFields, above which the meter doesn't rely on a pod's status.

A tenant can pad a pod until it only just fits into the cluster's etcd, which takes 1.5 MiB by default. The kubelet then
runs the containers, but can't store a status that says so. The margin is wide because the status repeats parts of the
spec, such as the names of images, several times. Refusing large pods wouldn't help, since most updates skip the webhook.
"""


class Amounts(NamedTuple):
    """The built-in amounts of an object.

    `charged` counts against limits. `running` is the part that is running, or None if the object isn't
    running. `changes_at` is the Unix time at which these amounts stop applying, if there is one.
    """

    charged: Usage
    running: Usage | None
    changes_at: float | None = None


def is_gated(pod: Object) -> bool:
    """Reports whether a pod has a scheduling gate. A gated pod can't be scheduled, and gates can't be added later."""
    return bool((pod.get("spec") or {}).get("schedulingGates"))


def has_finished(pod: Object) -> bool:
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")


def terminating_on(pod: Object) -> str:
    """Returns the node of a pod that is being deleted and hasn't finished, or an empty string."""
    if not pod["metadata"].get("deletionTimestamp") or has_finished(pod):
        return ""
    return text_at(pod, "spec", "nodeName")


def pod_usage(
    pod: Object, now_seconds: float, weights: GpuWeights, *, node_is_lost: bool
) -> Amounts:
    """Returns the built-in amounts of a pod. A pod counts as running once its kubelet sets
    `status.startTime`.

    A pod that is larger than `LARGE_POD_BYTES` counts as running as soon as it has a node, and spends its
    whole charge.

    The end of the grace period only matters if the pod has no node, or its node is lost.
    `quotaapi.meter.nodes` explains why.
    """
    spec = pod.get("spec") or {}
    status = pod.get("status") or {}
    end = _end_of_grace(pod["metadata"]) if node_is_lost or not spec.get("nodeName") else None
    if has_finished(pod) or (end is not None and now_seconds > end):
        return Amounts({}, None)
    generation = pod["metadata"].get("generation", 0)
    charged = {"pods": NANOS, **pod_resources(spec, status, generation, weights)}
    running = None
    if status.get("startTime"):
        running = {"pods": NANOS, **running_pod_resources(spec, status, weights)}
    if running != charged and spec.get("nodeName") and _is_large(pod):
        running = charged
    return Amounts(charged, running, end)


def _is_large(pod: Object) -> bool:
    # kube-apiserver drops managedFields from an object that doesn't fit, so they can't block a write.
    metadata = pod["metadata"] | {"managedFields": None}
    return len(codec.encode(pod | {"metadata": metadata})) > LARGE_POD_BYTES


def _end_of_grace(metadata: Object) -> float | None:
    """Returns the Unix time at which a deleted pod on a lost node stops counting.

    deletionTimestamp already includes the grace period, but Kubernetes adds it a second time, and so does the
    meter. The timestamp is ignored if the pod isn't stored yet, because a client that creates a pod with
    server-side apply can set it to any value.
    """
    deleted = metadata.get("deletionTimestamp")
    grace = metadata.get("deletionGracePeriodSeconds")
    if not deleted or grace is None or not metadata.get("resourceVersion"):
        return None
    if int(grace) > _LONGEST_GRACE_SECONDS:
        return None
    return parse_rfc3339(deleted).timestamp() + int(grace)


def service_usage(service: Object, shoot: Object | None) -> Usage:
    spec = service.get("spec") or {}
    usage = {"services": NANOS}
    ports = spec.get("ports") or ()
    if spec.get("type") == "LoadBalancer":
        if spec.get("allocateLoadBalancerNodePorts") is False:
            ports = [port for port in ports if port.get("nodePort")]
        usage["services.loadbalancers"] = NANOS
        if shoot is not None and not _is_charged_with(shoot, service["metadata"]):
            usage["loadbalancer"] = NANOS
    if spec.get("type") in ("LoadBalancer", "NodePort"):
        usage["services.nodeports"] = len(ports) * NANOS
    return usage


def _is_charged_with(shoot: Object, metadata: Object) -> bool:
    """Reports whether a service is one of the load balancers that the Shoot's own charge includes."""
    name = metadata.get("name")
    is_own = name == _VPN_SERVICE or (name == _NGINX_SERVICE and nginx_enabled(shoot))
    return is_own and metadata.get("namespace") == "kube-system"


def node_usage(node: Object) -> Usage:
    capacity = amounts((node.get("status") or {}).get("capacity"))
    gpus = (n for name, n in capacity.items() if is_gpu(name))
    return {
        "nodes.cpu": capacity.get("cpu", 0),
        "nodes.memory": capacity.get("memory", 0),
        "nodes.gpu": sum(gpus),
    }
