"""Markdown tables that compare servers or loads, and messages about progress."""

import sys
from collections import defaultdict
from collections.abc import Sequence
from statistics import median


class Table:
    """Collects the values of several servers, one for each round, and shows their medians.

    A ratio divides the first server's value by another's. It is the median of the rounds' ratios, since a machine's
    speed changes less within a round than during a run.
    """

    def __init__(self, title: str, servers: Sequence[str], *, ratios: bool = True) -> None:
        self._title = title
        self._servers = servers
        self._ratios = ratios
        self._rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))

    def add(self, row: str, server: str, value: float) -> None:
        self._rows[row][server].append(value)

    def markdown(self) -> str:
        others = self._servers[1:] if self._ratios else []
        head = [self._title, *self._servers, *(f"ratio to {other}" for other in others)]
        lines = [head, ["---", *["---:"] * (len(head) - 1)]]
        for row, values in self._rows.items():
            columns = [values[server] for server in self._servers]
            cells = [_number(median(column)) if column else "" for column in columns]
            ratios = [_ratio(columns[0], values[other]) for other in others]
            lines.append([row, *cells, *ratios])
        return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def say(progress: str) -> None:
    print(progress, file=sys.stderr)


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 10 or value == round(value) else f"{value:.1f}"


def _ratio(first: Sequence[float], second: Sequence[float]) -> str:
    """Returns the median ratio, followed by the range if there were several rounds."""
    ratios = [ours / theirs for ours, theirs in zip(first, second, strict=False) if theirs]
    if not ratios:
        return ""
    spread = f" ({min(ratios):.2f} to {max(ratios):.2f})" if len(ratios) > 1 else ""
    return f"{median(ratios):.2f}{spread}"
