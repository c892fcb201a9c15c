"""Parses the running totals of budget spending, and computes how they should change over time.

This deliberately reimplements the server's arithmetic in a different way, so that it can find the server's
bugs.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import date
from typing import Final

from admission.quota.model.spending import MAX_IDLE_NAMES
from apis.garden.v1beta1.common.metric_names import count_names, is_fixed_name
from apis.meta.storage.record import Record
from apis.meta.types.units import AnyAmount, NanoMillis, Nanos, Sums
from quotaapi.cli.verify.stored_objects import rate_of, sums_of

HOUR: Final = 3_600_000
"""One hour in milliseconds, which is the unit of all times in spending records."""
DAY: Final = 24 * HOUR
_EPOCH: Final = date(1970, 1, 1).toordinal()


STORED_PERIODS: Final = {
    "Day": "in the day",
    "Week": "in the week",
    "Month": "in the month",
    "Quarter": "in the quarter",
    "Year": "in the year",
    "Once": "in total",
}
PERIODS: Final = tuple(STORED_PERIODS.values())
"""The budget periods, as findings name them."""

PeriodSums = Mapping[str, Sums[NanoMillis]]
"""The amounts for each of the current `PERIODS`, in nanos times milliseconds."""


def no_sums() -> PeriodSums:
    return {period: Sums() for period in PERIODS}


def shared_periods(first: date, second: date) -> list[str]:
    """Returns the `PERIODS` that contain both days, for example the month if they are in the same month."""

    def numbers(day: date) -> tuple[object, ...]:
        quarter = day.year, (day.month - 1) // 3
        return day, day.isocalendar()[:2], (day.year, day.month), quarter, day.year, None

    pairs = zip(PERIODS, numbers(first), numbers(second), strict=True)
    return [period for period, left, right in pairs if left == right]


@dataclass(frozen=True, slots=True)
class StoredSpending:
    """The spending under the quota with this `uid`, up to the time `at`.

    `corrected` is the signed sum of Corrections. `charge` determines the spending rate after `at`.
    """

    uid: str
    since: int
    at: int
    charge: Sums[Nanos] = field(default_factory=Sums)
    spent: PeriodSums = field(default_factory=no_sums)
    corrected: PeriodSums = field(default_factory=no_sums)


def read_spending(record: Record | None) -> StoredSpending | None:
    """Parses the budget spending in a record's header. Returns None if the record has none."""
    if record is None or (stored := record.header.spending) is None:
        return None
    spent = no_sums()
    before = _read_periods(stored.get("before", {}))
    for period, sums in spent.items():
        sums.update({metric: NanoMillis(text) for metric, text in stored["total"].items() if text != "0"})
        sums.subtract(before[period])
    return StoredSpending(
        uid=stored["uid"],
        since=stored["since"],
        at=stored["at"],
        charge=sums_of(record.header.charge),
        spent=spent,
        corrected=_read_periods(stored.get("corrected", {})),
    )


def _read_periods(stored: Mapping[str, Mapping[str, str]]) -> PeriodSums:
    sums = no_sums()
    for metric, amounts in stored.items():
        for name, text in amounts.items():
            sums[STORED_PERIODS[name]][metric] = NanoMillis(text)
    return sums


def carried_to(before: StoredSpending, until: int) -> StoredSpending:
    """Returns the spending that a ledger should have at the time `until`, assuming no new Corrections."""
    spent = {period: Sums(sums) for period, sums in before.spent.items()}
    corrected = dict(before.corrected)
    for end, amounts in daily_steps(rate_of(before.charge), before.at, until):
        continuing = shared_periods(date_of(end - 1), date_of(end))
        for period in PERIODS:
            if period in continuing:
                spent[period].update(amounts)
            else:
                spent[period] = Sums()
                corrected[period] = Sums()
    return replace(before, at=until, spent=spent, corrected=corrected)


def daily_steps(rate: Sums[Nanos], start: int, until: int) -> Iterator[tuple[int, Sums[NanoMillis]]]:
    """Splits a time span into pieces at each midnight.

    For each piece, it yields the end time and the amounts that are spent during the piece at the given
    `rate`.
    """
    while start < until:
        end = min(until, start - start % DAY + DAY)
        yield (end, Sums({metric: NanoMillis(nanos * (end - start)) for metric, nanos in rate.items()}))
        start = end


def date_of(millis: int) -> date:
    return date.fromordinal(millis // DAY + _EPOCH)


def end_of(day: date) -> int:
    """Returns the midnight at which a day ends, in Unix milliseconds."""
    return (day.toordinal() - _EPOCH + 1) * DAY


def wrong_metrics(expected: Sums[AnyAmount], found: Sums[AnyAmount]) -> list[str]:
    """Returns the metrics whose amounts differ between `expected` and `found`.

    The server only stores a limited number of metrics. If `found` is at that limit, the server may have
    dropped some custom metrics. In that case, a custom metric isn't reported for being missing from `found`.
    """
    has_dropped = count_names(found) >= MAX_IDLE_NAMES
    return [
        metric
        for metric in sorted(expected.keys() | found.keys())
        if expected[metric] != found[metric] and not (has_dropped and metric not in found and not is_fixed_name(metric))
    ]
