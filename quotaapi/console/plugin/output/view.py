"""Prints the plugin's output, which is wrapped and colored on a terminal, and uses plain columns when it's piped."""

import textwrap
from collections.abc import Iterable, Mapping, Sequence
from itertools import zip_longest
from typing import Final

from rich.console import Console
from rich.segment import Segment, Segments
from rich.text import Text

from quotaapi.console.text.display import one_line, visible

Row = Mapping[str, str]
"""A table row, which maps column names to the text of their cells."""

GAP: Final = 3
"""The space between columns, in terminal cells."""


def note(text: str) -> None:
    """Prints a message to standard error."""
    View(Console(stderr=True)).line(text)


class View:
    """Prints lines and tables. Names are never truncated or split, so that they can be copied.

    A `wide` view prints plain tables with all their columns, even on a terminal.
    """

    def __init__(self, console: Console | None = None, *, wide: bool = False, headers: bool = True) -> None:
        self._console = console or Console(highlight=False, emoji=False)
        self.wide = wide
        self.headers = headers
        self.is_terminal = self._console.is_terminal and not wide
        self.width = self._console.width
        self._printed_lines = 0

    def line(self, text: str, *, hanging: int = 0, style: str = "") -> None:
        """Prints text, wrapping it between words if the output is a terminal.

        Continuation lines are indented by `hanging` spaces. A leading newline prints an empty line first. Other
        newlines become spaces, because the text may quote a tenant or a member.
        """
        if text.startswith("\n"):
            self.styled(Text())
        for part in self._wrapped(text.removeprefix("\n"), hanging):
            self.styled(Text(part, style=style))

    def _wrapped(self, text: str, hanging: int = 0) -> list[str]:
        line = one_line(text)
        if not self.is_terminal or len(line) <= self.width:
            return [line]
        return textwrap.wrap(
            line, self.width, subsequent_indent=" " * hanging, break_long_words=False, break_on_hyphens=False
        )

    def styled(self, text: Text) -> None:
        """Prints one line without wrapping it, and escapes its control characters."""
        text.plain = one_line(text.plain)
        self._console.print(text, soft_wrap=True)
        self._printed_lines += 1

    def warn(self, text: str) -> None:
        """Prints a warning to standard error, which shares the screen with this view."""
        warning = f"Warning: {text}"
        note(warning)
        self._printed_lines += len(self._wrapped(warning))

    def free_lines(self, remarks: Iterable[str]) -> int:
        """Returns how many more lines fit on the screen, if some `remarks` and the shell's prompt follow them."""
        following = sum(len(self._wrapped(remark, hanging=2)) for remark in remarks) + 1
        return self._console.height - self._printed_lines - following

    def fields(self, fields: Sequence[tuple[str, str]]) -> None:
        """Prints name and value pairs as aligned lines, skipping empty values."""
        width = max(len(name) for name, _ in fields) + GAP
        for name, text in fields:
            if text:
                self.line(f"{name:{width}}{_cell(text)}", hanging=width)

    def remark(self, text: str) -> None:
        """Prints a sentence below a table.

        With `--no-headers`, the output is probably read by a script, so the sentence goes to standard error
        instead.
        """
        if self.headers:
            self.line(text, hanging=2)
        else:
            note(text)

    def columns(self, rows: Sequence[Row], *, below: Sequence[str] = ()) -> None:
        """Prints a table in kubectl's style, regardless of its width.

        `below` can contain a line to print under each row.
        """
        lines = _lines(rows) if rows else []
        skipped = 0 if self.headers else 1
        widths = _widths(lines[skipped:])
        waiting = []
        for cells, extra in list(zip_longest(lines, ["", *below] if rows else []))[skipped:]:
            waiting.append((" " * GAP).join(map(str.ljust, cells, widths, strict=False)).rstrip())
            if extra:
                self._plain(waiting)
                waiting = []
                self.line(f"  {_cell(extra)}", hanging=2, style="dim")
        self._plain(waiting)

    def _plain(self, lines: Sequence[str]) -> None:
        """Like `styled`, for lines without styles. It prints them at once, because a table can have thousands."""
        self._console.print(Segments([Segment(f"{one_line(line)}\n") for line in lines]), soft_wrap=True)
        self._printed_lines += len(lines)

    def narrowed(self, rows: Sequence[Row], *, keep: int, ranked: Sequence[str] = (), remark: str = "") -> None:
        """Prints a table, and hides the columns that don't fit on the terminal.

        The first `keep` columns are always shown, and a note says how many were hidden. The other columns are
        added from left to right while they fit. To give them a different priority, list them in `ranked`,
        most important first.

        `remark` names a final column that contains free text. On a terminal, that text is printed below its
        row rather than in a column.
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
    """Collapses text onto one line, so that user input such as a request's reason can't imitate another table row."""
    return " ".join(visible(text).split())
