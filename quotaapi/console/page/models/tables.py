"""Tables that sort, filter, page and export. The macro `show` in `templates/tables.html` renders one.

The state of a table is in the query, so everything works without scripts. For the key `projects`:

    projects=blue        only the rows that contain these words
    projects-sort=-gpu   the key of the column to sort by; "-" for descending
    projects-page=2
    export=projects      all rows that match, as CSV, if the table is a variable of the view's Screen

A table with a total adds up as it is displayed. The total is the server's, and covers rows that are on other pages, that
the filter hides, or that were never read. So one more row, above the total, stands for all of those. The rows of a
`summed_column` are rounded together, because rounding each by itself would lose or gain hundredths.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from decimal import Decimal
from typing import Generic, Literal, TypeVar

from apis.garden.v1beta1.amounts import PlainUnit, metric_noun, rounded_parts
from apis.garden.v1beta1.budget_use import BudgetUse
from apis.garden.v1beta1.period import Period
from quotaapi.console.display import visible
from quotaapi.console.page.models.paging import PAGE_SIZE, Excerpt, excerpt, matching

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Gauge:
    """A bar below an amount. `limit` is shown next to the amount, and `pending` is the fraction of the bar that is lighter."""

    percent: int
    level: str
    limit: str = ""
    pending: float = 0


@dataclass(frozen=True, slots=True)
class Cell:
    """A value in a table. If there is a `number`, it is sorted and exported instead of the text.

    `note` is shown below the text, and `level` (`ok`, `near`, `full` or `over`) makes the text a badge.
    `bar` is the length of a bar before the text, in percent. A badge shows its `label` instead of the text, if it has one.
    """

    text: str = ""
    number: Decimal | None = None
    link: str = ""
    note: str = ""
    level: str = ""
    bar: float | None = None
    gauge: Gauge | None = None
    label: str = ""


@dataclass(frozen=True)
class ColumnSum(Generic[T]):
    """The `total` of a column, and the `amount` that each row shows. Both are rounded nanos, which `text` formats."""

    total: int
    amount: Callable[[T], int]
    text: Callable[[int], str]

    def remainder(self, rows: Sequence[T]) -> int:
        """Returns the part of the total that is not in these rows."""
        return self.total - sum(map(self.amount, rows))


@dataclass(frozen=True)
class TableColumn(Generic[T]):
    """A column. The filter looks at those of kind `text` and `prose`; long prose is cut on the page.

    The cells of a `time` and of an `expiry` have RFC 3339 times in UTC.
    `unit` is shown below the title. A column that is not `shown` is only exported.
    `style` is a CSS class for the column's cells.
    """

    key: str
    title: str
    cell: Callable[[T], Cell]
    kind: Literal["text", "prose", "number", "time", "expiry"] = "text"
    unit: str = ""
    shown: bool = True
    sum: ColumnSum[T] | None = None
    style: str = ""


@dataclass(frozen=True, slots=True)
class Table(Generic[T]):
    """The `rows` that match the filter, sorted by `order`. `part` has those of the requested page."""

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
        """Returns the order after a click on the column's heading. Numbers begin with the largest, times with the latest."""
        first = column.key
        second = f"-{column.key}"
        if column.kind in ("number", "time"):
            first, second = second, first
        return second if self.order == first else first

    def exported(self) -> Iterator[list[str]]:
        """Yields the headings and all rows for a spreadsheet."""
        yield [f"{it.title} ({it.unit})" if it.unit else it.title for it in self.columns]
        for row in self.rows:
            cells = (column.cell(row) for column in self.columns)
            yield [visible(it.text) if it.number is None else f"{it.number:f}" for it in cells]


def table(
    key: str,
    columns: Sequence[TableColumn[T]],
    rows: Sequence[T],
    query: Mapping[str, str],
    *,
    order: str = "",
    cut_off: str = "",
    page_size: int = PAGE_SIZE,
) -> Table[T]:
    """Returns the table that the query asks for. The first column names the row.

    `order` applies unless the query has a valid one. Equal rows keep their order, and empty cells come last.
    A column that is empty in all rows is only exported.
    """
    columns = [
        replace(it, shown=it.shown and any(it.cell(row).text for row in rows)) for it in columns
    ]
    by_order = {sign + column.key: column for column in columns for sign in ("", "-")}
    if (asked := query.get(f"{key}-sort", "")) in by_order:
        order = asked
    found = matching_rows(columns, rows, query.get(key, ""))
    if order in by_order:
        found = _sorted(found, by_order[order], descending=order.startswith("-"))
    page = {f"{key}-page": query.get(f"{key}-page", "")}
    part = replace(excerpt(found, page, key, str, page_size), empty=not rows)
    return Table(columns, found, part, order, cut_off, len(rows) - len(part.rows))


def matching_rows(columns: Sequence[TableColumn[T]], rows: Sequence[T], words: str) -> Sequence[T]:
    """Returns the rows whose text columns contain all the words."""

    def text(row: T) -> str:
        cells = (column.cell(row) for column in columns if column.kind in ("text", "prose"))
        return " ".join(f"{cell.text} {cell.note}" for cell in cells)

    return matching(rows, words, text)


def _sorted(rows: Sequence[T], column: TableColumn[T], *, descending: bool) -> list[T]:
    cells = [(column.cell(row), row) for row in rows]
    filled = [pair for pair in cells if pair[0].text]
    filled.sort(key=lambda it: (it[0].number or 0, it[0].text.casefold()), reverse=descending)
    return [row for _, row in filled] + [row for cell, row in cells if not cell.text]


def budget_cell(use: BudgetUse, period: Period, level: str) -> Cell:
    """Returns the cell that says how much of a budget is spent. A note marks any but the usual one, in money a month."""
    notes = [] if use.unit.is_money else [metric_noun(use.name, before=use.unit.name_over_time)]
    if notes or period is not Period.MONTH:
        notes.append(period.phrase)
    gauge = Gauge(use.percent, level, use.unit.text(use.hard).removesuffix(".00"))
    return Cell(f"{use.percent}%", Decimal(use.percent), note=" ".join(notes), gauge=gauge)


def budget_column(cell: Callable[[T], Cell], currency: str) -> TableColumn[T]:
    """Returns the column for the cells of `budget_cell`."""
    unit = f"{currency} a month".strip()
    return TableColumn("budget", "Budget", cell, "number", unit, style="gauged")


def summed_column(
    key: str,
    title: str,
    unit: PlainUnit,
    rows: Sequence[T],
    amount: Callable[[T], int],
    total: int | None,
    *,
    over_time: bool = False,
) -> TableColumn[T]:
    """Returns a column of amounts in nanos that add up to `total`, which may also cover rows that were not read.

    `total` is None if the rows overlap. `over_time` says that the amounts are spending, which always has two decimals.
    """
    exact = [amount(row) for row in rows]
    if total is None:
        rounded = [unit.rounded(nanos) for nanos in exact]
    else:
        rounded = rounded_parts([*exact, total - sum(exact)], unit.nanos // 100)
    # Rows need not be hashable, and the column keeps them alive.
    amounts = {id(row): (row, exact[index], rounded[index]) for index, row in enumerate(rows)}

    def text(nanos: int) -> str:
        return f"{unit.number(nanos):,.2f}" if over_time else unit.text(nanos)

    def cell(row: T) -> Cell:
        _, nanos, shown = amounts[id(row)]
        if not nanos:
            return Cell("", Decimal(0))
        return Cell(text(shown) if shown or nanos < 0 else "<0.01", unit.number(nanos))

    column = TableColumn(
        key, title, cell, "number", unit.name_over_time if over_time else unit.name
    )
    if total is None:
        return column
    return replace(
        column, sum=ColumnSum(unit.rounded(total), lambda row: amounts[id(row)][2], text)
    )


def share_column(column: TableColumn[T], rows: Sequence[T]) -> list[TableColumn[T]]:
    """Returns a column with each row's share of another column's total, or no column if there is no total."""
    summed = column.sum
    if summed is None or summed.total <= 0:
        return []
    largest = max(map(summed.amount, rows), default=0)

    def cell(row: T) -> Cell:
        percent = 100 * summed.amount(row) / summed.total
        if percent <= 0:
            return Cell()
        text = f"{percent:.0f}%" if percent >= 1 else "<1%"
        bar = round(100 * summed.amount(row) / largest, 1)
        return Cell(text, round(Decimal(percent), 2), bar=bar)

    return [TableColumn("share", "Share", cell, "number", style="share")]
