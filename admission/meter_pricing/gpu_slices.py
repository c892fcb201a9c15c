"""Counts slices of NVIDIA GPUs as fractions of a whole GPU.

The device plugin offers MIG instances and time slices under their own resource names, such as
`nvidia.com/mig-3g.40gb` and `nvidia.com/gpu.shared`. A ResourceQuota treats those as unrelated to
`nvidia.com/gpu`, so a limit or price for GPUs wouldn't apply to them. Here, a pod is charged for its slices
under their own names, and also for the equivalent amount of `requests.nvidia.com/gpu`.
"""

import re
from collections.abc import Iterable
from fractions import Fraction
from math import floor
from typing import Final

from admission.quota.usage import Usage
from apis.meta.types.quantity import NANOS, coerce, nanos_of
from apis.meta.unstructured import dict_at
from apis.meta.values import ReadOnlyObject

GPU: Final = "requests.nvidia.com/gpu"

_TIME_SLICE: Final = "requests.nvidia.com/gpu.shared"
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
            f"requests.{resource}": Fraction(nanos_of(coerce(weight) or "0"), NANOS)
            for resource, weight in dict_at(spec, "gpuWeights").items()
        }

    def weight(self, metric: str) -> Fraction | int:
        """Returns how many GPUs one unit of a metric is worth. Returns 0 if the metric is not a GPU slice."""
        if metric in self._chosen:
            return self._chosen[metric]
        if mig := _MIG_INSTANCE.fullmatch(metric):
            return Fraction(int(mig[1]), _MIG_SLICES_PER_GPU)
        return 1 if metric == _TIME_SLICE else 0

    def gpus(self, usage: Usage, metrics: Iterable[str]) -> int:
        """Converts the GPU slices in `usage` to a number of GPUs, in nanos (10^-9). Only the given `metrics`
        are included.

        The sum is rounded down, so that seven pods with a seventh of a GPU each fit into a limit of one.
        """
        shares = (
            self.weight(metric) * min(usage.get(metric, 0), _MAX_SLICES) for metric in metrics
        )
        return floor(sum(shares))

    def with_slices(self, usage: Usage) -> Usage:
        """Converts the GPU slices in `usage` to GPUs, and adds them to `requests.nvidia.com/gpu`.

        Returns the resulting usage.
        """
        gpus = self.gpus(usage, (metric for metric in usage if "/" in metric))
        return usage | {GPU: usage.get(GPU, 0) + gpus} if gpus else usage


DEFAULT_WEIGHTS: Final = GpuWeights({})
