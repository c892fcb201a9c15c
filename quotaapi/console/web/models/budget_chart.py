"""Lays out the chart of a budget, which shows the spending so far and the forecast.

The chart combines two sources. The budget's status contains the exact amount spent so far and the current
rate, while the bill contains the spending on each day. The two can differ, for example after a namespace has
joined the quota. The line ends at the amount in the status, because that amount decides when API requests are
refused. Earlier points are found by subtracting each day's spending from that amount.

A team member may only read their own namespace's bill. If other namespaces share the budget, the line shows
only the spending of the user's namespace. Today's point and the forecast still show the whole budget.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from typing import Final

from quotaapi.console.display import day_text
from quotaapi.console.limits import AppliedBudget
from quotaapi.console.web.models.drawing import ticks_up_to

_DAY: Final = timedelta(days=1)
_HOUR: Final = timedelta(hours=1)
_X_LABELS: Final = 4
_MAX_FORECAST_FACTOR: Final = 2
"""Limits how far a forecast can stretch the y axis. A higher forecast is cut off, so that the rest stays readable."""

Point = tuple[datetime, int]
"""A point in the chart: a time, and the amount spent up to that time, in nanos."""


@dataclass(frozen=True, slots=True)
class BudgetChart:
    """The chart of a budget from `start` to `end`.

    `spending` ends at the current time, and is empty if the user may not read the bill. If `namespace` is
    set, `spending` is only that namespace's share. `ticks` are the values on the y axis, in nanos. Positions
    are percentages of the width and the height, measured from the top left corner.
    """

    budget: AppliedBudget
    start: datetime
    end: datetime
    spending: Sequence[Point]
    namespace: str
    ticks: Sequence[int]

    @property
    def present(self) -> Point:
        return self.budget.now, self.budget.use.spent

    @property
    def forecast(self) -> Sequence[Point]:
        """The two end points of the forecast line.

        The line continues at the current rate until it reaches the edge of the chart.
        """
        now, spent = self.present
        top = self.ticks[-1]
        if (last := self.budget.spent_by(self.end)) <= top:
            return self.present, (self.end, last)
        return self.present, (now + _HOUR * ((top - spent) / self.budget.use.rate), top)

    @property
    def runs_out(self) -> Point | None:
        """The point at which the forecast reaches the budget, if that is inside the chart."""
        use = self.budget.use
        if use.is_exhausted or use.runs_out is None or use.runs_out > self.end:
            return None
        return use.runs_out, use.hard

    def x(self, moment: datetime) -> float:
        return round(100 * (moment - self.start) / (self.end - self.start), 2)

    def y(self, nanos: int) -> float:
        return round(100 - 100 * nanos / self.ticks[-1], 2)

    def path(self, points: Sequence[Point]) -> str:
        """Formats points for the `points` attribute of an SVG polyline."""
        return " ".join(f"{self.x(moment)},{self.y(nanos)}" for moment, nanos in points)

    def x_labels(self) -> dict[float, str]:
        """Returns the labels of the x axis, keyed by position. There are few enough to fit on a phone's screen."""
        days = (self.end - self.start).days
        if days <= 1:
            hours = (self.start + _HOUR * hour for hour in range(4, 24, 4))
            return {self.x(moment): f"{moment:%H:%M}" for moment in hours}
        if days <= 7:
            noons = (self.start + _DAY * (day + 0.5) for day in range(days))
            return {self.x(moment): f"{moment:%a}" for moment in noons}
        offsets = ((2 * number + 1) * days // (2 * _X_LABELS) for number in range(_X_LABELS))
        noons = (self.start + _DAY * (offset + 0.5) for offset in offsets)
        return {self.x(moment): day_text(moment, moment) for moment in noons}

    def tick_text(self, nanos: int) -> str:
        return self.budget.use.unit.text(nanos).removesuffix(".00")


def budget_chart(
    budget: AppliedBudget, days: Mapping[date, int] | None, namespace: str = ""
) -> BudgetChart:
    """Returns the chart for the budget's current period.

    `days` contains the nanos spent on each day, or is None if they are unknown. Several namespaces may share
    the budget. If `days` covers only one of them, pass that namespace's name as `namespace`.
    """
    start, end = budget.period.bounds(budget.now) or _span_without_period(budget, days or {})
    spent = budget.use.spent
    share = sum((days or {}).values())
    if share * 100 >= spent * 99:
        namespace = ""  # The other namespaces have spent almost nothing.
    spending = (
        [] if days is None else _line(days, start, (budget.now, share if namespace else spent))
    )
    highest = max([budget.use.hard, spent, *(nanos for _, nanos in spending)])
    highest = max(highest, min(budget.spent_by(end), _MAX_FORECAST_FACTOR * highest))
    unit = budget.use.unit.nanos
    ticks = [round(tick * unit) for tick in ticks_up_to(highest / unit)]
    return BudgetChart(budget, start, end, spending, namespace, ticks)


def _line(days: Mapping[date, int], start: datetime, last: Point) -> list[Point]:
    """Returns a point for each midnight since `start`, and then `last`."""
    points = [last]
    moment = _midnight(last[0].date())
    nanos = last[1]
    while moment > start:
        nanos = max(0, nanos - days.get(moment.date(), 0))
        points.append((moment, nanos))
        moment -= _DAY
    points.append((start, 0))
    return points[::-1]


def _span_without_period(
    budget: AppliedBudget, days: Mapping[date, int]
) -> tuple[datetime, datetime]:
    """Returns the time range to chart for a budget that never renews.

    The range starts on the first day with any spending, and ends shortly after the budget runs out. If that
    is far in the future, the range ends sooner.
    """
    today = _midnight(budget.now.date())
    start = min([today, *(_midnight(day) for day, nanos in days.items() if nanos)])
    elapsed = today + _DAY - start
    ahead = (budget.use.runs_out or today) - today
    ahead = min(max(ahead * 1.2, elapsed / 4), 3 * elapsed + 7 * _DAY)
    return start, today + _DAY * (ahead.days + 2)


def _midnight(day: date) -> datetime:
    return datetime.combine(day, time(), UTC)
