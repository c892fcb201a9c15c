"""Reads a pod's phase, scheduling gates, node and containers."""

from typing import Final

from apis.meta.unstructured import is_condition_true, list_at, text_at
from apis.meta.values import Object, ReadOnlyObject

_FINAL_PHASES: Final = ("Succeeded", "Failed")

UNFINISHED_PODS: Final = ",".join(f"status.phase!={phase}" for phase in _FINAL_PHASES)
"""The field selector for pods that haven't finished."""

CONTAINER_FIELDS: Final = ("initContainers", "containers")
"""The lists of containers in a pod's spec. Ephemeral containers are left out, because they can't have resources."""


def has_finished(pod: Object) -> bool:
    return text_at(pod, "status", "phase") in _FINAL_PHASES


def is_pod_ready(pod: Object) -> bool:
    return is_condition_true(pod, "Ready")


def is_gated(pod: Object) -> bool:
    """Reports whether a pod has a scheduling gate. A gated pod can't be scheduled, and gates can't be added later."""
    return bool(list_at(pod, "spec", "schedulingGates"))


def without_gates(spec: ReadOnlyObject) -> Object:
    """Returns a shallow copy of a pod's spec, as it will be once its scheduling gates are removed."""
    return {field: value for field, value in spec.items() if field != "schedulingGates"}


def node_of(pod: Object) -> str:
    """Returns the name of a pod's node, or an empty string if it hasn't been scheduled."""
    return text_at(pod, "spec", "nodeName")


def containers_of(spec: Object) -> list[Object]:
    """Returns the init containers and the regular containers in a pod's spec."""
    return [container for field in CONTAINER_FIELDS for container in spec.get(field) or ()]
