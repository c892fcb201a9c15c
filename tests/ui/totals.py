"""Finds the totals on a page of the web UI, and compares each with the sum of its rows, exactly as they are displayed."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from decimal import Decimal
from xml.etree.ElementTree import Element

from tests.ui.reader import text_of

_NUMBER = re.compile(r"-?[0-9][0-9,]*(\.[0-9]+)?")
_COST_IN_ALL = re.compile(r"Cost .* · ([0-9,.]+)")
_TOTAL_COLUMN = re.compile("Total|All [a-z]+")


@dataclass(frozen=True, slots=True)
class Comparison:
    """A total, and the numbers on the same page that belong to it."""

    what: str
    total: Decimal
    parts: Sequence[Decimal]

    @property
    def adds_up(self) -> bool:
        return self.total == sum(self.parts)


def number_in(text: str) -> Decimal:
    """Returns the number that a cell begins with. A dash, and an amount that is too small to show, count as 0."""
    found = _NUMBER.match(text)
    return Decimal(found[0].replace(",", "")) if found else Decimal(0)


def comparisons(page: Element) -> Iterator[Comparison]:
    """Yields every total of a page: a table's last row, a table's last column, and a headline that repeats a column."""
    columns: dict[str, list[Decimal]] = {}
    for table in page.iter("table"):
        headings, *rows = table.iter("tr")
        titles = [text_of(cell[0] if len(cell) else cell) for cell in headings]
        texts = [[text_of(cell) for cell in row] for row in rows]
        if texts and texts[-1][0] == "Total":
            for index, title in enumerate(titles):
                if _NUMBER.match(texts[-1][index]):
                    columns[title] = [number_in(row[index]) for row in texts[:-1]]
                    yield Comparison(f"column {title}", number_in(texts[-1][index]), columns[title])
        if _TOTAL_COLUMN.fullmatch(titles[-1]):
            for name, *parts, total in texts:
                yield Comparison(f"row {name}", number_in(total), list(map(number_in, parts)))
    yield from _chart_totals(page)
    for element in page.iter():
        title = element.get("data-total-of", "")
        if title in columns:
            yield Comparison(f"headline {title}", number_in(text_of(element)), columns[title])


def _chart_totals(page: Element) -> Iterator[Comparison]:
    """Yields the cost that a chart names as its total, with the cost of each of its periods."""
    for table in page.iter("table"):
        if found := _COST_IN_ALL.match(table.get("aria-label", "")):
            _, *rows = table.iter("tr")
            yield Comparison(
                "chart", number_in(found[1]), [number_in(text_of(row[-1])) for row in rows]
            )


def wrong_totals(page: Element) -> list[Comparison]:
    return [comparison for comparison in comparisons(page) if not comparison.adds_up]
