"""A cluster's capacity is either comparable with its usage, or unknown."""

import pytest

from admission.quota.model.usage import decode
from quotaapi.console.readers.capacity import capacities_of
from tests.helpers.objects.builders import a_meter, a_metered_cluster, an_entry

GPU = "requests.nvidia.com/gpu"
NODES = {"nvidia.com/gpu": "8", "cpu": "64", "memory": "256Gi", "pods": "110"}
RUNNING = {GPU: "6", "requests.cpu": "16", "limits.cpu": "99", "requests.memory": "64Gi"}


def texts(nodes=NODES, running=RUNNING, reason="Charged", **meter: object) -> list[str]:
    cluster = a_metered_cluster("east", an_entry(reason))
    cluster["status"]["allocatable"] = nodes
    return [capacity.text for capacity in capacities_of(cluster, a_meter("pods", **meter), decode(running))]


def test_requests_are_compared_with_the_nodes() -> None:
    assert texts() == ["6 of 8", "16 of 64", "64 of 256 GiB"]


def test_slices_count_as_they_do_for_pods() -> None:
    nodes = NODES | {"nvidia.com/mig-1g.10gb": "14", "nvidia.com/gpu.shared": "4", "amd.com/gpu": "1"}

    assert texts(nodes, gpuWeights={"nvidia.com/gpu.shared": "0.25"})[0] == "6 of 12"


@pytest.mark.parametrize("reason", ["NoHeartbeat", "Charging"])
def test_a_cluster_that_is_silent_or_still_counting_has_no_capacity(reason: str) -> None:
    assert texts(reason=reason) == ["6", "16", "64 GiB"]


def test_nodes_that_cannot_hold_what_is_running_are_out_of_date() -> None:
    assert texts(NODES | {"cpu": "8"})[:2] == ["6 of 8", "16"]


def test_claimed_devices_hide_the_number_of_gpus_unless_they_are_known_to_be_something_else() -> None:
    running = RUNNING | {"fast.deviceclass.resource.k8s.io/devices": "1"}

    assert texts(running=running)[:2] == ["6", "16 of 64"]
    assert texts(running=running, gpuWeights={"deviceclass.resource.kubernetes.io/fast": "0"})[0] == "6 of 8"
