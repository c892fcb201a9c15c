"""Computes the `cost` metric from a Meter's `spec.prices`.

Each metric is priced by the first entry whose `nodeLabels` match the node. An unscheduled pod has no node
yet, and could run on any node that its nodeSelector allows. Until the pod is scheduled, each metric gets the
highest price among those nodes. This way, the pod's cost can't rise above a limit when the pod is scheduled.

Some metrics overlap. A volume counts both as `requests.storage` and under its storage class, and a slice of a
GPU also counts as a fraction of a whole one. Only the most specific metric that has a price is paid for.
"""

from collections.abc import Mapping
from fractions import Fraction
from functools import lru_cache
from typing import NamedTuple

from admission.meter_pricing.gpu_slices import GpuWeights
from admission.meter_pricing.volume_claims import broader_metrics
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.metering.meter_prices import nanos_in
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import ZERO, Nanos
from apis.meta.unstructured import dict_at, list_at
from apis.meta.values import Object, ReadOnlyObject

NodeLabels = Mapping[str, str | None]
"""The labels of a node. A value of None means that the node is known not to have that label."""


class UnitPrice(NamedTuple):
    """An entry of a price list: on nodes with these labels, the amount `per` of a metric costs `per_hour`.

    Both numbers are in nanos (10^-9).
    """

    node_labels: Mapping[str, str]
    per_hour: Nanos
    per: Nanos

    @property
    def rate(self) -> Fraction:
        """The hourly price of one unit, such as one CPU or one byte."""
        return Fraction(self.per_hour, self.per)


Rates = Mapping[str, UnitPrice]
"""Maps each canonical metric to the price that applies to it."""


class CostPart(NamedTuple):
    """The part of an object's cost that comes from one price. `quantity` is the amount of the metric, in nanos."""

    metric: str
    price: UnitPrice
    quantity: Nanos

    @property
    def cost(self) -> Nanos:
        """The hourly cost in nanos, rounded up."""
        return Nanos(-(-self.quantity * self.price.per_hour // self.price.per))


class MeterPrices:
    """The price list of a valid Meter in one cluster. Without a `cluster`, only the general prices apply.

    `metrics` contains the canonical metrics that have a price, and `keys` contains the node label keys that
    prices depend on.
    """

    def __init__(self, spec: ReadOnlyObject, cluster: str = "") -> None:
        self._entries: dict[str, list[UnitPrice]] = {}
        for price in list_at(spec, "prices"):
            if price.get("cluster", cluster) != cluster:
                continue
            entries = self._entries.setdefault(canonical_metric(price["metric"]) or "", [])
            entries.append(_unit_price(price))
        self.metrics = frozenset(self._entries)
        self._weights = GpuWeights(spec)
        self._priced_slices = [metric for metric in self._entries if self._weights.weight(metric)]
        self._overlaps = [(metric, broader) for metric in self._entries for broader in broader_metrics(metric)]
        self.keys = sorted(
            {label for group in self._entries.values() for entry in group for label in entry.node_labels}
        )
        # The search is quadratic in the entries, and most pods have one of a few selectors.
        self._highest = lru_cache(maxsize=256)(self._find_highest)

    def on_node(self, labels: NodeLabels) -> Rates:
        """Returns the price of each metric on a node with these labels."""
        return {metric: _first(entries, labels) for metric, entries in self._entries.items()}

    def highest(self, node_selector: Mapping[str, str]) -> Rates:
        """Returns the highest price of each metric on any node that matches `node_selector`."""
        return self._highest(tuple((key, node_selector[key]) for key in self.keys if key in node_selector))

    def possible(self, metric: str, node_selector: NodeLabels) -> list[UnitPrice]:
        """Returns the prices that a priced metric can have on the nodes that match `node_selector`."""
        return _possible(self._entries[metric], {key: node_selector[key] for key in self.keys if key in node_selector})

    def parts(self, usage: Usage, rates: Rates) -> list[CostPart]:
        """Returns one part for each price that `usage` pays, including prices of 0.

        `rates` comes from `on_node` or `highest`.
        """
        billable = self._billable(usage)
        return [
            CostPart(metric, price, quantity)
            for metric, price in rates.items()
            if (quantity := billable.get(metric, ZERO)) > 0
        ]

    def cost(self, usage: Usage, rates: Rates) -> Nanos:
        """Returns the hourly cost of `usage` in nanos (10^-9), which is the sum of its `parts`."""
        return sum((part.cost for part in self.parts(usage, rates)), ZERO)

    def _billable(self, usage: Usage) -> Usage:
        """Subtracts from each metric the amounts that have a more specific price. The result can be negative."""
        billable = dict(usage)
        for metric, broader in self._overlaps:
            billable[broader] = billable.get(broader, ZERO) - usage.get(metric, ZERO)
        for whole, nanos in self._weights.gpus(usage, self._priced_slices).items():
            billable[whole] = billable.get(whole, ZERO) - nanos
        return billable

    def _find_highest(self, required: tuple[tuple[str, str], ...]) -> Rates:
        return {metric: _highest(entries, dict(required)) for metric, entries in self._entries.items()}


def _unit_price(price: Object) -> UnitPrice:
    per = nanos_in(price, "per") or NANOS
    return UnitPrice(dict_at(price, "nodeLabels"), nanos_in(price, "perHour") or ZERO, per)


def _first(entries: list[UnitPrice], labels: NodeLabels) -> UnitPrice:
    return next(entry for entry in entries if entry.node_labels.items() <= labels.items())


def _possible(entries: list[UnitPrice], required: NodeLabels) -> list[UnitPrice]:
    # If an entry applies on any matching node, it also applies on a node with only the required labels and its own.
    return [_first(entries, {**entry.node_labels, **required}) for entry in reversed(entries)]


def _highest(entries: list[UnitPrice], required: NodeLabels) -> UnitPrice:
    # Of equal prices, the last and most general entry wins.
    return max(_possible(entries, required), key=lambda entry: entry.rate)
