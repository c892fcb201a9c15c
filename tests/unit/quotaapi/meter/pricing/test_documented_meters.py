"""The examples and recipes in the documentation of Meters."""

import re

import pytest
import yaml

from admission.meter_pricing.expression import Unpriceable
from admission.meter_pricing.pod_resources import with_default_requests
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from tests.helpers.documented import example
from tests.helpers.objects.builders import a_meter
from tests.helpers.objects.prices import cost_of, nanos
from tests.helpers.server.process import ROOT

PAGE = "docs/tasks/writing-meters.md"
RECIPES = "docs/tasks/meter-recipes.md"
POD: Object = {"containers": [{"resources": {"requests": {"cpu": "500m"}, "limits": {"nvidia.com/gpu": 1}}}]}
T4 = {"nvidia.com/gpu.product": "Tesla-T4"}
SHARED_CARDS = {"resources": {"limits": {"nvidia.com/gpu": "2", "nvidia.com/gpumem": "3k"}}}
DISK = {"type": "persistent-claim", "size": "100Gi"}
CLAIM: Object = {"spec": {"resources": {"requests": {"storage": "5Gi"}}}}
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
        ("deployments", {"replicas": 4, "template": {"spec": POD}}, {"requests.cpu": 2, "requests.nvidia.com/gpu": 4}),
        ("references", {"planName": "s"}, {"example.com/memory": "1Gi"}),
        (
            "references",
            {"planName": "s", "diskRef": {"kind": "ClusterDiskType", "name": "d"}},
            {"example.com/memory": "1Gi", "example.com/disk": "9Gi"},
        ),
    ],
)
def test_the_examples_price_their_objects(name, spec, amounts) -> None:
    obj = {"metadata": {"namespace": "dev"}, "spec": spec}

    assert cost_of(documented(name), obj, *REFERENCED) == nanos(amounts)


@pytest.mark.parametrize(("selector", "cost"), [({}, 2.52), (T4, 0.37)])
def test_the_guide_to_budgets_prices_pods(selector: Object, cost: float) -> None:
    meter = next(yaml.safe_load_all(example("docs/tasks/budgets.md", "pods")))
    pod = {"metadata": {}, "spec": with_default_requests(POD) | {"nodeSelector": selector}}

    assert cost_of(meter, pod)["cost"] == nanos({"cost": cost})["cost"]


def by_recipe(name: str, obj: Object) -> dict[str, Nanos]:
    """Returns what a recipe charges, without anything built in."""
    parts = (example(RECIPES, recipe) for recipe in ("gpus", name))
    meter = a_meter("widgets.example.com", **yaml.safe_load("".join(parts)))
    return cost_of(meter, obj)


@pytest.mark.parametrize(
    ("name", "spec", "amounts"),
    [
        ("gpu-type", POD | {"nodeSelector": T4}, {"example.com/gpu.Tesla-T4": 1}),
        ("priority", POD | {"priorityClassName": "high"}, {"example.com/gpu.priority-high": 1}),
        ("priority", POD, {"example.com/gpu.priority-none": 1}),
        ("gpu-memory", {"containers": [SHARED_CARDS, {}]}, {"gpu.example.com/memory": "6000Mi"}),
    ],
)
def test_the_recipes_charge_only_pods_with_gpus(name, spec, amounts) -> None:
    assert by_recipe(name, {"spec": spec}) == nanos(amounts)
    assert by_recipe(name, {"spec": {"containers": [{}]}}) == {}


@pytest.mark.parametrize(("name", "why"), [("gpu-type", "^choose"), ("gpu-memory", ": set the")])
def test_a_recipe_refuses_a_pod_that_would_escape_it(name: str, why: str) -> None:
    with pytest.raises(Unpriceable, match=why):
        by_recipe(name, {"spec": POD})


@pytest.mark.parametrize(
    ("wanted", "current", "charged"), [(None, None, []), ("", "a", ["a"]), ("a", "a", ["a"]), ("b", "a", ["a", "b"])]
)
def test_the_recipe_charges_a_volume_once_in_each_of_its_classes(wanted, current, charged) -> None:
    claim = CLAIM
    if current:
        spec = CLAIM["spec"] | {"volumeAttributesClassName": wanted}
        claim = {"spec": spec, "status": {"currentVolumeAttributesClassName": current}}

    expected = {f"{name}.example.com/storage": "5Gi" for name in charged}
    assert by_recipe("attributes", claim) == nanos(expected)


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


@pytest.mark.parametrize(
    ("annotations", "gpus"),
    [
        ({"gpu-fraction": "0.25"}, 0.25),
        ({"gpu-fraction": "0.5", "gpu-fraction-num-devices": "3"}, 1.5),
        ({"gpu-fraction": "0.01", "gpu-memory": "70000"}, 1),
    ],
)
def test_the_recipe_for_kai_counts_the_fractions_of_pods(annotations: Object, gpus: float) -> None:
    pod = {"metadata": {"annotations": annotations}, "spec": {}}

    assert by_recipe("kai", pod) == nanos({"requests.nvidia.com/gpu": gpus})
    assert by_recipe("kai", pod | {"metadata": {}}) == {}


@pytest.mark.parametrize("fraction", ["-1", "0x1p-1", "NaN", "1e30"])
def test_the_recipe_for_kai_refuses_a_fraction_that_it_cannot_count(fraction: str) -> None:
    with pytest.raises(Unpriceable):
        by_recipe("kai", {"metadata": {"annotations": {"gpu-fraction": fraction}}, "spec": {}})
