"""Draws the shapes of charts and sparklines as SVG, using the leather library.

The SVG contains only coordinates, and no text, styles or scripts. The templates add the labels, so that they
are escaped and keep their size when the shapes are stretched. The style sheet sets the colours through each
series' CSS class.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import localcontext
from itertools import accumulate
from typing import Any, Final
from xml.etree.ElementTree import tostring

from leather import Columns, Line, Linear, Ordinal, Series

_SIZE: Final = 1000
"""The width and height of the templates' `viewBox`."""
_DIGITS: Final = 5
_COLOUR: Final = "currentColor"
_UNIT_SCALE: Final = Linear(0, 1)


@dataclass(frozen=True, slots=True)
class Drawing:
    """The shapes of a chart, as SVG.

    `series` contains the SVG for each data series, and `levels` the SVG for each horizontal line. `ticks` are
    the values on the y axis, evenly spaced from 0 upwards.
    """

    series: Sequence[str]
    levels: Sequence[str]
    ticks: Sequence[float]


def draw(series: Sequence[Sequence[float]], levels: Sequence[float], *, stacked: bool) -> Drawing:
    """Draws data series as lines or as stacked columns, and adds a horizontal line at each of the `levels`.

    All series must have the same length. When they are stacked, each series' columns reach all the way down
    to 0, and would hide the series below. The caller must therefore paint the last series first.
    """
    if stacked:
        series = list(zip(*map(accumulate, zip(*series, strict=True)), strict=True))
    scale = _scale_up_to(max([*map(max, series), *levels], default=0))
    return Drawing(
        [_columns(values, scale) if stacked else _centred_line(values, scale) for values in series],
        [_line([(0, level), (1, level)], scale) for level in levels],
        [float(tick) for tick in scale.ticks()],
    )


def ticks_up_to(highest: float) -> list[float]:
    """Returns round, evenly spaced values for an axis, from 0 to at least `highest`."""
    return [float(tick) for tick in _scale_up_to(highest).ticks()]


def _scale_up_to(highest: float) -> Any:
    # leather fails if a tick has more digits than the decimal context allows, and a budget can be as high as 1e100.
    with localcontext() as context:
        context.prec += len(str(int(highest)))
        return Linear(0, highest)


def sparkline(values: Sequence[float]) -> str:
    """Draws the values as a line, with 0 at the bottom and the highest value at the top.

    There must be at least two values.
    """
    top = max(values) or 1
    last = len(values) - 1
    return _line([(index / last, value / top) for index, value in enumerate(values)], _UNIT_SCALE)


def _columns(values: Sequence[float], scale: Any) -> str:
    points = [(str(index), value) for index, value in enumerate(values)]
    return _svg(Columns(_COLOUR), points, Ordinal([name for name, _ in points]), scale)


def _centred_line(values: Sequence[float], scale: Any) -> str:
    return _line(
        [((index + 0.5) / len(values), value) for index, value in enumerate(values)], scale
    )


def _line(points: Sequence[tuple[float, float]], scale: Any) -> str:
    return _svg(Line(_COLOUR), points, _UNIT_SCALE, scale)


def _svg(shape: Any, points: Sequence[tuple[object, float]], x_scale: Any, y_scale: Any) -> str:
    # leather computes with decimals, and would print 28 digits of each coordinate.
    with localcontext(prec=_DIGITS):
        group = shape.to_svg(_SIZE, _SIZE, x_scale, y_scale, Series(points), None)
    return tostring(group, encoding="unicode")
