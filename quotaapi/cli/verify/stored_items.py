"""Parses line items for the verifier, and computes how they should change over time.

A *line item* has a quantity and an amount of money for one price. Here they are two entries of ordinary sums,
`quantity of KEY` and `amount of KEY`, so that they can be added up and compared like metrics.
"""

from collections.abc import Iterator
from fractions import Fraction
from typing import Final

from admission.quota.model.line_items import KEY_LENGTH, MAX_PER_DAY
from apis.garden.v1beta1.metering.meter_prices import MAX_PRICES
from apis.meta.storage.record import StoredItems
from apis.meta.types.units import ZERO, AnyAmount, NanoHours, NanoMillis, Nanos, Sums

_QUANTITY: Final = "quantity of "
_AMOUNT: Final = "amount of "
_HOUR: Final = 3_600_000


def item_sums(stored: StoredItems | None, unit: type[AnyAmount]) -> Sums[AnyAmount]:
    sums: Sums[AnyAmount] = Sums()
    for key, (quantity, amount) in (stored or {}).items():
        sums[_QUANTITY + key] = unit(quantity)
        sums[_AMOUNT + key] = unit(amount)
    return sums


def explained_cost(items: Sums[Nanos]) -> Nanos:
    """Returns the sum of the items' amounts."""
    return sum((items[_AMOUNT + key] for key in _keys(items)), ZERO)


def mispriced(items: Sums[Nanos]) -> Iterator[tuple[str, int, int]]:
    """Yields the name, the right value and the actual value of each amount that isn't quantity times price."""
    for key in _keys(items):
        _, metric, *_, per_hour, per = key.split("|")
        exact = items[_QUANTITY + key] * Fraction(per_hour) / Fraction(per)
        # Each entry in a claim's status is rounded up to a nano, and several can have the same price.
        if metric and abs(exact - items[_AMOUNT + key]) > MAX_PRICES:
            yield _AMOUNT + key, round(exact), items[_AMOUNT + key]


def add_to_day(day: Sums[NanoMillis], spent: Sums[NanoMillis]) -> None:
    """Adds to a day's items in place. New items are taken in the order of their keys, while the day has space."""
    known = set(_keys(day))
    space = MAX_PER_DAY - sum(1 + len(key) // KEY_LENGTH for key in known)
    for key in _keys(spent):
        needed = 0 if key in known else 1 + len(key) // KEY_LENGTH
        if needed <= space:
            space -= needed
            day.update({name: spent[name] for name in (_QUANTITY + key, _AMOUNT + key)})


def rounded_items(day: Sums[NanoMillis]) -> Sums[NanoHours]:
    """Converts a day's items to the history's unit. The remainder of each amount is carried over to the next."""
    rounded: Sums[NanoHours] = Sums()
    remainder = 0
    for key in _keys(day):
        hours, remainder = divmod(int(day[_AMOUNT + key]) + remainder, _HOUR)
        rounded[_AMOUNT + key] = NanoHours(hours)
        rounded[_QUANTITY + key] = NanoHours(day[_QUANTITY + key] // _HOUR)
    return +rounded


def _keys(items: Sums[AnyAmount]) -> list[str]:
    return sorted(name.removeprefix(_AMOUNT) for name in items if name.startswith(_AMOUNT))
