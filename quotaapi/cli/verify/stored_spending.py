"""Reads stored spending, and adds it up day by day. It shares no code with the server, so that it finds the server's errors."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import date
from typing import Any, Final

from apis.meta.storage.record import Record
from quotaapi.cli.verify.stored_objects import Sums, rate_of, sums_of

DAY: Final = 86_400_000
"""In milliseconds, like all times of spending."""
_EPOCH: Final = date(1970, 1, 1).toordinal()

Days = dict[int, Sums]
"""Number of a day since 1970 -> what was spent on it, in nanos times milliseconds."""


@dataclass(frozen=True, slots=True)
class StoredSpending:
    """The spending of a ledger until the time `at`. Its `charge` gives the rate from then on."""

    uid: str
    since: int
    at: int
    charge: Sums
    day: Sums = field(default_factory=Counter)
    month: Sums = field(default_factory=Counter)
    total: Sums = field(default_factory=Counter)
    ended: Days = field(default_factory=dict)


def read_spending(record: Record | None) -> StoredSpending | None:
    if record is None or (stored := record.header.spending) is None:
        return None
    day, month, total = (
        +Counter({metric: int(text.split()[column]) for metric, text in stored["sums"].items()})
        for column in range(3)
    )
    charge, ended = sums_of(record.header.charge), dict(read_days(stored.get("ended", ())))
    return StoredSpending(
        stored["uid"], stored["since"], stored["at"], charge, day, month, total, ended
    )


def read_days(spans: Iterable[Mapping[str, Any]]) -> Iterator[tuple[int, Sums]]:
    for span in spans:
        daily = Counter({metric: int(text) for metric, text in span["daily"].items()})
        for day in range(day_number(span["first"]), day_number(span["last"]) + 1):
            yield day, daily


def day_number(text: str) -> int:
    return date.fromisoformat(text).toordinal() - _EPOCH


def date_of(day: int) -> date:
    return date.fromordinal(day + _EPOCH)


def carried_to(before: StoredSpending, until: int) -> StoredSpending:
    """Returns the spending that a ledger must have at the time `until`, with all the days that have ended."""
    at, ended, rate = before.at, dict(before.ended), rate_of(before.charge)
    day, month, total = Counter(before.day), Counter(before.month), Counter(before.total)
    while at < until:
        step = min(until - at, DAY - at % DAY)
        for sums in (day, month, total):
            sums.update({metric: nanos * step for metric, nanos in rate.items()})
        at += step
        if at % DAY == 0:
            if day:
                ended[at // DAY - 1] = day
            day = Counter()
            if date_of(at // DAY).day == 1:
                month = Counter()
    return StoredSpending(before.uid, before.since, at, before.charge, day, month, total, ended)
