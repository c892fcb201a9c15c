"""Formats benchmark results as Markdown tables, and prints progress messages."""

import sys
from collections import defaultdict
from collections.abc import Sequence
from datetime import UTC, datetime
from math import inf
from statistics import median


class Table:
    """A table of results. It collects one value per server and round, and shows the median of the rounds.

    The ratio columns divide the first server's value by another server's. Ratios are computed for each round
    before taking their median, because a machine's speed varies less within a round than over a whole run.
    """

    def __init__(self, title: str, servers: Sequence[str], *, ratios: bool = True) -> None:
        self.notes: list[str] = []
        self._title = title
        self._servers = servers
        self._ratios = ratios
        self._rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))

    def add(self, row: str, server: str, value: float) -> None:
        self._rows[row][server].append(value)

    def sort_largest_first(self) -> None:
        """Orders the rows by the first server's values. Rows without one come first."""
        first = self._servers[0]
        for row in sorted(self._rows, key=lambda row: -median(self._rows[row][first] or [inf])):
            self._rows[row] = self._rows.pop(row)

    def markdown(self, *, ratios: bool = True) -> str:
        others = self._servers[1:] if self._ratios and ratios else []
        header = [self._title, *self._servers, *(f"ratio to {other}" for other in others)]
        lines = [header, ["---", *["---:"] * (len(header) - 1)]]
        for row, values in self._rows.items():
            columns = [values[server] for server in self._servers]
            cells = [_number(median(column)) if column else "" for column in columns]
            cells += [_ratio(columns[0], values[other]) for other in others]
            lines.append([row, *cells])
        table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
        notes = "".join(f"* {note}\n" for note in self.notes)
        return f"{table}\n{notes}" if notes else table


def say(progress: str) -> None:
    print(f"{datetime.now(UTC):%T} {progress}", file=sys.stderr)


def _number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 or value == round(value) else f"{value:.1f}"


def _ratio(first: Sequence[float], second: Sequence[float]) -> str:
    """Returns the median ratio, followed by the range if there were several rounds."""
    ratios = [ours / theirs for ours, theirs in zip(first, second, strict=False) if theirs]
    if not ratios:
        return ""
    spread = f" ({min(ratios):.2f} to {max(ratios):.2f})" if len(ratios) > 1 else ""
    return f"{median(ratios):.2f}{spread}"
