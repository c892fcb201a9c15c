"""Describes a chart as plain data. The macro `show` in `templates/plot.html` draws it as SVG.

A position on the x axis is a fraction of the chart's width, from 0 to 1. An amount on the y axis is in the
unit that the user sees, such as euros or GiB. The SVG contains no styles or scripts, because the
Content-Security-Policy forbids them. Instead, the style sheet colours each shape by its CSS classes.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from itertools import count
from typing import Final, Literal, NamedTuple

from quotaapi.console.model.periods import DayRange

_MAX_INTERVALS: Final = 5
"""The maximum number of intervals between the ticks of the y axis."""


class Point(NamedTuple):
    """A point of a shape. For a column, `x` is its centre, and it reaches from `base` up to `amount`."""

    x: float
    amount: float
    base: float = 0


@dataclass(frozen=True, slots=True)
class Shape:
    """One data series. `style` contains its CSS classes. If it has a `name`, it appears in the legend.

    An `area` is filled from its line down to the x axis.
    """

    kind: Literal["columns", "line", "area", "dots"]
    style: str
    points: Sequence[Point]
    name: str = ""


@dataclass(frozen=True, slots=True)
class Tooltip:
    """The lines of text that appear while the pointer is between the positions `start` and `end`.

    If `days` is set, a click there shows what ran on those days.
    """

    start: float
    end: float
    lines: Sequence[str]
    days: DayRange | None = None


@dataclass(frozen=True, slots=True)
class YAxis:
    """A y axis. Its `ticks` are round amounts, evenly spaced from 0 upwards."""

    ticks: Sequence[Decimal]
    is_money: bool

    @classmethod
    def up_to(cls, highest: float, *, is_money: bool = False) -> YAxis:
        """Returns an axis that reaches at least `highest`. Its ticks are 1, 2 or 5 times a power of ten apart."""
        finest = -2 if is_money else -3
        steps = (Decimal(digit).scaleb(power) for power in count(finest) for digit in (1, 2, 5))
        step = next(step for step in steps if float(step * _MAX_INTERVALS) >= highest)
        intervals = next(number for number in count(1) if float(step * number) >= highest)
        return cls([step * number for number in range(intervals + 1)], is_money)

    @property
    def top(self) -> float:
        return float(self.ticks[-1])

    def y(self, amount: float | Decimal) -> float:
        """Returns the distance of an amount from the top edge, in percent. Negative amounts are drawn at 0."""
        return round(100 - 100 * max(float(amount), 0) / self.top, 2)

    def text(self, tick: Decimal) -> str:
        has_cents = self.is_money and self.ticks[1] < 1
        return f"{tick:,.2f}" if has_cents else f"{tick.normalize():,f}"

    def path(self, points: Iterable[Point]) -> str:
        """Formats points for an SVG polyline in a `viewBox` of 100 by 100."""
        return " ".join(f"{100 * point.x:.2f},{self.y(point.amount)}" for point in points)


@dataclass(frozen=True, slots=True)
class Plot:
    """A chart that is ready to be drawn.

    Later `shapes` are drawn on top of earlier ones. `labels` are the texts of the x axis, keyed by position.
    """

    axis: YAxis
    shapes: Sequence[Shape]
    labels: Mapping[float, str]
    tooltips: Sequence[Tooltip]


def period_plot(
    shapes: Sequence[Shape],
    labels: Mapping[int, str],
    tooltips: Sequence[Sequence[str]],
    linked: Mapping[int, DayRange],
    *,
    is_money: bool,
) -> Plot:
    """Returns a chart whose x axis is divided into equal periods, such as days.

    `tooltips` contains the lines of text for each period. `linked` contains the days of the periods that can be
    clicked. Like `labels`, it is keyed by the index of a period.
    """
    periods = len(tooltips)
    highest = max((point.amount for shape in shapes for point in shape.points), default=0)
    return Plot(
        YAxis.up_to(highest, is_money=is_money),
        shapes,
        {(index + 0.5) / periods: text for index, text in labels.items()},
        [
            Tooltip(index / periods, (index + 1) / periods, lines, linked.get(index))
            for index, lines in enumerate(tooltips)
        ],
    )


def period_points(amounts: Sequence[float], below: Sequence[Point] = ()) -> list[Point]:
    """Returns a point in the middle of each period. To stack columns, pass the points that are `below` them."""
    # A credit can make a column negative. It isn't drawn, and must not pull the next one over those below it.
    bases = [max(point.amount, point.base) for point in below] or [0] * len(amounts)
    return [
        Point((index + 0.5) / len(amounts), base + amount, base)
        for index, (amount, base) in enumerate(zip(amounts, bases, strict=True))
    ]


def level_line(style: str, amount: float, name: str) -> Shape:
    """Returns a horizontal line across the whole chart, for example for a limit."""
    return Shape("line", style, (Point(0, amount), Point(1, amount)), name)
