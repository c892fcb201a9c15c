"""Finds dead nodes, and replicas that the death of a single node would take down together."""

from collections import Counter
from collections.abc import Iterator
from typing import Final

from apis.garden.v1beta1.common.fields import some_names
from apis.kubernetes.nodes import is_node_lost, is_node_ready, may_run_on
from apis.kubernetes.pods import has_finished, is_pod_ready, node_of
from apis.meta.unstructured import at, list_at
from apis.meta.values import Object
from quotaapi.cli.doctor.findings import Finding, error, skipped, warning
from quotaapi.cli.doctor.state import ETCD, METER, SERVERS, ClusterState

_OUT_OF_SERVICE: Final = "node.kubernetes.io/out-of-service"


def check_nodes(state: ClusterState) -> Iterator[Finding]:
    """Yields an error for each unready node that has some of quotaapi's pods, and one warning for other dead nodes."""
    unfinished = [pod for pod in (*state.pods, *state.terminating_pods) if not has_finished(pod)]
    others = []
    for name, node in state.nodes.items():
        if is_node_ready(node) or any(taint["key"] == _OUT_OF_SERVICE for taint in list_at(node, "spec", "taints")):
            continue
        if pods := sorted(pod["metadata"]["name"] for pod in unfinished if node_of(pod) == name):
            yield _unready_node(node, pods)
        elif is_node_lost(node):
            others.append(name)
    if others:
        problem = f"These nodes have stopped responding, and their pods may still use quota: {some_names(others)}."
        yield warning("OtherNodesLost", problem, f"If they are shut down, give them the taint {_OUT_OF_SERVICE}.")


def _unready_node(node: Object, pods: list[str]) -> Finding:
    name = node["metadata"]["name"]
    affected = f"These pods are on it: {', '.join(pods)}."
    if not is_node_lost(node):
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
        if sum(map(is_pod_ready, pods)) < max(wanted, len(pods)):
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
        state.advice(
            helm='Set the Helm value separateNodes=true. See docs/tasks/chart.md, "High availability".',
            manual="Spread them across nodes with a podAntiAffinity.",
        ),
    )


def _accepts(node: Object, pod: Object) -> bool:
    """Reports whether a pod's replacement could be scheduled on a node."""
    if not is_node_ready(node) or at(node, "spec", "unschedulable"):
        return False
    try:
        return may_run_on(pod["spec"] | {"nodeName": ""}, node)
    except ValueError:
        return True  # An affinity that can't be evaluated must not hide the warning.
