"""Writes tables as CSV that is safe to open in a spreadsheet."""

import re
from collections.abc import Iterable
from typing import Final

_FORMULA: Final = re.compile(r"\s*[=+\-@\uff1d\uff0b\uff0d\uff20]|[\t\r\n]")
"""The starts of cells that spreadsheets evaluate, in ASCII and in full width."""
_NUMBER: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?")


def csv_text(rows: Iterable[Iterable[object]]) -> str:
    """Returns RFC 4180 text. A cell that could be taken for a formula begins with an apostrophe.

    All cells are quoted, since a spreadsheet that splits at semicolons would otherwise find new cells in them.
    The exception is None, which is written as nothing at all, so that importers can tell a null from an empty string.
    """
    return "".join(",".join(map(_field, row)) + "\r\n" for row in rows)


def _field(cell: object) -> str:
    if cell is None:
        return ""
    text = str(cell)
    if _FORMULA.match(text) and not _NUMBER.fullmatch(text):
        text = f"'{text}"
    escaped = text.replace('"', '""')
    return f'"{escaped}"'
