"""A table with thousands of rows doesn't repeat the same work for each of them."""

from io import StringIO
from unittest.mock import patch

from rich.console import Console

from quotaapi.console.exports import csv_export
from quotaapi.console.plugin.output.view import View
from quotaapi.console.text.display import one_line


def test_the_rows_of_a_table_are_printed_at_once() -> None:
    output = StringIO()
    console = Console(file=output, width=10)

    with patch.object(console, "print", wraps=console.print) as printed:
        View(console).columns([{"Name": f"[b]cluster-{number}", "Kind": "a\x1bb"} for number in range(3)])

    assert output.getvalue() == "NAME           KIND\n" + "".join(f"[b]cluster-{n}   a[U+001B]b\n" for n in range(3))
    assert printed.call_count == 1


def test_a_cell_that_is_repeated_is_escaped_once() -> None:
    with patch.object(csv_export, "one_line", wraps=one_line) as escape:
        text = csv_export.csv_text([["=repeated", None]] * 3)

    assert text == '"\'=repeated",\r\n' * 3
    assert escape.call_count <= 1


def test_equal_numbers_keep_their_own_forms() -> None:
    assert csv_export.csv_text([[1, 1.0, True]]) == '"1","1.0","True"\r\n'
