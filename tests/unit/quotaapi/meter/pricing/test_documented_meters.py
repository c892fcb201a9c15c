"""The examples of docs/writing-meters.md."""

import re

import pytest
import yaml

from admission.meter_pricing.expression import Unpriceable
from apis.meta.values import Object
from tests.builders import a_meter
from tests.documented import example
from tests.harness.server import ROOT
from tests.prices import cost_of, nanos

PAGE = "docs/writing-meters.md"
POD = {
    "containers": [{"resources": {"requests": {"cpu": "500m"}, "limits": {"nvidia.com/gpu": 1}}}]
}
DISK = {"type": "persistent-claim", "size": "100Gi"}
CLAIM = {"spec": {"resources": {"requests": {"storage": "5Gi"}}}}
REFERENCED = (
    {"kind": "Plan", "metadata": {"name": "s"}, "spec": {"memory": "1Gi"}},
    {"kind": "ClusterDiskType", "metadata": {"name": "d"}, "spec": {"size": "9Gi"}},
)


def documented(name: str) -> Object:
    """Returns the Meter of an example, which may show only one charge."""
    first: Object = next(yaml.safe_load_all(example(PAGE, name)))
    return first if "kind" in first else a_meter("widgets.example.com", charges=[first])


@pytest.mark.parametrize(
    ("name", "spec", "amounts"),
    [
        (
            "first",
            {"numberOfInstances": 3, "volume": {"size": "10Gi"}},
            {"acid.zalan.do/instances": 3, "acid.zalan.do/storage": "30Gi", "acid.zalan.do/cpu": 0.3},
        ),
        (
            "lists",
            {"replicas": 3, "storage": {"type": "jbod", "volumes": [DISK, DISK, {"type": "ephemeral"}]}},
            {"strimzi.io/nodes": 3, "strimzi.io/storage": "600Gi"},
        ),
        (
            "lists",
            {"replicas": 2, "storage": DISK, "resources": {"requests": {"memory": "2Gi"}}},
            {"strimzi.io/nodes": 2, "strimzi.io/storage": "200Gi", "strimzi.io/memory": "4Gi"},
        ),
        (
            "nested",
            {"nodeSets": [{"count": 1}, {"count": 3, "volumeClaimTemplates": [CLAIM, CLAIM]}]},
            {"elastic.co/storage": "31Gi"},
        ),
        (
            "tables",
            {"forProvider": {"instanceClass": "db.t3.micro", "allocatedStorage": 20, "multiAz": True}},
            {"example.com/database-cpu": 4, "example.com/database-storage": "40Gi", "cost": 0.0424},
        ),
        (
            "templates",
            {
                "headGroupSpec": {"template": {"spec": POD}},
                "workerGroupSpecs": [{"maxReplicas": 4, "template": {"spec": POD}}],
            },
            {"ray.io/cpu": 2.5, "ray.io/gpu": 5},
        ),
        (
            "deployments",
            {"replicas": 4, "template": {"spec": POD}},
            {"requests.cpu": 2, "requests.nvidia.com/gpu": 4},
        ),
        ("references", {"planName": "s"}, {"example.com/memory": "1Gi"}),
        (
            "references",
            {"planName": "s", "diskRef": {"kind": "ClusterDiskType", "name": "d"}},
            {"example.com/memory": "1Gi", "example.com/disk": "9Gi"},
        ),
        ("cost", POD, {"cost": 0.02}),
    ],
)  # fmt: skip
def test_the_examples_price_their_objects(name, spec, amounts) -> None:
    obj = {"metadata": {"namespace": "dev"}, "spec": spec}

    assert cost_of(documented(name), obj, *REFERENCED) == nanos(amounts)


@pytest.mark.parametrize(("phase", "cost"), [("Running", 2.52), ("Succeeded", 0)])
def test_the_guide_to_budgets_prices_pods_until_they_finish(phase: str, cost: float) -> None:
    spec = next(yaml.safe_load_all(example("docs/budgets.md", "pods")))["spec"]
    meter = a_meter("widgets.example.com", variables=spec["variables"], charges=spec["charges"])

    charged = cost_of(meter, {"spec": POD, "status": {"phase": phase}})

    assert charged.get("cost", 0) == nanos({"cost": cost}).get("cost", 0)


def test_the_refusal_is_as_documented() -> None:
    with pytest.raises(Unpriceable) as caught:
        cost_of(documented("first"), {"spec": {}})

    assert f"{caught.value}\n" == example(PAGE, "refusal")


def test_the_expressions_in_the_tables_can_be_evaluated() -> None:
    cells = re.findall(r"\| `([^`]*object\.spec[^`]*)`", (ROOT / PAGE).read_text())
    spec = {"replicas": 2, "cpu": "1", "storageGB": 5, "storage": {}, "template": {"spec": POD}}

    assert cells
    for cell in cells:
        meter = a_meter("widgets.example.com", charges=[{"metrics": f"{{'cpu': size([{cell}])}}"}])
        assert cost_of(meter, {"spec": spec}) == nanos({"cpu": 1})
