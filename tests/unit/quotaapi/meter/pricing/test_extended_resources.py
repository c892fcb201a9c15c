"""The GPUs in a ResourceClaim count and cost like those of a pod, unless a pod is already charged for them."""

import pytest

from admission.plugins.metering.meter_expressions import free_gpus
from apis.garden.v1beta1.common.metric_names import DEVICES_OF_CLASS
from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from apis.meta.values import Object
from quotaapi.meter.pricing.price import Price
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.objects.builders import a_meter, a_pod, a_shoot
from tests.helpers.objects.prices import lookup_in, nanos

GPU = "requests.nvidia.com/gpu"
CLASS = "gpu.nvidia.com"
GPU_PRICE = {"metric": GPU, "perHour": "2.50"}
CLASS_PRICE = {"metric": CLASS + DEVICES_OF_CLASS, "perHour": "3"}


def pricer(*own_prices: Object, **pods: object) -> Pricer:
    return Pricer(a_meter(RESOURCE_CLAIMS, prices=list(own_prices)), pods=pods)


PRICED = pricer(prices=[GPU_PRICE])


def claim(*users: str, device_class: str = CLASS) -> Object:
    """Returns a ResourceClaim for 4 devices. It is allocated on the node `dra` if it has users."""
    request = {"name": "gpus", "exactly": {"deviceClassName": device_class, "count": 4}}
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["dra"]}]}
    allocation = {"devices": {"results": [{"request": "gpus"}] * 4}, "nodeSelector": {"nodeSelectorTerms": [term]}}
    status = {"allocation": allocation, "reservedFor": [{"name": user, "uid": user} for user in users]}
    return {
        "metadata": {"name": "claim", "namespace": "dev", "ownerReferences": [{"name": "train", "uid": "train"}]},
        "spec": {"devices": {"requests": [request]}},
        "status": status if users else {},
    }


def pod(*, resource="nvidia.com/gpu", count="4", uid="train", node="dra", names="claim", phase="Running") -> Object:
    found = a_pod("train", "dev", {resource: count})
    found["metadata"]["uid"] = uid
    found["spec"]["nodeName"] = node
    return found | {"status": {"phase": phase, "extendedResourceClaimStatus": {"resourceClaimName": names}}}


def price(meter: Pricer, obj: Object, user: Object, served: str = "nvidia.com/gpu") -> Price:
    device_class = {"spec": {"extendedResourceName": served}}
    return meter.price(obj, 0, lambda key: lookup_in(user)(key) if key.namespace else device_class)


@pytest.mark.parametrize(
    ("obj", "user", "gpus"),
    [
        pytest.param(claim("train"), pod(), 0, id="covered"),
        pytest.param(claim("train", "other"), pod(), 0, id="shared"),
        pytest.param(claim("train"), pod(count="1"), 3, id="more than the pod is charged for"),
        pytest.param(claim("train", "other"), pod(phase="Succeeded"), 4, id="finished"),
        pytest.param(claim("train"), pod(uid="new"), 4, id="recreated pod"),
        pytest.param(claim("other"), pod(), 4, id="recreated claim"),
        pytest.param(claim("train"), pod(names="another"), 4, id="forged owner"),
        pytest.param(claim("train"), pod(node="plugin"), 4, id="another node"),
        pytest.param(claim("train"), pod(resource="nvidia.com/gpu.shared"), 4, id="another resource"),
    ],
)
def test_only_the_gpus_that_a_pod_is_charged_for_are_left_out(obj: Object, user: Object, gpus: int) -> None:
    found = price(PRICED, obj, user)

    assert found.usage == found.running
    assert (found.usage.get(GPU, 0), found.usage.get("cost", 0)) == (gpus * 10**9, gpus * 25 * 10**8)
    assert found.usage[CLASS + DEVICES_OF_CLASS] == 4 * 10**9


def test_an_owner_alone_proves_nothing() -> None:
    found = price(PRICED, claim(), pod(node="", names=""))

    assert found.usage[GPU] == 4 * 10**9
    assert found.if_covered is not None
    assert GPU not in found.if_covered.usage
    assert price(PRICED, claim("train", "other"), pod(node="")).if_covered is None
    assert price(PRICED, claim(), pod(node="plugin", names="")).if_covered is None


@pytest.mark.parametrize(
    ("of_pods", "user", "cost"), [([GPU_PRICE], "other", 12), ([GPU_PRICE], "train", 0), ([], "train", 12)]
)
def test_the_price_of_a_class_applies_unless_the_pod_pays(of_pods: list[Object], user: str, cost: int) -> None:
    found = price(pricer(CLASS_PRICE, prices=of_pods), claim(user), pod())

    assert found.running.get("cost", 0) == cost * 10**9
    assert bool(list(free_gpus({"prices": [CLASS_PRICE]}, {"prices": of_pods}))) == (not of_pods)


def test_a_slice_that_a_class_serves_only_counts_in_its_pod() -> None:
    mig = "nvidia.com/mig-1g.10gb"

    found = price(PRICED, claim("train", device_class="mig.nvidia.com"), pod(resource=mig), served=mig)

    assert found.spends(()) == nanos({f"count/{RESOURCE_CLAIMS}": 1})


@pytest.mark.parametrize(
    ("device_class", "counted"),
    [
        ("gpu.amd.com", {"requests.amd.com/gpu": 4}),
        ("tpu.google.com", {"requests.google.com/tpu": 4}),
        ("mig.nvidia.com", {GPU: 4}),
        ("half.example.com", {GPU: 2}),
        ("nic.example.com", {}),
    ],
)
def test_a_device_counts_toward_its_vendor(device_class: str, counted: dict[str, int]) -> None:
    meter = pricer(gpuWeights={"deviceclass.resource.kubernetes.io/half.example.com": "0.5"})

    found = meter.price(claim(device_class=device_class), 0, lookup_in()).charged(())

    assert {metric: found[metric] for metric in found if metric.startswith("requests.")} == nanos(counted)


def test_gpus_inside_a_shoot_are_paid_with_its_machines() -> None:
    meter = Pricer(a_meter(RESOURCE_CLAIMS), a_shoot(), pods={"prices": [GPU_PRICE]})

    assert "cost" not in price(meter, claim("other"), pod()).usage


def test_an_owner_that_cannot_be_a_pod_is_not_looked_up() -> None:
    forged = claim()
    forged["metadata"]["ownerReferences"][0]["name"] = "x" * 2**20

    found = price(PRICED, forged, pod())

    assert [key.resource.resource for key in found.read] == ["deviceclasses"]
    assert found.usage == price(PRICED, claim(), pod()).usage


def test_invented_classes_cost_only_one_lookup() -> None:
    forged = claim()
    forged["spec"]["devices"]["requests"] = [
        {"name": f"r{number}", "exactly": {"deviceClassName": f"c{number}"}} for number in range(32)
    ]

    assert len(PRICED.price(forged, 0, lambda _key: None).read) == 1
