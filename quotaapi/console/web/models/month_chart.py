"""Lays out the cost chart in the overview.

The chart shows the daily cost of this month and of the previous month. It also shows a forecast for the rest
of this month.

Positions are percentages of the plot, measured from its left and top edges. Amounts are in nanos of the
currency.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta

from apis.garden.v1beta1.metric_names import COST
from apis.meta.types.quantity import NANOS
from quotaapi.console.bill_values import Bill
from quotaapi.console.outlook_values import Outlook
from quotaapi.console.periods import HOURS_PER_MONTH, DayRange
from quotaapi.console.web.models.drawing import ticks_up_to


@dataclass(frozen=True, slots=True)
class ChartDay:
    """One day in the chart.

    `previous` is the cost on the same day of the previous month. It is None if that month had no such day,
    such as the 31st.
    """

    date: date
    spent: int
    to_come: int
    previous: int | None


@dataclass(frozen=True, slots=True)
class MonthChart:
    """The data for the chart of a month's cost.

    `hourly` is the hourly cost of everything that is running now. `ticks` are the y axis values, evenly
    spaced from 0 upwards.
    """

    spent: int
    hourly: int
    outlook: Outlook
    days: Sequence[ChartDay]
    ticks: Sequence[int]

    @property
    def previous_month(self) -> date:
        return self.days[0].date - timedelta(1)

    @property
    def has_history(self) -> bool:
        """Whether at least about one day of spending has been recorded.

        Before that, the hourly cost is the only meaningful figure.
        """
        return bool(self.outlook.previous_total) or self.spent >= self.hourly * 24

    @property
    def monthly(self) -> int:
        """The cost of an average month at the current rate."""
        return self.hourly * HOURS_PER_MONTH

    @property
    def change(self) -> int | None:
        """The percentage by which the forecast exceeds the previous month's cost, or None if that month cost
        nothing.
        """
        previous = self.outlook.previous_total
        return round(100 * (self.outlook.forecast - previous) / previous) if previous > 0 else None

    @property
    def previous_line(self) -> str:
        """The points of the previous month's line, for an SVG polyline."""
        return " ".join(
            f"{self.x(index + 0.5)},{self.y(day.previous)}"
            for index, day in enumerate(self.days)
            if day.previous is not None
        )

    def x(self, days: float) -> float:
        return round(100 * days / len(self.days), 2)

    def y(self, nanos: int) -> float:
        return round(100 - self.height(nanos), 2)

    def height(self, nanos: int) -> float:
        return round(100 * max(nanos, 0) / self.ticks[-1], 2)

    def tick_text(self, nanos: int) -> str:
        return f"{nanos / NANOS:,.{2 if self.ticks[1] % NANOS else 0}f}"


def month_chart(bill: Bill) -> MonthChart | None:
    """Builds the month's chart from a bill. Returns None if the bill has no `outlook`, or if nothing has cost
    any money.
    """
    outlook = bill.outlook
    if outlook is None or not (outlook.forecast or outlook.previous_total):
        return None
    month = DayRange.month(bill.today)
    before = month.neighbours()[0]
    days = []
    for index in range(month.last.day):
        day = month.first + timedelta(index)
        previous = outlook.previous_days.get(before.first + timedelta(index), 0)
        spent = bill.days.get(day, {}).get(COST, 0)
        to_come = outlook.remaining_days.get(day, 0)
        days.append(ChartDay(day, spent, to_come, previous if index < before.last.day else None))
    highest = max(max(day.spent + day.to_come, day.previous or 0) for day in days)
    ticks = ticks_up_to(max(highest / NANOS, 0.05))
    return MonthChart(
        spent=bill.total.rounded_cost if bill.total else 0,
        hourly=bill.in_use_total.running.get(COST, 0) if bill.in_use_total else 0,
        outlook=outlook,
        days=days,
        ticks=[round(tick * NANOS) for tick in ticks],
    )
