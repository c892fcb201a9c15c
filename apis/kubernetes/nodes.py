"""Reads a node's health, and decides which pods may run on it, as Kubernetes 1.34 does."""

from typing import Final

from apis.meta.types.selectors import LabelSelector
from apis.meta.unstructured import at, dict_at, find_condition, is_condition_true, list_at, text_at
from apis.meta.values import Object

PLACEMENT_FIELDS: Final = ("nodeName", "nodeSelector", "affinity", "tolerations", "hostNetwork")
"""The fields of a pod's spec that decide on which nodes a DaemonSet creates it."""

_DAEMON_TOLERATIONS: Final = {
    "node.kubernetes.io/not-ready": "NoExecute",
    "node.kubernetes.io/unreachable": "NoExecute",
    "node.kubernetes.io/disk-pressure": "NoSchedule",
    "node.kubernetes.io/memory-pressure": "NoSchedule",
    "node.kubernetes.io/pid-pressure": "NoSchedule",
    "node.kubernetes.io/unschedulable": "NoSchedule",
}
_HOST_NETWORK_TOLERATIONS: Final = {"node.kubernetes.io/network-unavailable": "NoSchedule"}


def is_node_ready(node: Object) -> bool:
    return is_condition_true(node, "Ready")


def is_node_lost(node: Object) -> bool:
    """Reports whether a node's kubelet has stopped reporting. A node that reports a problem is only unready."""
    return text_at(find_condition(node.get("status"), "Ready"), "status") == "Unknown"


def may_run_on(spec: Object, node: Object) -> bool:
    """Reports whether a pod's node name, node selector, node affinity and tolerations allow it to run on a node.

    The node's free resources and other pods aren't considered.
    Raises ValueError if the affinity is invalid, or uses the operator Gt or Lt.
    """
    required = at(spec, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
    taints = (taint for taint in list_at(node, "spec", "taints") if taint["effect"] != "PreferNoSchedule")
    return (
        text_at(spec, "nodeName") in ("", node["metadata"]["name"])
        and dict_at(spec, "nodeSelector").items() <= dict_at(node, "metadata", "labels").items()
        and all(_tolerates(spec, taint) for taint in taints)
        and (not required or any(_matches(term, node) for term in list_at(required, "nodeSelectorTerms")))
    )


def with_daemon_tolerations(spec: Object) -> Object:
    """Returns a pod's spec with the tolerations that the DaemonSet controller adds."""
    effects = _DAEMON_TOLERATIONS | (_HOST_NETWORK_TOLERATIONS if spec.get("hostNetwork") else {})
    added = ({"key": key, "operator": "Exists", "effect": effect} for key, effect in effects.items())
    return spec | {"tolerations": [*list_at(spec, "tolerations"), *added]}


def _tolerates(spec: Object, taint: Object) -> bool:
    return any(
        all(text_at(toleration, field) in ("", taint[field]) for field in ("key", "effect"))
        and (toleration.get("operator") == "Exists" or text_at(toleration, "value") == text_at(taint, "value"))
        for toleration in list_at(spec, "tolerations")
    )


def _matches(term: Object, node: Object) -> bool:
    """Reports whether a node matches a term of a node affinity. Unlike a label selector, an empty term matches none."""
    selector = LabelSelector.of_object(term)
    name_rules = list_at(term, "matchFields")
    if selector.empty and not name_rules:
        return False
    has_name = all((node["metadata"]["name"] in rule["values"]) == (rule["operator"] == "In") for rule in name_rules)
    return has_name and selector.matches(dict_at(node, "metadata", "labels"))
