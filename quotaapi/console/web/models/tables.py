"""Tables that can be sorted, filtered, paginated and exported.

The macro `show` in `templates/tables.html` renders them.

A table's state is kept in the URL's query, so everything works without JavaScript. For a table with
the key `quotas`:

    quotas=blue        only the rows that contain these words
    quotas-sort=-gpu   the key of the column to sort by; "-" for descending
    quotas-page=2      the page to show
    export=quotas      all matching rows as CSV, if the view passes the table to its template

A table can have a total, which comes from the server. The total also covers rows that aren't displayed,
because they are on other pages, are hidden by the filter, or were never read. One extra row shows the sum of
those rows, so that the displayed rows always add up to the total.

For the same reason, `summed_column` rounds all rows of a column together. Rounding each one separately could
make the sum differ by a few hundredths.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Literal

from apis.garden.v1beta1.common.amounts import PlainUnit, rounded_parts
from quotaapi.console.text.display import visible
from quotaapi.console.web.models.paging import PAGE_SIZE, Excerpt, excerpt, matching


@dataclass(frozen=True, slots=True)
class Gauge:
    """A usage bar that is drawn below an amount in a table cell.

    `limit` is shown next to the amount. `pending` is the fraction of the bar that is drawn in a lighter
    colour.
    """

    percent: int
    level: str
    limit: str = ""
    pending: float = 0


@dataclass(frozen=True, slots=True)
class Cell:
    """A cell in a table.

    * `number`, if set, is used instead of the text for sorting and exporting.
    * `note` is shown below the text.
    * `level` turns the text into a coloured badge. It is `ok`, `near`, `full` or `over`.
    * `label`, if set, is shown in the badge instead of the text.
    * `bar` is the length, in percent, of a bar that is drawn before the text.
    * `badge` is another cell, which is shown as a badge after the text.
    * `depth` indents the first cell of a row in a tree.
    """

    text: str = ""
    number: Decimal | None = None
    link: str = ""
    note: str = ""
    level: str = ""
    bar: float | None = None
    gauge: Gauge | None = None
    label: str = ""
    badge: Cell | None = None
    depth: int = 0


@dataclass(frozen=True)
class ColumnSum[T]:
    """The sum of a table column.

    * `total` is the column's rounded total, in nanos.
    * `amount` is a function that returns one row's rounded amount, in nanos.
    * `text` is a function that formats either of them.
    """

    total: int
    amount: Callable[[T], int]
    text: Callable[[int], str]

    def remainder(self, rows: Sequence[T]) -> int:
        """Returns the part of the total that is not in these rows."""
        return self.total - sum(map(self.amount, rows))


@dataclass(frozen=True)
class TableColumn[T]:
    """A column of a table.

    The filter searches the columns of kind `text` and `prose`, and long prose is truncated for display. Cells
    of kind `time` and `expiry` contain RFC 3339 times in UTC. `unit` is shown below the title. If `shown` is
    false, the column only appears in the CSV export. `style` is a CSS class for the column's cells.

    Set `is_percentage` if the cells' numbers are percentages, so that the CSV export labels them correctly.
    Set `overlaps` if several rows can count the same amount. The numbers are then exported as text, such as
    `gpu 7`, which spreadsheets don't add up.
    """

    key: str
    title: str
    cell: Callable[[T], Cell]
    kind: Literal["text", "prose", "number", "time", "expiry"] = "text"
    unit: str = ""
    shown: bool = True
    sum: ColumnSum[T] | None = None
    style: str = ""
    is_percentage: bool = False
    overlaps: bool = False

    @property
    def exported_heading(self) -> str:
        unit = "% used" if self.is_percentage else self.unit
        return f"{self.title} ({unit})" if unit else self.title

    def exported_cell(self, row: T) -> str:
        cell = self.cell(row)
        if cell.number is None:
            return visible(cell.text)
        return f"{self.key} {cell.number:f}" if self.overlaps else f"{cell.number:f}"


@dataclass(frozen=True, slots=True)
class Table[T]:
    """A table that is ready to be rendered.

    `rows` are all rows that match the filter, sorted by `order`, and `part` contains the rows on the
    requested page.
    """

    columns: Sequence[TableColumn[T]]
    rows: Sequence[T]
    part: Excerpt[T]
    order: str
    cut_off: str = ""
    """A sentence that says which rows were not read, or "" if the table is complete."""
    hidden: int = 0
    """The number of rows that were read but are on other pages, or do not match the filter."""

    @property
    def has_total(self) -> bool:
        return any(column.sum for column in self.columns)

    def direction(self, column: TableColumn[T]) -> str:
        """Returns the column's `aria-sort`, or "" if the table is not sorted by it."""
        return {column.key: "ascending", f"-{column.key}": "descending"}.get(self.order, "")

    def next_order(self, column: TableColumn[T]) -> str:
        """Returns the sort order that a click on the column's heading selects.

        Numbers and times start in descending order.
        """
        first = column.key
        second = f"-{column.key}"
        if column.kind in ("number", "time"):
            first, second = second, first
        return second if self.order == first else first

    def exported(self) -> Iterator[list[str]]:
        """Yields the headings and all rows for a spreadsheet."""
        yield [column.exported_heading for column in self.columns]
        for row in self.rows:
            yield [column.exported_cell(row) for column in self.columns]


def table[T](
    key: str,
    columns: Sequence[TableColumn[T]],
    rows: Sequence[T],
    query: Mapping[str, str],
    *,
    order: str = "",
    cut_off: str = "",
    page_size: int = PAGE_SIZE,
    count: Callable[[T], int] = lambda _row: 1,
) -> Table[T]:
    """Builds a table that is filtered, sorted and paginated according to the URL's `query`.

    The first column must contain the row's name. `order` is the default sort order, which is used unless the
    query has a valid one. Sorting is stable, and puts empty cells last. A column that is empty in all rows
    only appears in the CSV export. `count` returns how much a row adds to the number in the table's heading.
    """
    columns = [replace(column, shown=column.shown and any(column.cell(row).text for row in rows)) for column in columns]
    by_order = {sign + column.key: column for column in columns for sign in ("", "-")}
    if (asked := query.get(f"{key}-sort", "")) in by_order:
        order = asked
    found = matching_rows(columns, rows, query.get(key, ""))
    if order in by_order:
        found = _sorted(found, by_order[order], descending=order.startswith("-"))
    page = {f"{key}-page": query.get(f"{key}-page", "")}
    part = replace(excerpt(found, page, key, str, page_size), empty=not rows, count=sum(map(count, found)))
    return Table(columns, found, part, order, cut_off, len(rows) - len(part.rows))


def matching_rows[T](columns: Sequence[TableColumn[T]], rows: Sequence[T], words: str) -> Sequence[T]:
    """Returns the rows whose text columns contain all the words."""

    def text(row: T) -> str:
        cells = (column.cell(row) for column in columns if column.kind in ("text", "prose"))
        return " ".join(f"{cell.text} {cell.note}" for cell in cells)

    return matching(rows, words, text)


def _sorted[T](rows: Sequence[T], column: TableColumn[T], *, descending: bool) -> list[T]:
    cells = [(column.cell(row), row) for row in rows]
    filled = [pair for pair in cells if pair[0].text]
    filled.sort(key=lambda pair: (pair[0].number or 0, pair[0].text.casefold()), reverse=descending)
    return [row for _, row in filled] + [row for cell, row in cells if not cell.text]


def summed_column[T](
    key: str,
    title: str,
    unit: PlainUnit,
    rows: Sequence[T],
    amount: Callable[[T], int],
    total: int | None,
    *,
    over_time: bool = False,
    preferred: Mapping[int, int] | None = None,
) -> TableColumn[T]:
    """Returns a column of rounded amounts. The rounding ensures that they still add up to `total`.

    All amounts are in nanos. The total may also cover rows that weren't read. Pass None as the `total` if the
    rows overlap, because their sum would make no sense. Set `over_time` if the amounts are spending rather
    than current usage. They are then always shown with two decimals. For `preferred`, see `rounded_parts`.
    """
    exact = [amount(row) for row in rows]
    if total is None:
        rounded = [unit.rounded(nanos) for nanos in exact]
    else:
        rounded = rounded_parts([*exact, total - sum(exact)], unit.nanos // 100, preferred=preferred)
    # Rows may not be hashable, so they are keyed by id(). Storing the row too keeps that id from being
    # reused.
    amounts = {id(row): (row, exact[index], rounded[index]) for index, row in enumerate(rows)}

    def text(nanos: int) -> str:
        return f"{unit.number(nanos):,.2f}" if over_time else unit.text(nanos)

    def cell(row: T) -> Cell:
        _, nanos, shown = amounts[id(row)]
        if not nanos:
            return Cell("", Decimal(0))
        return Cell(text(shown) if shown or nanos < 0 else "<0.01", unit.number(nanos))

    column = TableColumn(key, title, cell, "number", unit.name_over_time if over_time else unit.name)
    if total is None:
        return column
    return replace(column, sum=ColumnSum(unit.rounded(total), lambda row: amounts[id(row)][2], text))


def share_column[T](
    column: TableColumn[T], rows: Sequence[T], has_share: Callable[[T], bool] = lambda _row: True
) -> list[TableColumn[T]]:
    """Returns a "Share" column, which shows each row's percentage of the total of `column`.

    Negative rows, and those that `has_share` rejects, are left out of that total, so the shares add up to 100.
    The result is a list with that one column, or an empty list if there is no total.
    """
    if (summed := column.sum) is None:
        return []
    amounts = {id(row): max(summed.amount(row), 0) if has_share(row) else 0 for row in rows}
    total = summed.remainder(rows) + sum(amounts.values())
    if total <= 0:
        return []
    largest = max(amounts.values(), default=0)
    rounded = rounded_parts([100 * amount for amount in amounts.values()], total)
    whole_percents = {key: share // total for key, share in zip(amounts, rounded, strict=True)}

    def cell(row: T) -> Cell:
        percent = 100 * amounts[id(row)] / total
        if percent <= 0:
            return Cell()
        text = f"{whole_percents[id(row)]}%" if percent >= 1 else "<1%"
        bar = round(100 * amounts[id(row)] / largest, 1)
        return Cell(text, round(Decimal(percent), 2), bar=bar)

    return [TableColumn("share", "Share", cell, "number", style="share")]
