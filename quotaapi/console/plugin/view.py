"""Prints the plugin's output: wrapped and colored on a terminal, plain columns in a pipe."""

import textwrap
from collections.abc import Mapping, Sequence
from itertools import zip_longest
from typing import Final

from rich.console import Console
from rich.text import Text

from quotaapi.console.display import visible

Row = Mapping[str, str]
"""The cells of a row by the names of their columns."""

GAP: Final = 3
"""The space between columns, in terminal cells."""


def note(text: str) -> None:
    """Prints a message to standard error."""
    View(Console(stderr=True)).line(text)


class View:
    """Prints lines and tables. Names are never cut or split, so that they can be copied.

    A `wide` view prints plain tables with all their columns, even on a terminal.
    """

    def __init__(
        self, console: Console | None = None, *, wide: bool = False, headers: bool = True
    ) -> None:
        self._console = console or Console(highlight=False, emoji=False)
        self.wide = wide
        self.headers = headers
        self.is_terminal = self._console.is_terminal and not wide
        self.width = self._console.width

    def line(self, text: str, *, hanging: int = 0, style: str = "") -> None:
        """Prints text. A terminal gets it wrapped between words, with further lines indented by `hanging`."""
        for line in visible(text).split("\n"):
            parts = [line]
            if self.is_terminal and len(line) > self.width:
                parts = textwrap.wrap(
                    line,
                    self.width,
                    subsequent_indent=" " * hanging,
                    break_long_words=False,
                    break_on_hyphens=False,
                )
            self.styled(Text("\n".join(parts), style=style))

    def styled(self, text: Text) -> None:
        self._console.print(text, soft_wrap=True)

    def fields(self, fields: Sequence[tuple[str, str]]) -> None:
        """Prints a line for each name and text, unless the text is empty."""
        width = max(len(name) for name, _ in fields) + GAP
        for name, text in fields:
            if text:
                self.line(f"{name:{width}}{_cell(text)}", hanging=width)

    def remark(self, text: str) -> None:
        """Prints a sentence about the table above. With `--no-headers` it goes to standard error, away from scripts."""
        if self.headers:
            self.line(text, hanging=2)
        else:
            note(text)

    def columns(self, rows: Sequence[Row], *, below: Sequence[str] = ()) -> None:
        """Prints a table as kubectl does, however wide it is. `below` may have a line to print under each row."""
        lines = _lines(rows) if rows else []
        skipped = 0 if self.headers else 1
        widths = _widths(lines[skipped:])
        for cells, extra in list(zip_longest(lines, ["", *below] if rows else []))[skipped:]:
            self.styled(Text((" " * GAP).join(map(str.ljust, cells, widths)).rstrip()))
            if extra:
                self.line(f"  {_cell(extra)}", hanging=2, style="dim")

    def narrowed(
        self, rows: Sequence[Row], *, keep: int, ranked: Sequence[str] = (), remark: str = ""
    ) -> None:
        """Prints the first `keep` columns, and as many more as fit on a terminal. A note counts the hidden ones.

        `ranked` lists the columns from the most important to the least, if that is not their order.
        `remark` names a last column of free text. On a terminal, that text is printed below its row instead.
        """
        widths = dict(zip(rows[0], _widths(_lines(rows)), strict=True))
        widths.pop(remark, None)
        shown = set(list(widths)[:keep])
        for name in ranked or widths:
            needed = sum(widths[column] + GAP for column in {*shown, name}) - GAP
            if needed <= self.width or not self.is_terminal:
                shown.add(name)
        hidden = len(widths) - len(shown)
        remarks = [row.get(remark, "") for row in rows]
        if any(remarks) and not self.is_terminal:
            shown.add(remark)
        self.columns(
            [{name: row[name] for name in row if name in shown} for row in rows],
            below=remarks if self.is_terminal else (),
        )
        if hidden:
            note(f"Use -o wide to see {hidden} more column{'s' if hidden > 1 else ''}.")


def _lines(rows: Sequence[Row]) -> list[list[str]]:
    return [[*map(str.upper, rows[0])], *([*map(_cell, row.values())] for row in rows)]


def _widths(lines: Sequence[Sequence[str]]) -> list[int]:
    return [max(map(len, column)) for column in zip(*lines, strict=True)]


def _cell(text: str) -> str:
    """Puts the text on one line, so that a reason cannot imitate another row."""
    return " ".join(visible(text).split())
