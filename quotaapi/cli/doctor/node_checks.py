"""Finds dead nodes, and replicas that the death of a single node would take down together."""

from collections import Counter
from collections.abc import Iterator
from typing import Final

from apis.garden.v1beta1.common.fields import some_names
from apis.meta.unstructured import at, dict_at, list_at
from apis.meta.values import Object
from quotaapi.cli.doctor.findings import Finding, error, skipped, warning
from quotaapi.cli.doctor.pods import is_ready, node_of, readiness
from quotaapi.cli.doctor.state import ETCD, METER, SERVERS, ClusterState

_OUT_OF_SERVICE: Final = "node.kubernetes.io/out-of-service"


def check_nodes(state: ClusterState) -> Iterator[Finding]:
    """Yields an error for each unready node that has some of quotaapi's pods, and one warning for other dead nodes."""
    unfinished = [
        pod
        for pod in (*state.pods, *state.terminating_pods)
        if at(pod, "status", "phase") not in ("Succeeded", "Failed")
    ]
    others = []
    for name, node in state.nodes.items():
        if is_ready(node) or any(taint["key"] == _OUT_OF_SERVICE for taint in list_at(node, "spec", "taints")):
            continue
        if pods := sorted(pod["metadata"]["name"] for pod in unfinished if node_of(pod) == name):
            yield _unready_node(node, pods)
        elif readiness(node) == "Unknown":
            others.append(name)
    if others:
        problem = f"These nodes have stopped responding, and their pods may still use quota: {some_names(others)}."
        yield warning("OtherNodesLost", problem, f"If they are shut down, give them the taint {_OUT_OF_SERVICE}.")


def _unready_node(node: Object, pods: list[str]) -> Finding:
    name = node["metadata"]["name"]
    affected = f"These pods are on it: {', '.join(pods)}."
    if readiness(node) != "Unknown":
        remedy = "Find out why, and then repair or drain it:"
        return error(
            "NodeNotReady", f"The node {name} isn't ready. {affected}", remedy, f"kubectl describe node {name}"
        )
    return error(
        "NodeLost",
        f"The node {name} has stopped responding. {affected}",
        "If you can't bring it back, make sure that it is shut down. Then add this taint, so that its pods and "
        "volumes can move. Remove the taint when the node is repaired.",
        f"kubectl taint node {name} {_OUT_OF_SERVICE}=nodeshutdown:NoExecute",
    )


def check_spreading(state: ClusterState) -> Iterator[Finding]:
    """Yields a finding for each component that wouldn't survive the loss of one node.

    If the cluster has too few nodes to do better, the check is skipped.
    """
    for component in (ETCD, SERVERS, METER):
        pods = state.pods_of(component)
        wanted = at(state.workloads, component, "spec", "replicas") or 0
        if sum(map(is_ready, pods)) < max(wanted, len(pods)):
            yield skipped(f"Some pods of {component} aren't ready.")
        elif len(pods) > 1:
            yield from _crowding(state, component, pods)


def _crowding(state: ClusterState, component: str, pods: list[Object]) -> Iterator[Finding]:
    needed_pods = len(pods) // 2 + 1 if component == ETCD else 1
    needed_nodes = 3 if component == ETCD else 2
    ((busiest, count),) = Counter(map(node_of, pods)).most_common(1)
    if count == 1 or len(pods) - count >= needed_pods:
        return
    if sum(_accepts(node, pods[0]) for node in state.nodes.values()) < needed_nodes:
        yield skipped(f"There are too few nodes to spread the pods of {component}.")
        return
    crowded = sorted(pod["metadata"]["name"] for pod in pods if node_of(pod) == busiest)
    yield warning(
        "SharedNode",
        f"The pods {some_names(crowded)} share the node {busiest}. If it fails, quotaapi is down.",
        'Set the Helm value separateNodes=true. See docs/tasks/chart.md, "Spread the pods across nodes".',
    )


def _accepts(node: Object, pod: Object) -> bool:
    """Reports whether a pod could run on a node, judging by its node selector and its tolerations."""
    if not is_ready(node) or at(node, "spec", "unschedulable"):
        return False
    if not dict_at(pod, "spec", "nodeSelector").items() <= dict_at(node, "metadata", "labels").items():
        return False
    taints = [taint for taint in list_at(node, "spec", "taints") if taint["effect"] != "PreferNoSchedule"]
    tolerations = list_at(pod, "spec", "tolerations")
    return all(any(_tolerates(toleration, taint) for toleration in tolerations) for taint in taints)


def _tolerates(toleration: Object, taint: Object) -> bool:
    has_value = toleration.get("operator") == "Exists" or toleration.get("value") == taint.get("value")
    return has_value and all(toleration.get(field) in (None, taint[field]) for field in ("key", "effect"))
