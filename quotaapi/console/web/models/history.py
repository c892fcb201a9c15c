"""Converts a daily bill into the data for charts.

The API reports each day's spending, which is usage multiplied by hours. Dividing it by the hours in that day
gives the average usage, which can be compared with a limit. The results are only used for display, so they
are floats.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, timedelta
from typing import Final

from admission.quota.model.spending import added
from apis.garden.v1beta1.common.amounts import GIBI, PlainUnit, rounded_parts
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.metric_nouns import metric_title
from apis.garden.v1beta1.quotas.budget import unit_suffix
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import ZERO, NanoHours
from quotaapi.console.model.bill_values import Bill, BillRow
from quotaapi.console.model.periods import DayRange
from quotaapi.console.text.display import day_text
from quotaapi.console.web.models.plot import Plot, Point, Shape, level_line, period_plot, period_points

MAX_SERIES: Final = 6
"""The maximum number of series, because more colours are hard to tell apart. Further namespaces are merged
into one series.
"""

_MOST_COLUMNS: Final = 100
"""A chart with more days than this shows one column per week."""
_X_LABELS: Final = 5
_WEEK: Final = 7


def daily_totals(bill: Bill) -> Bill:
    """Returns a bill whose rows are the totals of its days."""
    by_date = {day: {**spent, COST: bill.period_days[day]} for day, spent in bill.days.items()}
    return replace(bill, rows=[BillRow("Total", spent, ZERO, spent, {}, day) for day, spent in by_date.items()])


class History:
    """The daily spending of each group in a bill, such as a namespace, with the corrections for the same period.

    `pages` are the pages of a daily bill that covers `period`. The period must not end after today. If it
    ends today, `ongoing` is true, which means that the last day is incomplete.
    """

    def __init__(self, period: DayRange, pages: Sequence[Bill]) -> None:
        now = pages[-1].as_of
        self.first = period.first
        self.last = period.last
        self.today = now.date()
        self.currency = pages[-1].currency
        self.units = {metric: unit for page in pages for metric, unit in page.units.items()}
        self.ongoing = period.last == self.today
        seconds_today = max(1, now.hour * 3600 + now.minute * 60 + now.second)
        self.hours = [24.0] * (period.last - period.first).days
        self.hours.append(seconds_today / 3600 if self.ongoing else 24.0)
        self.groups = defaultdict[str, dict[int, Mapping[str, NanoHours]]](dict)
        for row in (row for page in pages for row in page.rows):
            if row.day and not (row.correction and row.correction.period.first < self.first):
                days = self.groups[row.name]
                index = (row.day - self.first).days
                days[index] = added(days[index], row.spent) if index in days else row.spent

    def totals(self, metric: str) -> dict[str, float]:
        """Returns each group's total spending, highest first. Groups that spent nothing are left out."""
        spent = {name: sum(self.spent(metric, name)) for name in self.groups}
        ranked = sorted(filter(spent.get, spent), key=lambda name: -spent[name])
        return {name: spent[name] for name in ranked}

    def metrics(self) -> set[str]:
        """Returns the metrics for which there is any spending."""
        days = (amounts for group in self.groups.values() for amounts in group.values())
        return {metric for amounts in days for metric in amounts}

    def unit(self, metric: str) -> int:
        unit = self.units.get(metric) or PlainUnit.of(metric)
        return GIBI if unit.is_size else 1

    def spent(self, metric: str, group: str) -> list[float]:
        """Returns a group's spending on each day. Sizes are in GiB hours."""
        days = [0.0] * len(self.hours)
        nanos = NANOS * self.unit(metric)
        for index, amounts in self.groups.get(group, {}).items():
            days[index] = amounts.get(metric, 0) / nanos
        return days

    def combined(self, metric: str, namespaces: Iterable[str], *, shared: bool) -> list[float]:
        """Combines the daily spending of several namespaces into one series.

        If the namespaces share a limit, each day's value is the sum of their spending. Otherwise it is the
        highest spending of any one namespace.
        """
        days = zip([0.0] * len(self.hours), *(self.spent(metric, namespace) for namespace in namespaces), strict=True)
        return [sum(day) if shared else max(day) for day in days]


@dataclass(frozen=True, slots=True)
class ChartLine:
    """A horizontal line at a usage of `nanos`, such as a limit."""

    name: str
    nanos: int


@dataclass(frozen=True, slots=True)
class Chart:
    """A chart of one metric over time.

    The x axis is divided into periods of `step` days, which is either a day or a week. Each series has one
    value per period. That value is the average usage or, for `cost`, the money spent.

    * `total` is the spending of all namespaces over all periods.
    * `currency` is the suffix for amounts of money, such as " EUR".
    * `remark` is appended to the label of the last period. It is "so far" if that period includes today, "in
      part" if it is less than a full week, and otherwise empty.
    """

    metric: str
    is_size: bool
    total: float
    step: int
    periods: Sequence[date]
    last_day: date
    series: Mapping[str, Sequence[float]]
    levels: Mapping[str, float]
    stacked: bool
    currency: str
    remark: str

    @property
    def plot(self) -> Plot:
        shapes = []
        points: list[Point] = []
        for number, (name, values) in enumerate(self.series.items(), 1):
            points = period_points(values, below=points if self.stacked else ())
            shapes.append(Shape("columns" if self.stacked else "line", f"series-{number}", points, name))
        rate = f"{self.currency} a {'day' if self.step == 1 else 'week'}"
        for number, (name, value) in enumerate(self.levels.items(), 1):
            text = f"{name}: {self.text(value)}{rate if self.metric == COST else ''}"
            shapes.append(level_line(f"level-{number}", value, text))
        columns = self.columns.items()
        tooltips = [
            [self.period(index), *(f"{name}: {self.text(values[index])}" for name, values in columns)]
            for index in range(len(self.periods))
        ]
        is_money = self.metric == COST
        linked = {
            index: DayRange(first, min(first + timedelta(self.step - 1), self.last_day))
            for index, first in enumerate(self.periods)
            if is_money and any(values[index] for values in self.series.values())
        }
        return period_plot(shapes, self._x_labels(), tooltips, linked, is_money=is_money)

    @property
    def caption(self) -> str:
        period = "day" if self.step == 1 else "week"
        if self.metric == COST:
            last = self.remark and f" (the last {period} is incomplete)"
            return f"Cost per {period}{last} · {self.text(self.total)}{self.currency} in total"
        unit = " in GiB" if self.is_size else ""
        hours = "GiB hours" if self.is_size else "hours"
        total = self.text(round(self.total) if self.total >= 10 else self.total)
        return f"{metric_title(self.metric)}{unit}, average per {period} · {total} {hours} in total"

    @property
    def columns(self) -> Mapping[str, Sequence[float]]:
        """The chart's values as table columns.

        There is one column for each series, and one for their sum if they are stacked.

        The values are rounded so that the series add up to each period's sum, and the periods add up to the
        total.
        """
        if not self.stacked:
            return self.series
        periods = [[round(value * NANOS) for value in values] for values in zip(*self.series.values(), strict=True)]
        exact = list(map(sum, periods))
        is_fine = self.metric != COST and max(exact, default=0) < NANOS
        step = NANOS // (1000 if is_fine else 100)
        sums = rounded_parts(exact, step)
        parts = [rounded_parts(amounts, step, total) for amounts, total in zip(periods, sums, strict=True)]
        series = {name: [amounts[index] / NANOS for amounts in parts] for index, name in enumerate(self.series)}
        if len(series) < 2:
            return series
        return {**series, "Total": [nanos / NANOS for nanos in sums]}

    def period(self, index: int) -> str:
        day = self.periods[index]
        text = f"{'Week from' if self.step > 1 else format(day, '%a')} {day_text(day, self.periods[-1])}"
        return f"{text}, {self.remark}" if self.remark and day == self.periods[-1] else text

    def _x_labels(self) -> dict[int, str]:
        """Returns the labels of the x axis, keyed by the index of their period.

        There are few enough to fit on a phone's screen.
        """
        count = len(self.periods)
        if count <= _WEEK:
            return {index: f"{day:%a}" for index, day in enumerate(self.periods)}
        indexes = ((2 * number + 1) * count // (2 * _X_LABELS) for number in range(_X_LABELS))
        days = {index: self.periods[index] for index in indexes}
        return {index: f"{day:%b}" if self.step > 1 else day_text(day, day) for index, day in days.items()}

    def text(self, value: float) -> str:
        unit = PlainUnit.of(self.metric, in_bytes=self.is_size)
        if 0.001 <= value < 1 and not unit.is_money:  # small averages need three decimals
            return f"{round(value, 3):g}"
        return unit.text(round(value * unit.nanos))


def chart(history: History, metric: str, levels: Iterable[ChartLine], *, shared: bool) -> Chart:
    """Builds the chart for one metric. `levels` are horizontal lines to draw, such as the limit.

    The namespaces that spent the most get one series each. The remaining namespaces are merged into one
    series. Set `shared` if the namespaces share a limit. The series are then stacked.
    """
    totals = history.totals(metric)
    unit = history.unit(metric)
    names = list(totals)
    named = names if len(names) <= MAX_SERIES else names[: MAX_SERIES - 1]
    daily = {name: history.spent(metric, name) for name in named}
    if others := names[len(named) :]:
        name = f"{len(others)} others" if shared else f"Highest of {len(others)} others"
        daily[name] = history.combined(metric, others, shared=shared)
    step = 1 if len(history.hours) <= _MOST_COLUMNS else _WEEK
    starts = range(0, len(history.hours), step)
    hours = [1.0 if metric == COST else sum(history.hours[at : at + step]) for at in starts]
    series = {
        name: [sum(days[at : at + step]) / length for at, length in zip(starts, hours, strict=True)]
        for name, days in daily.items()
    }
    scale = 24 * step if metric == COST else 1
    lines = {level.name: level.nanos * scale / NANOS / unit for level in levels}
    periods = [history.first + timedelta(at) for at in starts]
    total = sum(totals.values())
    stacked = shared or len(series) == 1
    currency = unit_suffix(COST, history.currency)
    remark = "so far" if history.ongoing else "in part" if len(history.hours) % step else ""
    return Chart(metric, unit > 1, total, step, periods, history.last, series, lines, stacked, currency, remark)
