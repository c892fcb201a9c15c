"""Counts slices of GPUs and other accelerators as fractions of a whole device.

Device plugins offer slices under their own resource names, such as `nvidia.com/mig-3g.40gb` and
`amd.com/cpx_nps1`. A ResourceQuota treats those as unrelated to `nvidia.com/gpu` and `amd.com/gpu`, so a limit or
price for GPUs wouldn't apply to them. Here, a pod is charged for its slices under their own names, and also for the
equivalent amount of their vendor's metric. The devices in a ResourceClaim are converted in the same way.
"""

import re
from collections import defaultdict
from collections.abc import Iterable
from fractions import Fraction
from math import floor
from typing import Final

from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import (
    ACCELERATORS,
    DEVICE_CLASS_RESOURCE,
    DEVICES_OF_CLASS,
    GAUDI,
    NEURON,
    TPU,
)
from apis.meta.types.quantity import NANOS, coerce, nanos_of
from apis.meta.types.units import ZERO, Nanos
from apis.meta.unstructured import dict_at
from apis.meta.values import ReadOnlyObject

GPU: Final = "requests.nvidia.com/gpu"

_VENDORS: Final = {
    "amd.com": "requests.amd.com/gpu",
    "gpu.intel.com": "requests.gpu.intel.com/i915",
    "google.com": TPU,
    "aws.amazon.com": NEURON,
    "aws.com": NEURON,
    "habana.ai": GAUDI,
    "gaudi.intel.com": GAUDI,
}
"""Maps a vendor's domain to the metric for its whole devices.

Any other domain counts as NVIDIA's, because those are the GPUs that third-party sharing tools usually offer.
"""

_DEVICE_CLASSES: Final = (
    "gpu.nvidia.com",
    "mig.nvidia.com",
    "vfio.gpu.nvidia.com",
    "gpu.amd.com",
    "gpu.intel.com",
    "tpu.google.com",
    "neuron.aws.com",
    "gaudi.intel.com",
)
_DEFAULTS: Final[dict[str, Fraction | int]] = {
    **{name + DEVICES_OF_CLASS: 1 for name in _DEVICE_CLASSES},
    "requests.nvidia.com/gpu.shared": 1,
    "requests.aws.amazon.com/neurondevice": 1,
    "requests.aws.amazon.com/neuroncore": Fraction(1, 2),
}
"""Where the size of a slice depends on the hardware, these are the largest possible sizes."""

_AMD_PARTITION: Final = re.compile(r"requests\.amd\.com/([sdtqc]px)_nps[0-9]")
_AMD_PARTITIONS_PER_GPU: Final = {"spx": 1, "dpx": 2, "tpx": 3, "qpx": 4, "cpx": 8}
_MIG_INSTANCE: Final = re.compile(r"requests\.nvidia\.com/mig-(?:[0-9]c\.)?([0-9])g\..+")
_MIG_SLICES_PER_GPU: Final = 7

_MAX_SLICES: Final = 10_000 * NANOS
"""The maximum number of slices of one type that are converted to GPUs. It is more than any node offers.

Without this cap, a pod could get its real GPUs for free by also requesting an absurd number of slices of an
invented type. The kubelet would ignore those, because the node has no such resource. But the pod's GPU total
would become too large to count, and such an amount is not billed.
"""


class GpuWeights:
    """Converts GPU slices to whole GPUs.

    The conversion uses the Meter's `spec.gpuWeights`, and falls back to default weights. The Meter must be
    valid.
    """

    def __init__(self, spec: ReadOnlyObject) -> None:
        self._chosen = {
            _metric_of(resource): Fraction(nanos_of(coerce(weight) or "0"), NANOS)
            for resource, weight in dict_at(spec, "gpuWeights").items()
        }

    def weight(self, metric: str) -> Fraction | int:
        """Returns how many GPUs one unit of a metric is worth. Returns 0 if the metric is not a GPU slice."""
        if metric in self._chosen:
            return self._chosen[metric]
        if mig := _MIG_INSTANCE.fullmatch(metric):
            return Fraction(int(mig[1]), _MIG_SLICES_PER_GPU)
        if partition := _AMD_PARTITION.fullmatch(metric):
            return Fraction(1, _AMD_PARTITIONS_PER_GPU[partition[1]])
        return _DEFAULTS.get(metric, 0)

    def is_chosen(self, metric: str) -> bool:
        """Reports whether the Meter sets a weight for a metric, which may be 0."""
        return metric in self._chosen

    def is_known(self, metric: str) -> bool:
        """Reports whether a metric counts whole GPUs, or has a default or a chosen weight."""
        return metric in ACCELERATORS or self.is_chosen(metric) or bool(self.weight(metric))

    def gpus(self, usage: Usage, metrics: Iterable[str]) -> Usage:
        """Converts the slices in `usage` to amounts of their vendors' metrics. Only the given `metrics` are included.

        Each sum is rounded down, so that seven pods with a seventh of a GPU each fit into a limit of one.
        """
        sums: defaultdict[str, Fraction] = defaultdict(Fraction)
        for metric in metrics:
            if usage.get(metric) and (weight := self.weight(metric)):
                sums[whole_metric(metric)] += weight * min(usage[metric], _MAX_SLICES)
        return {whole: Nanos(floor(nanos)) for whole, nanos in sums.items()}

    def with_slices(self, usage: Usage) -> Usage:
        """Returns `usage` with its slices added to their vendors' metrics, such as `requests.nvidia.com/gpu`."""
        gpus = self.gpus(usage, (metric for metric in usage if "/" in metric))
        return usage | {whole: usage.get(whole, ZERO) + nanos for whole, nanos in gpus.items()}


def whole_metric(metric: str) -> str:
    """Returns the vendor's metric that a slice counts toward, such as `requests.amd.com/gpu`."""
    name = metric.removesuffix(DEVICES_OF_CLASS).partition("/")[0]
    return next((whole for domain, whole in _VENDORS.items() if f".{name}".endswith(f".{domain}")), GPU)


def _metric_of(resource: str) -> str:
    if resource.startswith(DEVICE_CLASS_RESOURCE):
        return resource.removeprefix(DEVICE_CLASS_RESOURCE) + DEVICES_OF_CLASS
    return f"requests.{resource}"


DEFAULT_WEIGHTS: Final = GpuWeights({})
