"""Which nodes are healthy, and which pods may run on them."""

import pytest

from apis.kubernetes.nodes import is_node_lost, is_node_ready, may_run_on, with_daemon_tolerations
from apis.meta.values import Object

TAINT = {"key": "gpu", "value": "yes", "effect": "NoSchedule"}
NO_NETWORK = {"key": "node.kubernetes.io/network-unavailable", "effect": "NoSchedule"}


def requiring(**term: object) -> Object:
    required = {"nodeSelectorTerms": [{field: [rule] for field, rule in term.items()}]}
    return {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}}


@pytest.mark.parametrize(
    ("spec", "taints", "expected"),
    [
        ({"nodeSelector": {"pool": "a"}}, [{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}], True),
        ({"nodeSelector": {"pool": "b"}}, [], False),
        ({}, [TAINT], False),
        ({"tolerations": [{"operator": "Exists"}]}, [TAINT], True),
        ({"tolerations": [TAINT | {"value": "no"}]}, [TAINT], False),
        (requiring(matchExpressions={"key": "pool", "operator": "NotIn", "values": ["a"]}), [], False),
        (requiring(matchFields={"key": "metadata.name", "operator": "In", "values": ["one"]}), [], True),
        (requiring(matchFields={"key": "metadata.name", "operator": "NotIn", "values": ["one"]}), [], False),
        (requiring(matchExpressions={"key": "pool", "operator": "Exists"}), [], True),
        (requiring(), [], False),
        ({"nodeName": "one"}, [], True),
        ({"nodeName": "two"}, [], False),
        ({}, [TAINT | {"effect": "PreferNoSchedule"}], True),
        ({"tolerations": [TAINT | {"effect": ""}]}, [TAINT], True),
        ({"tolerations": [TAINT | {"effect": "NoExecute"}]}, [TAINT], False),
        ({"tolerations": [NO_NETWORK | {"value": ""}]}, [NO_NETWORK], True),
        ({}, [NO_NETWORK], False),
        ({"hostNetwork": True}, [NO_NETWORK], True),
        ({}, [TAINT | {"key": "node.kubernetes.io/disk-pressure"}], True),
        ({}, [{"key": "node.kubernetes.io/disk-pressure", "effect": "NoExecute"}], False),
    ],
)
def test_a_daemon_set_only_runs_on_suitable_nodes(spec: Object, taints: list[Object], expected: bool) -> None:
    node = {"metadata": {"name": "one", "labels": {"pool": "a"}}, "spec": {"taints": taints}}

    assert may_run_on(with_daemon_tolerations(spec), node) is expected


@pytest.mark.parametrize(
    ("status", "is_ready", "is_lost"), [("True", True, False), ("False", False, False), ("Unknown", False, True)]
)
def test_only_a_silent_node_is_lost(status: str, is_ready: bool, is_lost: bool) -> None:
    conditions = [{"type": "DiskPressure", "status": "True"}, {"type": "Ready", "status": status}]
    node = {"status": {"conditions": conditions}}

    assert (is_node_ready(node), is_node_lost(node)) == (is_ready, is_lost)
