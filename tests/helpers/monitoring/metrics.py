"""Helpers for reading Prometheus metrics in tests."""

from collections.abc import Mapping

from prometheus_client import REGISTRY
from prometheus_client.samples import Sample


def total(numbers: Mapping[str, float], name: str, *labels: str) -> float:
    """Returns the sum of all series of a metric that have the given labels, each written as `label="value"`."""
    return sum(
        value
        for series, value in numbers.items()
        if series.partition("{")[0] == name and all(label in series for label in labels)
    )


def open_watches(numbers: Mapping[str, float]) -> int:
    return int(total(numbers, "apiserver_longrunning_requests"))


def bucket_bounds(histogram: str) -> list[float]:
    """Returns the finite upper bounds of a histogram that the current process has used."""
    return sorted({float(sample.labels["le"]) for sample in _samples() if sample.name == f"{histogram}_bucket"})[:-1]


class Counted:
    """Reports how much the current process's metrics have increased since this object was created."""

    def __init__(self) -> None:
        self._before = {(s.name, *s.labels.values()): s.value for s in _samples()}

    def __call__(self, name: str, /, **labels: str) -> float:
        """Returns the total increase of all series that have the given labels."""
        return sum(self.by_labels(name, **labels).values())

    def by_labels(self, name: str, /, **labels: str) -> dict[tuple[str, ...], float]:
        """Returns the increase of each series that has changed, keyed by its label values."""
        increases = {
            tuple(s.labels.values()): s.value - self._before.get((name, *s.labels.values()), 0)
            for s in _samples()
            if s.name == name and labels.items() <= s.labels.items()
        }
        return {values: amount for values, amount in increases.items() if amount}


def _samples() -> list[Sample]:
    return [sample for family in REGISTRY.collect() for sample in family.samples]
