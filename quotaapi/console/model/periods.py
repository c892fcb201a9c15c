"""The period that a report covers: a calendar month, a calendar quarter, or any range of days. All dates are in UTC."""

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Final, Literal

from apis.meta.types.times import month_around
from quotaapi.console.client.calls import ConsoleError

HOURS_PER_MONTH: Final = 730

LAST: Final = "last"
"""The option value that selects the previous month or quarter."""


@dataclass(frozen=True, slots=True)
class DayRange:
    """The days from `first` to `last` inclusive. `kind` says whether they form a calendar month or quarter."""

    first: date
    last: date
    kind: Literal["month", "quarter", ""] = ""

    @classmethod
    def month(cls, day: date) -> DayRange:
        first, following = month_around(day)
        return cls(first, following - timedelta(1), "month")

    @classmethod
    def quarter(cls, day: date) -> DayRange:
        first = date(day.year, day.month - (day.month - 1) % 3, 1)
        return cls(first, cls.month(first.replace(month=first.month + 2)).last, "quarter")

    @classmethod
    def last_days(cls, count: int, today: date) -> DayRange:
        """Returns `count` days, of which `today` is the last."""
        return cls(today - timedelta(count - 1), today)

    @property
    def name(self) -> str:
        """The period's name, such as `2026-11`, `2026-Q4`, `2026-11-09` or `2026-11-09 to 2026-11-15`."""
        if self.first == self.last:
            return self.first.isoformat()
        if self.kind == "quarter":
            return f"{self.first.year}-Q{self.last.month // 3}"
        return f"{self.first:%Y-%m}" if self.kind else f"{self.first} to {self.last}"

    @property
    def preposition(self) -> str:
        """The word that comes before the period's name in a sentence."""
        if self.kind:
            return "in"
        return "on" if self.first == self.last else "from"

    @property
    def parameters(self) -> dict[str, str]:
        """The query parameters that request a UsageReport for these days."""
        return {"from": self.first.isoformat(), "to": self.last.isoformat()}

    def neighbours(self) -> tuple[DayRange, DayRange]:
        """Returns the periods before and after this one.

        They are quarters if this period is a quarter, and months otherwise.
        """
        around = self.quarter if self.kind == "quarter" else self.month
        return around(self.first - timedelta(1)), around(self.last + timedelta(1))


def presets(today: date) -> dict[str, DayRange]:
    """Returns the predefined periods that reports and charts offer, keyed by title."""
    month = DayRange.month(today)
    quarter = DayRange.quarter(today)
    return {
        "This month": month,
        "Last month": month.neighbours()[0],
        "This quarter": quarter,
        "Last quarter": quarter.neighbours()[0],
    }


def period_of(given: Mapping[str, str | None], today: date, default: DayRange | None = None) -> DayRange:
    """Returns the period selected by the options `month`, `quarter`, or `from` and `to`.

    Without any of them, it returns `default`, or else the current month.

    Raises ConsoleError if the options are invalid.
    """
    month, quarter, first, last = map(given.get, ("month", "quarter", "from", "to"))
    if sum(map(bool, (month, quarter, first or last))) > 1:
        raise ConsoleError("Choose either a month, a quarter or a range of days.", 400)
    if month == LAST:
        return DayRange.month(today).neighbours()[0]
    if quarter == LAST:
        return DayRange.quarter(today).neighbours()[0]
    if month:
        return DayRange.month(_day(f"{month}-01", f"a month such as {today:%Y-%m}"))
    if quarter:
        found = re.fullmatch("(.{4})-[Qq]([1-4])", quarter)
        day = f"{found[1]}-{int(found[2]) * 3:02}-01" if found else ""
        return DayRange.quarter(_day(day, f"a quarter such as {DayRange.quarter(today).name}"))
    if not (first or last):
        return default or DayRange.month(today)
    start = _day(first or "", f"a first day such as {today}")
    end = _day(last, f"a last day such as {today}") if last else max(start, today)
    if end < start:
        raise ConsoleError(f"Enter a last day that is not before {start}.", 400)
    return DayRange(start, end)


def _day(text: str, expected: str) -> date:
    with suppress(ValueError):
        if re.fullmatch("2[0-9]{3}-[0-9]{2}-[0-9]{2}", text):
            return date.fromisoformat(text)
    raise ConsoleError(f"Enter {expected}.", 400)
