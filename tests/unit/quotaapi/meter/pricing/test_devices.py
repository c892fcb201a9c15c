"""A device from a ResourceClaim counts and costs the same as from a device plugin."""

from itertools import product

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from admission.meter_pricing.keys import ObjectKey
from apis.garden.v1beta1.common.metric_names import DEVICES_OF_CLASS, is_extended_resource
from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from apis.meta.values import Object
from quotaapi.meter.claims.rule import maximum
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.documented import example
from tests.helpers.objects.builders import a_meter, a_pod
from tests.helpers.objects.prices import nanos

GPU = "requests.nvidia.com/gpu"
SERVED = {
    "whole": "nvidia.com/gpu",
    "1g": "nvidia.com/mig-1g.12gb",
    "2g": "nvidia.com/mig-2g.24gb",
    "3g": "nvidia.com/mig-3g.47gb",
    "gpu.intel.com": "gpu.intel.com/xe",
    "partition": "amd.com/cpx_nps1",
    "fpga": "example.com/fpga",
}
CLASSES = st.sampled_from(sorted(SERVED))
PRICES = st.dictionaries(
    st.sampled_from([f"requests.{name}" for name in (*SERVED.values(), "amd.com/gpu")]), st.integers(0, 9)
)


def lookup(key: ObjectKey) -> Object | None:
    return {"spec": {"extendedResourceName": SERVED[key.name]}} if key.name in SERVED else None


def price_list(prices: Object) -> list[Object]:
    return [{"metric": metric, "perHour": str(price)} for metric, price in prices.items()]


def pricer(of_pods: Object, of_classes: Object | None = None, **pods: object) -> Pricer:
    own = {name + DEVICES_OF_CLASS: price for name, price in (of_classes or {}).items()}
    return Pricer(a_meter(RESOURCE_CLAIMS, prices=price_list(own)), pods={"prices": price_list(of_pods), **pods})


def claim(*requests: dict[str, int]) -> Object:
    """Returns a ResourceClaim. Each request maps its alternative classes to their counts, and has got the last one."""
    wanted = []
    results = []
    for number, counts in enumerate(requests):
        options = [{"name": name, "deviceClassName": name, "count": count} for name, count in counts.items()]
        wanted.append({"name": f"r{number}", "firstAvailable": options})
        last = list(counts)[-1]
        results += [{"request": f"r{number}/{last}"}] * counts[last]
    status = {"allocation": {"devices": {"results": results}}}
    return {"metadata": {}, "spec": {"devices": {"requests": wanted}}, "status": status}


@pytest.mark.parametrize(
    ("requests", "gpus"),
    [
        pytest.param([{"1g": 28}], 4, id="28 slices"),
        pytest.param([{"1g": 2}, {"2g": 1}, {"3g": 1}], 1, id="four slices of one card"),
        pytest.param([{"gpu.nvidia.com": 3, "mig.nvidia.com": 3}], 3, id="GPUs or else slices"),
        pytest.param([{"invented": 1, "unknown": 1, "whole": 2}], 2, id="behind classes that do not exist"),
    ],
)
def test_a_claim_counts_and_costs_its_gpus(requests: list[dict[str, int]], gpus: int) -> None:
    meter = pricer({GPU: "2.50"})

    for found in (meter.price(claim(*requests), 0, lookup), meter.least_price(claim(*requests), 0, (), lookup)):
        assert found.charged(()).items() >= nanos({GPU: gpus, "cost": 2.5 * gpus}).items()
        assert found.spends(()).items() >= nanos({GPU: gpus, "cost": 2.5 * gpus}).items()


@given(st.dictionaries(CLASSES, st.integers(1, 9), min_size=1), PRICES)
def test_a_claim_is_billed_like_a_pod_with_the_same_devices(counts: dict[str, int], prices: Object) -> None:
    pod = a_pod("train", "dev", {SERVED[name]: str(count) for name, count in counts.items()})
    pod["status"] = {"startTime": "2030-01-01T00:00:00Z"}
    of_pod = Pricer(a_meter(prices=price_list(prices))).price(pod, 0, lookup)

    found = pricer(prices).price(claim(*({name: count} for name, count in counts.items())), 0, lookup)

    assert found.parts == of_pod.parts
    for metric in ("cost", *filter(is_extended_resource, found.usage | of_pod.usage)):
        assert found.usage.get(metric) == found.running.get(metric) == of_pod.usage.get(metric)


@given(
    st.lists(st.dictionaries(CLASSES, st.integers(1, 9), min_size=1, max_size=3), min_size=1, max_size=3),
    PRICES,
    st.dictionaries(CLASSES, st.integers(0, 9), max_size=2),
)
def test_alternatives_count_as_their_worst_outcome(requests, of_pods: Object, of_classes: Object) -> None:
    meter = pricer(of_pods, of_classes)
    outcomes = product(*([{name: count} for name, count in request.items()] for request in requests))
    worst = maximum(*(meter.price(claim(*outcome), 0, lookup).running for outcome in outcomes))

    found = meter.price(claim(*requests) | {"status": {}}, 0, lookup)

    assert found.usage == pytest.approx(worst, rel=0, abs=30)  # Sevenths of a GPU are rounded to nanos.


@pytest.mark.parametrize("name", ["whole", "1g", "fpga", "gpu.intel.com"])
def test_the_price_of_a_class_replaces_all_others(name: str) -> None:
    meter = pricer({GPU: 100, f"requests.{SERVED[name]}": 10}, {name: 1})

    assert meter.price(claim({name: 7}), 0, lookup).running["cost"] == 7 * 10**9


@pytest.mark.parametrize("spec", [{}, {"extendedResourceName": "nvidia.com/gpu"}])
def test_the_weight_of_a_class_replaces_its_extended_resource(spec: Object) -> None:
    meter = pricer({}, **yaml.safe_load(example("docs/tasks/meter-recipes.md", "mig-weight")))

    assert meter.price(claim({"mig-3g.40gb": 1}), 0, lambda _key: {"spec": spec}).usage[GPU] == 3 * 10**9 // 7


def test_a_known_class_is_still_a_gpu_if_it_serves_an_unknown_resource() -> None:
    renamed = {"spec": {"extendedResourceName": "example.com/card"}}

    found = pricer({GPU: 2}).price(claim({"gpu.nvidia.com": 1}), 0, lambda _key: renamed)

    assert found.running.items() >= nanos({GPU: 1, "cost": 2}).items()


@pytest.mark.parametrize(
    ("name", "limited", "uncontrolled"),
    [
        ("1g", [], {GPU}),
        ("1g", [GPU], set()),
        ("1g", ["requests.nvidia.com/mig-1g.12gb"], set()),
        ("1g", ["1g" + DEVICES_OF_CLASS], set()),
        ("fpga", [GPU], {"requests.example.com/fpga"}),
        ("nic", [GPU], {"nic" + DEVICES_OF_CLASS}),
    ],
)
def test_a_device_is_uncontrolled_unless_one_of_its_metrics_is_limited(name, limited, uncontrolled) -> None:
    meter = pricer({})

    assert meter.uncontrolled(meter.price(claim({name: 1}), 0, lookup), limited) == uncontrolled
