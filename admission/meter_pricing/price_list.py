"""Computes the `cost` metric from a Meter's `spec.prices`.

Each metric is priced by the first entry whose `nodeLabels` match the node. An unscheduled pod has no node
yet, and could run on any node that its nodeSelector allows. Until the pod is scheduled, each metric gets the
highest price among those nodes. This way, the pod's cost can't rise above a limit when the pod is scheduled.
"""

from collections.abc import Mapping
from fractions import Fraction
from functools import lru_cache
from typing import NamedTuple

from admission.meter_pricing.gpu_slices import GPU, GpuWeights
from admission.quota.usage import Usage
from apis.garden.v1beta1.meter_prices import rate_of_price
from apis.garden.v1beta1.metric_names import canonical_metric
from apis.meta.unstructured import dict_at, list_at
from apis.meta.values import ReadOnlyObject

NodeLabels = Mapping[str, str | None]
"""The labels of a node. A value of None means that the node is known not to have that label."""

Rates = Mapping[str, Fraction]
"""Maps each canonical metric to its price per unit and hour."""


class _Entry(NamedTuple):
    labels: Mapping[str, str]
    rate: Fraction


class MeterPrices:
    """The price list of a valid Meter.

    `metrics` contains the canonical metrics that have a price, and `keys` contains the node label keys that
    prices depend on.
    """

    def __init__(self, spec: ReadOnlyObject) -> None:
        self._entries: dict[str, list[_Entry]] = {}
        for price in list_at(spec, "prices"):
            entries = self._entries.setdefault(canonical_metric(price["metric"]) or "", [])
            entries.append(_Entry(dict_at(price, "nodeLabels"), rate_of_price(price)))
        self.metrics = frozenset(self._entries)
        self._weights = GpuWeights(spec)
        self._priced_slices = [metric for metric in self._entries if self._weights.weight(metric)]
        self.keys = sorted(
            {label for group in self._entries.values() for entry in group for label in entry.labels}
        )
        # The search is quadratic in the entries, and most pods have one of a few selectors.
        self._highest = lru_cache(maxsize=256)(self._find_highest)

    def on_node(self, labels: NodeLabels) -> Rates:
        """Returns the price of each metric on a node with these labels."""
        return {metric: _first(entries, labels) for metric, entries in self._entries.items()}

    def highest(self, node_selector: Mapping[str, str]) -> Rates:
        """Returns the highest price of each metric on any node that matches `node_selector`."""
        return self._highest(
            tuple((key, node_selector[key]) for key in self.keys if key in node_selector)
        )

    def billable(self, usage: Usage) -> Usage:
        """Returns the amounts in `usage` that the prices apply to.

        A GPU slice normally also counts as a fraction of a GPU. If the slice has its own price, that fraction
        is subtracted, so that it isn't billed twice.
        """
        paid = self._weights.gpus(usage, self._priced_slices)
        return usage | {GPU: max(usage.get(GPU, 0) - paid, 0)} if paid else usage

    def _find_highest(self, required: tuple[tuple[str, str], ...]) -> Rates:
        # If an entry applies on any matching node, it also applies on a node with only the required labels
        # and its own.
        return {
            metric: max(_first(entries, {**entry.labels, **dict(required)}) for entry in entries)
            for metric, entries in self._entries.items()
        }


def cost_of(usage: Usage, rates: Rates) -> int:
    """Returns the hourly cost of `usage` in nanos (10^-9). The cost of each metric is rounded up."""
    return sum(
        -(-usage.get(metric, 0) * rate.numerator // rate.denominator)
        for metric, rate in rates.items()
    )


def _first(entries: list[_Entry], labels: NodeLabels) -> Fraction:
    return next(entry.rate for entry in entries if entry.labels.items() <= labels.items())
