"""Writes tables as CSV that is safe to open in a spreadsheet, or to print on a terminal."""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from quotaapi.console.text.display import one_line

_FORMULA: Final = re.compile(r"\s*[=+\-@\uff1d\uff0b\uff0d\uff20]|[\t\r\n]")
"""Matches the start of a cell that a spreadsheet would evaluate as a formula, including the full-width characters."""
_INNER_FORMULA: Final = re.compile(r';(?=[\s"]*[=+\-@\uff1d\uff0b\uff0d\uff20])')
"""Matches a semicolon at which a spreadsheet could start a new cell with a formula."""
_NUMBER: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?")


def csv_text(rows: Iterable[Iterable[object]]) -> str:
    """Formats rows as RFC 4180 CSV.

    A cell that could be mistaken for a formula is prefixed with an apostrophe. The same is done after a semicolon,
    because a spreadsheet that only splits at semicolons ignores the quotes around a cell.

    All cells are quoted. The exception is None, which is written as an empty field without quotes, so that importers
    can tell a null from an empty string.
    """
    return "".join(",".join(["" if cell is None else _field(str(cell)) for cell in row]) + "\r\n" for row in rows)


@lru_cache(maxsize=1024)  # Most cells of a bill repeat one in a nearby row.
def _field(text: str) -> str:
    if _FORMULA.match(text) and not _NUMBER.fullmatch(text):
        text = f"'{text}"
    escaped = _INNER_FORMULA.sub(";'", one_line(text)).replace('"', '""')
    return f'"{escaped}"'
