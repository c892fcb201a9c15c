"""Converts between the parts of an object's cost, its claim's `status.lineItems`, and the line items of the books."""

from collections.abc import Iterable
from functools import lru_cache

from admission.meter_pricing.price_list import CostPart, UnitPrice
from admission.quota.model.line_items import Items, LineItem, add_items
from apis.garden.v1beta1.common.metric_names import format_of
from apis.garden.v1beta1.wire.quotaclaim import RawLineItem
from apis.meta.types.quantity import NANOS, nanos_of, text_of
from apis.meta.types.units import ZERO, Nanos

_Labels = tuple[tuple[str, str], ...]


def line_items_status(parts: Iterable[CostPart]) -> list[RawLineItem]:
    """Returns the value of a claim's `status.lineItems`."""
    entries = []
    for metric, price, quantity in parts:
        entry: RawLineItem = {
            "metric": metric,
            "quantity": text_of(quantity, format_of(metric)),
            "perHour": text_of(price.per_hour, "DecimalSI"),
        }
        if price.per != NANOS:
            entry["per"] = text_of(price.per, format_of(metric))
        if price.node_labels:
            entry["nodeLabels"] = dict(price.node_labels)
        entries.append(entry)
    return entries


def parts_in(entries: Iterable[RawLineItem]) -> tuple[CostPart, ...]:
    """Parses a valid claim's `status.lineItems`."""
    return tuple(
        _part(
            entry["metric"],
            entry["quantity"],
            entry["perHour"],
            entry.get("per", "1"),
            tuple(entry.get("nodeLabels", {}).items()),
        )
        for entry in entries
    )


def items_of(cluster: str, parts: Iterable[CostPart], cost: Nanos) -> Items[Nanos]:
    """Returns the line items of an object in `cluster` that spends `cost` per hour. Their amounts add up to `cost`.

    If the parts cost more than that, they are ignored. Refusing them would also refuse the report of what is running.
    """
    items: dict[str, tuple[Nanos, Nanos]] = {}
    unlisted = cost
    for part in parts:
        price = part.price
        amount = part.cost
        key = _key(cluster, part.metric, tuple(price.node_labels.items()), price.per_hour, price.per)
        add_items(items, {key: (part.quantity, amount)})
        unlisted -= amount
    if unlisted < 0:
        return items_of(cluster, (), cost)
    if unlisted:
        items[LineItem(cluster).encode()] = (ZERO, unlisted)
    return items


@lru_cache(maxsize=1024)  # This also lets the meter's cached claims share their parts.
def _part(metric: str, quantity: str, per_hour: str, per: str, labels: _Labels) -> CostPart:
    return CostPart(metric, UnitPrice(dict(labels), nanos_of(per_hour), nanos_of(per)), nanos_of(quantity))


@lru_cache(maxsize=1024)
def _key(cluster: str, metric: str, labels: _Labels, per_hour: Nanos, per: Nanos) -> str:
    return LineItem(cluster, metric, "", tuple(sorted(labels)), per_hour, per).encode()
