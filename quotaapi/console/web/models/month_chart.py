"""Lays out the cost chart in the overview.

The chart shows the daily cost of this month and of the previous month. It also shows a forecast for the rest
of this month.

Amounts are in nanos of the currency.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta

from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.metric_names import COST
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import ZERO
from quotaapi.console.model.bill_values import Bill, PreviousMonth
from quotaapi.console.model.periods import HOURS_PER_MONTH, DayRange
from quotaapi.console.text.display import estimate_text
from quotaapi.console.web.models.plot import Plot, Shape, period_plot, period_points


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

    `hourly` is the hourly cost of everything that is running now.
    """

    spent: int
    hourly: int
    forecast: int
    previous_total: int
    days: Sequence[ChartDay]
    currency: str
    is_comparable: bool = True

    @property
    def previous_month(self) -> date:
        return self.days[0].date - timedelta(1)

    @property
    def has_history(self) -> bool:
        """Whether at least about one day of spending has been recorded.

        Before that, the hourly cost is the only meaningful figure.
        """
        return bool(self.previous_total) or self.spent >= self.hourly * 24

    @property
    def monthly(self) -> int:
        """The cost of an average month at the current rate."""
        return self.hourly * HOURS_PER_MONTH

    @property
    def change(self) -> int | None:
        """The change from the previous month's cost to this month's forecast, in percent.

        It is negative for a decrease, and None if the previous month cost nothing or has incomplete records.
        """
        previous = self.previous_total
        return round(100 * (self.forecast - previous) / previous) if previous > 0 and self.is_comparable else None

    @property
    def plot(self) -> Plot:
        spent = period_points([day.spent / NANOS for day in self.days])
        to_come = period_points([day.to_come / NANOS for day in self.days], below=spent)
        shapes = [
            Shape("columns", "series-1", spent, "Cost per day"),
            Shape("columns", "series-1 faint", to_come, "Forecast"),
        ]
        if total := self.previous_total:
            points = period_points([(day.previous or 0) / NANOS for day in self.days])
            name = f"{self.previous_month:%B}: {self._money(total)}"
            shapes.append(Shape("line", "reference", points[: self.previous_month.day], name))
        days = [day.date for day in self.days]
        labels = {index: f"{day.day} {day:%b}" for index, day in enumerate(days) if index % 7 == 0}
        linked = {index: DayRange(day.date, day.date) for index, day in enumerate(self.days) if day.spent}
        return period_plot(shapes, labels, list(map(self._tooltip, self.days)), linked, is_money=True)

    def _tooltip(self, day: ChartDay) -> list[str]:
        lines = [f"{day.date:%a} {day.date.day} {day.date:%b}"]
        if day.spent or not day.to_come:
            lines.append(f"Spent: {self._money(day.spent)}")
        if day.to_come:
            lines.append(f"Still to come: {estimate_text(day.to_come)} {self.currency}".rstrip())
        if self.previous_total and day.previous is not None:
            lines.append(f"{day.date.day} {self.previous_month:%B}: {self._money(day.previous)}")
        return lines

    def _money(self, nanos: int) -> str:
        return f"{PlainUnit.of(COST).text(nanos)} {self.currency}".rstrip()


def month_chart(bill: Bill, hourly: int) -> MonthChart | None:
    """Builds the chart from this month's bill. Returns None if nothing has cost money."""
    forecast = bill.forecast
    last_month = bill.previous_month or PreviousMonth(ZERO, {})
    if forecast is None or not (forecast.cost or last_month.cost):
        return None
    month = DayRange.month(bill.today)
    before = month.neighbours()[0]
    days = []
    for index in range(month.last.day):
        day = month.first + timedelta(index)
        previous = last_month.days.get(before.first + timedelta(index), 0)
        spent = bill.period_days.get(day, 0)
        to_come = forecast.remaining_days.get(day, 0)
        days.append(ChartDay(day, spent, to_come, previous if index < before.last.day else None))
    return MonthChart(
        spent=bill.spent,
        is_comparable=bill.total.cost_change is not None,
        hourly=hourly,
        forecast=forecast.cost,
        previous_total=last_month.cost,
        days=days,
        currency=bill.currency,
    )
