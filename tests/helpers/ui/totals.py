"""Finds the totals on a page of the web UI, and compares each with the sum of its rows, exactly as they are displayed.

The web UI computes a remainder row, such as "3 others", as the total minus the displayed rows. A table with
such a row therefore always adds up, even if its total is wrong. `remainders` compares that row with the rows
that it stands for.
"""

import re
from collections.abc import Iterator, Sequence
from copy import copy, deepcopy
from dataclasses import dataclass
from decimal import Decimal
from urllib.parse import parse_qsl, urlencode, urlsplit
from xml.etree.ElementTree import Element

from tests.helpers.ui.reader import Reader, text_of

_NUMBER = re.compile(r"[-+]?[0-9][0-9,]*(\.[0-9]+)?")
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
                    numbers = [number_in(row[index]) for row in texts[:-1]]
                    columns.setdefault(title, numbers)  # A headline belongs to the first table.
                    yield Comparison(f"column {title}", number_in(texts[-1][index]), numbers)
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
            yield Comparison("chart", number_in(found[1]), [number_in(text_of(row[-1])) for row in rows])


def wrong_totals(page: Element) -> list[Comparison]:
    return [comparison for comparison in comparisons(page) if not comparison.adds_up]


def remainders(page: Reader) -> Iterator[Comparison]:
    """Yields each number in a row such as "3 others", with the rows that it stands for.

    Those rows are read from all pages of the table, without a search. The row "All others" is skipped, because its rows
    aren't on any page.
    """
    page = _without_line_items(page)
    remainder = page.page.find(".//tr[@class='remainder']")
    if remainder is None or not _NUMBER.match(text_of(remainder[0])):
        return
    *shown, others, total = page.rows()
    hidden = list(_rows_of_all_pages(page))
    for row in shown:
        hidden.remove(row)
    name, *titles = others
    yield Comparison("number of others", number_in(others[name]), [Decimal(1)] * len(hidden))
    for title in titles:
        if total[title]:
            parts = [number_in(row[title]) for row in hidden]
            yield Comparison(f"others in column {title}", number_in(others[title]), parts)


def _without_line_items(page: Reader) -> Reader:
    """Returns a copy of the page whose first table is the view's main table."""
    reduced = copy(page)
    reduced.page = deepcopy(page.page)
    for items in reduced.page.findall(".//div[@id='items']"):
        items.clear()
    return reduced


def _rows_of_all_pages(page: Reader) -> Iterator[dict[str, str]]:
    search = page.page.find(".//main//input[@type='search']")
    assert search is not None, page.url
    key = search.attrib["name"]
    address = urlsplit(page.url)
    query = dict(parse_qsl(address.query, keep_blank_values=True)) | {key: "", f"{key}-page": "1"}
    other = copy(page)
    other.open(f"{address.path}?{urlencode(query)}")
    while True:
        other = _without_line_items(other)
        body = other.page.find(".//table[@class='sortable']/tbody")
        assert body is not None, other.url
        yield from other.rows()[: len(body)]
        if other.page.find(".//nav[@class='pages']/a[2][@aria-disabled='false']") is None:
            return
        other.press("Next")
