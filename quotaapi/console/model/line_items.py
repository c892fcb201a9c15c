"""Formats a bill's line items for the plugin and the web UI, so that people can check them with a calculator."""

from collections.abc import Iterable, Mapping
from decimal import Decimal, localcontext
from typing import Final

from apis.garden.v1beta1.wire.bill import RawBillRow
from apis.meta.values import valueclass

_MIN_DECIMALS: Final = 2
_MAX_DECIMALS: Final = 9
_NEGLIGIBLE_COST: Final = Decimal("0.001")


@valueclass
class LineItem:
    """What was billed at one price. `quantity` is in `unit`, such as GPU hours, and each costs `unit_price`."""

    metric: str
    cluster: str
    node_labels: Mapping[str, str]
    quantity: Decimal
    unit: str
    unit_price: Decimal

    @property
    def price_text(self) -> str:
        return price_text(self.unit_price)


def price_text(price: Decimal) -> str:
    """Returns an exact price with at least two decimals, such as `2.50` or `0.005`."""
    whole, _, decimals = f"{price:f}".partition(".")
    return f"{whole}.{decimals.rstrip('0').ljust(_MIN_DECIMALS, '0')}"


def parse_item(row: RawBillRow) -> LineItem | None:
    """Returns a row's line item, or None if the row has no price, like `Other` and Corrections."""
    item = row.get("item", {})
    if "unitPrice" not in item:
        return None
    return LineItem(
        metric=item.get("metric", ""),
        cluster=item.get("cluster", ""),
        node_labels=item.get("nodeLabels", {}),
        quantity=Decimal(item["quantity"]),
        unit=item["unit"],
        unit_price=Decimal(item["unitPrice"]),
    )


def quantity_decimals(items: Iterable[LineItem]) -> int:
    """Returns how many decimals a column of quantities needs, so that rounding them costs under a tenth of a cent.

    For example, 20 minutes at 30.00 an hour cost 10.00, but 0.33 hours would only explain 9.90.
    """
    distinct = {(item.quantity, item.unit_price) for item in items}
    with localcontext(prec=100):  # The default of 28 digits isn't enough for byte hours.
        for decimals in range(_MIN_DECIMALS, _MAX_DECIMALS):
            errors = (abs(round(quantity, decimals) - quantity) * price for quantity, price in distinct)
            if all(error < _NEGLIGIBLE_COST for error in errors):
                return decimals
    return _MAX_DECIMALS
