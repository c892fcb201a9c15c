"""Which metrics a Meter can charge."""

import pytest

from admission.meter_pricing.charged_metrics import charged_metrics
from tests.helpers.objects.builders import a_meter

GOLD = "gold.storageclass.storage.k8s.io/requests.storage"
OF_PODS = {"requests.cpu", "limits.memory", "requests.nvidia.com/gpu"}
METRICS = OF_PODS | {
    "pods", "count/pods", "limits.nvidia.com/gpu", "requests.storage", GOLD, "services.nodeports",
    "nodes.cpu", "cpu", "cost", "count/jobs.batch", "services.example.com/seats",
}  # fmt: skip


@pytest.mark.parametrize(
    ("name", "expression", "expected"),
    [
        ("pods", "", OF_PODS | {"pods", "count/pods"}),
        ("persistentvolumeclaims", "", {"requests.storage", GOLD}),
        ("services", "", {"services.nodeports"}),
        ("nodes", "", {"nodes.cpu"}),
        ("jobs.batch", "{'cpus': 1, 'cost': 2}", {"count/jobs.batch", "cpu", "cost"}),
        ("jobs.batch", "object.?amounts.orValue(dyn({string('cost'): 2}))", {"count/jobs.batch", "cost"}),
        ("jobs.batch", "podResources(object.spec.template.spec)", OF_PODS | {"count/jobs.batch"}),
        ("jobs.batch", "{'cpu': podResources(object)[?'requests.cpu']}", {"count/jobs.batch", "cpu"}),
    ],
)
def test_a_meter_charges_its_built_in_metrics_and_those_of_its_expressions(
    name: str, expression: str, expected: set[str]
) -> None:
    charged = charged_metrics(a_meter(name, charges=[{"metrics": expression}] * bool(expression)))

    assert {metric for metric in METRICS if metric in charged} == expected
