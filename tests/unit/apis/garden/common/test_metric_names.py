"""Names of metrics."""

import pytest

from apis.garden.v1beta1.common.metric_names import canonical_metric, counts_as, format_of


@pytest.mark.parametrize(
    ("name", "canonical"),
    [
        ("cpu", "cpu"),
        ("cpus", "cpu"),
        ("gpus", "gpu"),
        ("memory", "memory"),
        ("storage.premium", "storage.premium"),
        ("disk.premium", "storage.premium"),
        ("storage.ssd.v2", "storage.ssd.v2"),
        ("pvc.basic", "pvc.basic"),
        ("loadbalancers", "loadbalancer"),
        ("machines", "machines"),
        ("shoots", "shoots"),
        ("services.loadbalancers", "services.loadbalancers"),
        ("nodes.gpu", "nodes.gpu"),
        ("ephemeral-storage", "requests.ephemeral-storage"),
        ("hugepages-2Mi", "requests.hugepages-2Mi"),
        ("count/deployments.apps", "count/deployments.apps"),
        ("requests.nvidia.com/gpu", "requests.nvidia.com/gpu"),
        ("disk.example.com/iops", "disk.example.com/iops"),
    ],
)
def test_a_known_name_has_one_canonical_form(name: str, canonical: str) -> None:
    assert canonical_metric(name) == canonical


@pytest.mark.parametrize(
    "name",
    ["", "CPU", "pod", "requests.gpu", "/x", "Example.com/x", "a/b/c", "a/" + "b" * 316, "hugepages-big",
     "storage", "storage.", "disk", "pvc.", "cpu.x", "storage.a b", "storage.<class>",
     "storage.x\n", "machine"],
)  # fmt: skip
def test_an_unsupported_metric_is_unknown(name: str) -> None:
    assert canonical_metric(name) is None


@pytest.mark.parametrize(
    ("metric", "format_"),
    [
        ("memory", "BinarySI"),
        ("storage.x", "BinarySI"),
        ("disk.x", "BinarySI"),
        ("pvc.x", "BinarySI"),
        ("nodes.memory", "BinarySI"),
        ("limits.memory", "BinarySI"),
        ("gold.storageclass.storage.k8s.io/requests.storage", "BinarySI"),
        ("postgresql.cnpg.io/storage", "BinarySI"),
        ("example.com/memory", "BinarySI"),
        ("example.com/licenses", "DecimalSI"),
        ("cpu", "DecimalSI"),
        ("machines", "DecimalSI"),
    ],
)
def test_bytes_are_counted_in_powers_of_two(metric: str, format_: str) -> None:
    assert format_of(metric) == format_


def test_the_gpus_of_all_vendors_count_as_gpu_exactly_once() -> None:
    devices = ".deviceclass.resource.k8s.io/devices"
    gpus = ["gpu", "requests.amd.com/gpu", "requests.gpu.intel.com/xe"]
    others = ["requests.nvidia.com/gpumem", "example.com/gpu", f"gpu.nvidia.com{devices}"]
    assert [metric for metric in (*gpus, *others) if counts_as(metric, "gpu")] == gpus
