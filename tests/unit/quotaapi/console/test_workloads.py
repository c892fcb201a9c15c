"""The number of pods that a workload needs at a time."""

import pytest

from apis.meta.values import Object
from quotaapi.console.plugin.why.workloads import templates_of

TEMPLATE = {"template": {"spec": {"containers": [{"name": "main"}]}}}


@pytest.mark.parametrize(
    ("workload", "counts"),
    [
        ({"kind": "Deployment", "spec": {"replicas": 0, **TEMPLATE}}, [0]),
        ({"kind": "Rollout", "spec": {"replicas": 3, **TEMPLATE}}, [3]),
        ({"kind": "Job", "spec": {"parallelism": 5, "completions": 2, **TEMPLATE}}, [2]),
        (
            {"kind": "CronJob", "spec": {"jobTemplate": {"spec": {"completions": 9, **TEMPLATE}}}},
            [1],
        ),
        ({"kind": "DaemonSet", "spec": TEMPLATE, "status": {"desiredNumberScheduled": 4}}, [4]),
        ({"kind": "MachineDeployment", "spec": {"replicas": 3, "template": {"spec": {}}}}, []),
    ],
)
def test_each_kind_of_workload_has_its_number_of_pods(workload: Object, counts: list[int]) -> None:
    templates = templates_of(workload | {"metadata": {"name": "web"}})

    assert [each.count for each in templates.values()] == counts
