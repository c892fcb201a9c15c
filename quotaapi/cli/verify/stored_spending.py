"""Reads the running sums of budgets, and advances them in time.

This repeats the server's arithmetic in a different way on purpose, so that it finds the server's errors.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import date
from typing import Final

from admission.quota.spending import MAX_IDLE_NAMES
from apis.garden.v1beta1.metric_names import count_names, is_fixed_name
from apis.meta.storage.record import Record
from quotaapi.cli.verify.stored_objects import Sums, rate_of, sums_of

HOUR: Final = 3_600_000
"""In milliseconds, like all times of spending."""
DAY: Final = 24 * HOUR
_EPOCH: Final = date(1970, 1, 1).toordinal()


PERIODS: Final = (
    "in the day",
    "in the week",
    "in the month",
    "in the quarter",
    "in the year",
    "in total",
)
"""The periods of budgets, in the order of the stored columns."""

PeriodSums = Mapping[str, Sums]
"""The amounts of each of the current `PERIODS`, in nanos times milliseconds."""


def no_sums() -> PeriodSums:
    return {period: Counter() for period in PERIODS}


def shared_periods(first: date, second: date) -> list[str]:
    """Returns those of the `PERIODS` in which two days fall together."""

    def numbers(day: date) -> tuple[object, ...]:
        quarter = day.year, (day.month - 1) // 3
        return day, day.isocalendar()[:2], (day.year, day.month), quarter, day.year, None

    pairs = zip(PERIODS, numbers(first), numbers(second), strict=True)
    return [period for period, one, other in pairs if one == other]


@dataclass(frozen=True, slots=True)
class StoredSpending:
    """What was spent under the quota with `uid` until the time `at`. `corrected` is the signed sum of Corrections.

    `charge` gives the rate from `at` on.
    """

    uid: str
    since: int
    at: int
    charge: Sums = field(default_factory=Counter)
    spent: PeriodSums = field(default_factory=no_sums)
    corrected: PeriodSums = field(default_factory=no_sums)


def read_spending(record: Record | None) -> StoredSpending | None:
    """Returns the running sums in the header of a record, or None if it has none."""
    if record is None or (stored := record.header.spending) is None:
        return None
    spent = no_sums()
    before = _read_periods(stored.get("before", {}))
    for period, sums in spent.items():
        sums.update({metric: int(text) for metric, text in stored["total"].items() if text != "0"})
        sums.subtract(before[period])
    return StoredSpending(
        uid=stored["uid"],
        since=stored["since"],
        at=stored["at"],
        charge=sums_of(record.header.charge),
        spent=spent,
        corrected=_read_periods(stored.get("corrected", {})),
    )


def _read_periods(stored: Mapping[str, str]) -> PeriodSums:
    sums = no_sums()
    for metric, text in stored.items():
        for period, amount in zip(PERIODS, map(int, text.split()), strict=True):
            if amount:
                sums[period][metric] = amount
    return sums


def carried_to(before: StoredSpending, until: int) -> StoredSpending:
    """Returns the running sums that a ledger must have at the time `until`, if nothing is corrected."""
    spent = {period: Counter(sums) for period, sums in before.spent.items()}
    corrected = dict(before.corrected)
    for end, amounts in daily_steps(rate_of(before.charge), before.at, until):
        continuing = shared_periods(date_of(end - 1), date_of(end))
        for period in PERIODS:
            if period in continuing:
                spent[period].update(amounts)
            else:
                spent[period] = Counter()
                corrected[period] = Counter()
    return replace(before, at=until, spent=spent, corrected=corrected)


def daily_steps(rate: Sums, start: int, until: int) -> Iterator[tuple[int, Sums]]:
    """Cuts a span of time at each midnight. Yields the end of each piece, and what is spent in it at `rate`."""
    while start < until:
        end = min(until, start - start % DAY + DAY)
        yield end, Counter({metric: nanos * (end - start) for metric, nanos in rate.items()})
        start = end


def date_of(millis: int) -> date:
    return date.fromordinal(millis // DAY + _EPOCH)


def end_of(day: date) -> int:
    """Returns the midnight at which a day ends, in Unix milliseconds."""
    return (day.toordinal() - _EPOCH + 1) * DAY


def wrong_metrics(expected: Sums, found: Sums) -> list[str]:
    """Returns the metrics in which two sums differ. A sum that has reached its limit of names may have dropped some."""
    has_dropped = count_names(found) >= MAX_IDLE_NAMES
    return [
        metric
        for metric in sorted(expected.keys() | found.keys())
        if expected[metric] != found[metric]
        and not (has_dropped and metric not in found and not is_fixed_name(metric))
    ]
