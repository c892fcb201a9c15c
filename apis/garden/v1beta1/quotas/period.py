"""The periods of a budget. All periods follow the calendar in UTC.

Only this module knows when a period starts and when it renews. The one exception is `quotaapi verify`, which
deliberately has its own calendar code.

The `match` statements here have no default case. If you add a period, the type checker reports every place
that has to handle it.

To add a period:

1. Add it to `Period`. mypy then reports the places that have to handle it.
2. Decide what it counts on existing ledgers, which didn't record their total when the period began. See
   `_total_at_start` in `admission/quota/model/spending.py`.
3. Add it to the separate calendar of `quotaapi verify`, and follow
   docs/reference/stored-format.md, "Changing the stored format".
"""

from datetime import UTC, date, datetime, time, timedelta
from enum import StrEnum

from apis.meta.types.times import month_around


class Period(StrEnum):
    """The values of `spec.budget.period`."""

    DAY = "Day"
    WEEK = "Week"
    MONTH = "Month"
    QUARTER = "Quarter"
    YEAR = "Year"
    ONCE = "Once"

    def around(self, day: date) -> tuple[date, date] | None:
        """Returns the (start, end) dates of the period that contains `day`, or None for `Once`.

        The end is exclusive: it is the first day of the next period.
        """
        match self:
            case Period.DAY:
                return day, day + timedelta(1)
            case Period.WEEK:
                monday = day - timedelta(day.weekday())
                return monday, monday + timedelta(7)
            case Period.MONTH:
                return month_around(day)
            case Period.QUARTER:
                first = date(day.year, day.month - (day.month - 1) % 3, 1)
                return first, month_around(first.replace(month=first.month + 2))[1]
            case Period.YEAR:
                return date(day.year, 1, 1), date(day.year + 1, 1, 1)
            case Period.ONCE:
                return None

    def bounds(self, moment: datetime) -> tuple[datetime, datetime] | None:
        """Returns the start time and the renewal time of the period around `moment`. Returns None for `Once`."""
        if (days := self.around(moment.astimezone(UTC).date())) is None:
            return None
        return datetime.combine(days[0], time(), UTC), datetime.combine(days[1], time(), UTC)

    def renewal(self, moment: datetime) -> datetime | None:
        """Returns the first time after `moment` at which a budget renews, or None if it never does."""
        bounds = self.bounds(moment)
        return None if bounds is None else bounds[1]

    @property
    def average_hours(self) -> int | None:
        """The average length of one period in hours, for spreading a budget evenly. It is None for `Once`."""
        match self:
            case Period.DAY:
                return 24
            case Period.WEEK:
                return 168
            case Period.MONTH:
                return 730
            case Period.QUARTER:
                return 2190
            case Period.YEAR:
                return 8760
            case Period.ONCE:
                return None

    @property
    def fewest_days(self) -> int | None:
        """The minimum number of days that this period can have. It is None for `Once`."""
        match self:
            case Period.DAY:
                return 1
            case Period.WEEK:
                return 7
            case Period.MONTH:
                return 28
            case Period.QUARTER:
                return 90
            case Period.YEAR:
                return 365
            case Period.ONCE:
                return None

    @property
    def noun(self) -> str:
        """The word for one period, as in "every week". It is empty for `Once`."""
        return "" if self is Period.ONCE else self.value.lower()

    @property
    def phrase(self) -> str:
        """The words to display after a budget's amount, such as "a week", or "in all" for `Once`."""
        return f"a {self.noun}" if self.noun else "in all"
