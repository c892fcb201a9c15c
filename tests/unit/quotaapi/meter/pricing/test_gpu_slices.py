"""MIG instances and time slices count as GPUs, and are priced once."""

import pytest
import yaml

from tests.helpers.documented import example
from tests.helpers.objects.prices import STARTED, nanos, pod_price

GPU = "requests.nvidia.com/gpu"


@pytest.mark.parametrize(
    ("requests", "gpus"),
    [
        ({"nvidia.com/mig-7g.80gb": "16"}, 16),
        ({"nvidia.com/gpu.shared": "64"}, 64),
        ({"nvidia.com/mig-3g.40gb": "1", "nvidia.com/mig-2g.20gb": "2", "nvidia.com/gpu": "1"}, 2),
        ({"nvidia.com/mig-1g.10gb.shared": "7"}, 1),
        ({"nvidia.com/mig-1c.7g.80gb": "1"}, 1),
        ({"example.com/mig-7g.80gb": "1"}, 0),
    ],
)
def test_slices_are_charged_and_spent_as_gpus(requests: dict[str, str], gpus: int) -> None:
    found = pod_price(requests, STARTED)

    assert found.charged({GPU}).get(GPU, 0) == found.spends({GPU}).get(GPU, 0) == gpus * 10**9


def test_seven_sevenths_fit_into_one_gpu() -> None:
    seventh = pod_price({"nvidia.com/mig-1g.10gb": "1"}, STARTED).usage[GPU]

    assert 10**9 - 7 < 7 * seventh <= 10**9


def test_the_meter_can_give_other_weights() -> None:
    spec = yaml.safe_load(example("docs/reference/built-in-meters.md", "gpu-weights"))
    spec["gpuWeights"] |= {"nvidia.com/mig-7g.80gb": 0, "nvidia.com/a100": 1}
    requests = {"gpu.shared": "4", "mig-1g.6gb": "8", "mig-7g.80gb": "100", "a100": "4"}

    found = pod_price({f"nvidia.com/{name}": n for name, n in requests.items()}, STARTED, **spec)

    assert found.running[GPU] == 7 * 10**9


def test_a_slice_pays_either_its_own_price_or_its_share_of_a_gpu() -> None:
    prices = [{"metric": GPU, "perHour": "700"}, {"metric": "requests.nvidia.com/mig-1g.10gb", "perHour": "1"}]
    requests = {"nvidia.com/mig-1g.10gb": "7", "nvidia.com/mig-2g.20gb": "7"}

    found = pod_price(requests, STARTED, prices=prices)

    assert nanos({GPU: 3, "cost": 7 + 1400}).items() <= found.running.items()


def test_expressions_see_slices_as_gpus() -> None:
    charges = [{"metrics": f"{{'example.com/gpus': podResources(object.spec)['{GPU}']}}"}]

    found = pod_price({"nvidia.com/mig-7g.80gb": "2"}, STARTED, charges=charges)

    assert found.usage["example.com/gpus"] == 2 * 10**9


@pytest.mark.parametrize("amount", ["9223372036854775807", "4e18", "1e999"])
@pytest.mark.parametrize("absent", ["nvidia.com/mig-7g.invented", "amd.com/gpu"])
def test_an_absurd_request_does_not_make_real_gpus_free(absent: str, amount: str) -> None:
    """A kubelet ignores the extended resources that its node lacks, so these pods do run."""
    prices = [{"metric": metric, "perHour": "3"} for metric in (GPU, "requests.amd.com/gpu")]

    found = pod_price({"nvidia.com/gpu": "8", absent: amount}, STARTED, prices=prices)

    assert found.running.get(GPU, 0) >= 8 * 10**9
    assert found.running.get("cost", 0) >= 24 * 10**9


@pytest.mark.parametrize(
    ("requests", "weights", "whole"),
    [
        ({"amd.com/spx_nps1": "5", "amd.com/cpx_nps1": "24"}, {}, {"amd.com/gpu": 8}),
        ({"amd.com/dpx_nps2": "2", "amd.com/tpx_nps1": "3", "amd.com/qpx_nps4": "4"}, {}, {"amd.com/gpu": 3}),
        ({"amd.com/cpx_nps4": "4"}, {"amd.com/cpx_nps4": "0.25"}, {"amd.com/gpu": 1}),
        ({"amd.com/cpx_nps4": "8", "nvidia.com/gpu.shared": "2"}, {}, {"amd.com/gpu": 1, "nvidia.com/gpu": 2}),
        ({"notamd.com/vgpu": "2"}, {"notamd.com/vgpu": "1"}, {"nvidia.com/gpu": 2}),
        ({"aws.amazon.com/neuroncore": "4", "aws.amazon.com/neurondevice": "1"}, {}, {"aws.amazon.com/neuron": 3}),
        ({"google.com/tpu": "4", "habana.ai/gaudi": "8"}, {}, {"google.com/tpu": 4, "habana.ai/gaudi": 8}),
    ],
)
def test_each_vendors_devices_are_counted_although_nothing_names_them(requests, weights, whole) -> None:
    found = pod_price(requests, STARTED, gpuWeights=weights)

    expected = {f"requests.{name}": amount for name, amount in whole.items()}
    assert found.charged(()) == found.spends(()) == nanos({"pods": 1, "count/pods": 1, **expected})


def test_the_price_of_a_slice_only_replaces_that_of_its_own_vendor() -> None:
    per_hour = {GPU: "1000", "requests.amd.com/gpu": "100", "requests.amd.com/cpx_nps1": "1"}
    prices = [{"metric": metric, "perHour": rate} for metric, rate in per_hour.items()]

    found = pod_price({"nvidia.com/gpu": "1", "amd.com/spx_nps1": "2", "amd.com/cpx_nps1": "8"}, STARTED, prices=prices)

    assert found.running["cost"] == 1208 * 10**9
