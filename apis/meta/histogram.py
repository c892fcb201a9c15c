"""A histogram that is cheap to feed: for what is measured per request. /metrics reads it."""

from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

REQUEST_SECONDS: Final = (
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1.0, 1.25, 1.5, 2.0, 3.0,
    4.0, 5.0, 6.0, 8.0, 10.0, 15.0, 20.0, 30.0, 45.0, 60.0,
)  # fmt: skip
"""kube-apiserver's, for its own requests and those to etcd."""

QUEUE_SECONDS: Final = (
    1e-08, 1e-07, 1e-06, 9.999999999999999e-06, 9.999999999999999e-05, 0.001, 0.01, 0.1, 1.0, 10.0,
)  # fmt: skip
"""client-go's, for work queues. Rounded as there, since the bounds are label values."""

ADMISSION_SECONDS: Final = (0.005, 0.025, 0.1, 0.5, 1.0, 2.5)
"""kube-apiserver's, for admission."""

POLICY_SECONDS: Final = (5e-07, 0.001, 0.01, 0.1, 1.0)
"""kube-apiserver's, for the expressions of admission policies."""

MATCH_CONDITION_SECONDS: Final = (0.001, 0.005, 0.01, 0.025, 0.1, 0.2, 0.25)
"""kube-apiserver's, for match conditions."""

BATCH_SIZES: Final = (1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0)


class Histogram:
    """How many values were at most each of `bounds`, and their sum."""

    __slots__ = ("_bounds", "counts", "sum")

    def __init__(self, bounds: Sequence[float]) -> None:
        """`bounds` in ascending order."""
        self._bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        """Values above the previous bound and up to this one; the last: above all bounds."""
        self.sum = 0.0

    def observe(self, value: float) -> None:
        self.counts[bisect_left(self._bounds, value)] += 1
        self.sum += value

    def observe_mean(self, value: float, times: int) -> None:
        """Several values, of which only the mean is known."""
        self.counts[bisect_left(self._bounds, value)] += times
        self.sum += value * times

    @property
    def count(self) -> int:
        return sum(self.counts)
