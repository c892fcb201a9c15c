"""The Bill view, which shows the spending in a period, including corrections.

It has the same rows and the same CSV export as `kubectl quota report`. The filters are described in
`models/breakdowns.py`. The query parameter `by` is either the bill's `groupBy`, or `day` to list one
namespace's spending by day.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from decimal import Decimal
from typing import Final

from admission.quota.history import KEPT_DAYS
from apis.garden.v1beta1.amounts import metric_title
from apis.garden.v1beta1.bill import BILL, DAY
from apis.garden.v1beta1.correction import CORRECTION
from apis.garden.v1beta1.reports import BY_NAMESPACE, BY_QUOTA, is_namespace_grouping
from apis.meta.types.units import ZERO
from quotaapi.console.bill_values import Bill, BillRow
from quotaapi.console.bills import BillQuery, read_bill, read_bills, scope_of
from quotaapi.console.calls import ConsoleError
from quotaapi.console.display import day_text
from quotaapi.console.periods import DayRange, period_of, presets
from quotaapi.console.web.models.breakdowns import PERIOD_PARAMETERS, Filters
from quotaapi.console.web.models.columns import main_metrics
from quotaapi.console.web.models.history import Chart, History, chart
from quotaapi.console.web.models.paging import LONG_PAGE
from quotaapi.console.web.models.tables import (
    Cell,
    Table,
    TableColumn,
    share_column,
    summed_column,
    table,
)
from quotaapi.console.web.readers import breakdowns
from quotaapi.console.web.readers.breakdowns import Breakdown
from quotaapi.console.web.views import start
from quotaapi.console.web.visit import Screen, Visit, download

_KEY: Final = "bill"
_MAX_CHARTED_ROWS: Final = 10_000
"""The maximum number of bill rows to read for the chart.

The chart needs one row for each group on each day. If that would exceed this limit, the chart only shows each
day's total.
"""


async def breakdown(visit: Visit) -> Screen:
    """Shows the bill that the URL's query selects, or as much of it as the user may see."""
    if not (visit.everywhere or visit.home or visit.only_bills):
        return await start.choose(visit)
    filters = Filters.parse("/bill", visit.query)
    if filters.within:
        raise ConsoleError("The bill can be filtered only by quota, label and namespace.", 400)
    # If no period is selected, the API server's clock determines the current month.
    is_chosen = any(map(visit.query.get, PERIOD_PARAMETERS))
    asked = period_of(visit.query, visit.clock().date()) if is_chosen else None
    found, query = await _read(visit, filters, asked)
    bill = found.report
    period = asked or DayRange.month(bill.today)
    if visit.exports(_KEY):
        name = "-".join(filter(None, ("bill", bill.subject, period.name)))
        name = name.replace(" ", "-").replace("/", "-")
        raise await download(f"{name}.csv", replace(bill, period=period).exported())
    by = DAY if query.by_day else bill.group_by
    metrics = main_metrics(bill.main_units, bill.restricted)
    previous, following = period.neighbours()
    has_earlier = period.first > bill.today - timedelta(KEPT_DAYS)
    days = [filters.choice("Day", DAY, by)] if bill.namespace else []
    return Screen(
        "bill",
        found=found,
        by=by,
        groupings=[*days, *filters.namespace_groupings(bill, by)],
        related=await breakdowns.related_pages(visit, filters),
        table=_table(visit, found, metrics, by_day=query.by_day),
        has_more_metrics=len(bill.main_units) > len(metrics),
        chart=await _chart(visit, bill, query, metrics[0]) if metrics else None,
        period=period,
        previous=previous if period.kind and has_earlier else None,
        following=following if period.kind and following.first <= bill.today else None,
        presets=presets(bill.today),
        last_full_day=max(period.first, min(period.last, bill.today - timedelta(1))),
        may_correct=await visit.may("create", CORRECTION.plural),
    )


async def _read(
    visit: Visit, filters: Filters, period: DayRange | None
) -> tuple[Breakdown[Bill], BillQuery]:
    """Reads the bill to display, and returns it with the query that was used.

    If the bill covers a single namespace, the default is one row per day.
    """
    by = visit.query.get("by", "")
    if by not in ("", DAY) and not is_namespace_grouping(by):
        raise ConsoleError("The bill can be grouped by namespace, label:KEY, quota or day.", 400)
    query = BillQuery(
        quota=filters.quota_key,
        namespace=filters.namespace,
        label=filters.label,
        period=period,
        group_by=by if is_namespace_grouping(by) else BY_NAMESPACE,
        by_day=by in ("", DAY) and bool(filters.namespace),
    )
    found = await breakdowns.choose(
        visit, filters, await read_bills(visit, query, past=True), BILL.plural
    )
    scope = scope_of(found.report)
    query = replace(query, quota=scope.quota, namespace=scope.namespace)
    if by in ("", DAY) and scope.namespace and not query.by_day:
        # It turns out that the user may only see their own namespace, so read the bill again by day.
        query = replace(query, by_day=True)
        found = replace(found, report=await read_bill(visit, query, past=True))
    return found, query


def _table(
    visit: Visit, found: Breakdown[Bill], metrics: Sequence[str], *, by_day: bool
) -> Table[BillRow]:
    bill = found.report
    amounts = [_amount_column(bill, metric, metrics) for metric in metrics]
    if by_day:
        rows = sorted(bill.rows, key=lambda row: row.day or bill.today, reverse=True)
        return table(_KEY, [_day_column(bill), *amounts], rows, visit.query, page_size=LONG_PAGE)
    rows = _largest_first(bill.rows, metrics[0]) if metrics else []
    shares = share_column(amounts[0], rows) if amounts else []
    return table(
        _KEY, [_name_column(found), *shares, *amounts], rows, visit.query, page_size=LONG_PAGE
    )


def _largest_first(rows: Sequence[BillRow], metric: str) -> list[BillRow]:
    """Sorts the groups by their spending after corrections. Each correction stays below the row that it corrects."""
    net = {row.name: row.net.get(metric, 0) for row in rows if not row.correction}
    return sorted(rows, key=lambda row: -net.get(row.name, 0))


def _name_column(found: Breakdown[Bill]) -> TableColumn[BillRow]:
    def cell(row: BillRow) -> Cell:
        named = found.name_cell(row.name)
        if correction := row.correction:
            place = "" if row.name == correction.namespace else f" in {correction.namespace}"
            day = day_text(correction.day, found.report.today)
            note = f"For {day}{place}, by {correction.created_by}: {correction.reason}"
            return Cell(f"{named.text} (correction)", note=note)
        return named

    return TableColumn("name", found.title, cell)


def _day_column(bill: Bill) -> TableColumn[BillRow]:
    def cell(row: BillRow) -> Cell:
        day = row.day or bill.today
        text = f"{day:%a} {day_text(day, bill.today)}"
        order = Decimal(day.toordinal())
        if correction := row.correction:
            note = f"By {correction.created_by}: {correction.reason}"
            return Cell(f"{text} (correction)", order, note=note)
        return Cell(f"{text}, so far" if day == bill.today else text, order)

    return TableColumn("day", "Day", cell)


def _amount_column(bill: Bill, metric: str, among: Sequence[str]) -> TableColumn[BillRow]:
    """Returns the bill's column for one metric. It shows money for `cost`, and otherwise hours, such as GPU-hours."""
    unit = bill.units[metric]
    is_count = not (unit.is_money or unit.is_size or metric_title(metric) == metric)
    title = metric_title(metric, among, "hours" if is_count else "")
    total = None if bill.group_by == BY_QUOTA else bill.total.shown(metric)
    column = summed_column(
        metric, title, unit, bill.rows, lambda row: row.shown(metric), total, over_time=True
    )
    return replace(column, unit="") if is_count else column


async def _chart(visit: Visit, bill: Bill, query: BillQuery, metric: str) -> Chart | None:
    """Returns a stacked chart of the daily spending, with one series for each group in the table.

    Returns None if the bill is grouped by quota, because quotas overlap.
    """
    days = DayRange(bill.period.first, min(bill.period.last, bill.today))
    count = (days.last - days.first).days + 1
    if bill.group_by == BY_QUOTA or not 1 < count <= KEPT_DAYS:
        return None
    if query.by_day:
        daily = bill
    elif len(bill.rows) * count <= _MAX_CHARTED_ROWS:
        by_day = replace(query, period=days, by_day=True, metrics=(metric,))
        daily = await read_bill(visit, by_day, past=True)
    else:
        totals = [BillRow("Total", spent, ZERO, spent, {}, day) for day, spent in bill.days.items()]
        daily = replace(bill, rows=totals)
    named = [replace(row, name=row.name or f"(no {bill.group_noun})") for row in daily.rows]
    found = chart(History(days, [replace(daily, rows=named)]), metric, (), shared=True)
    return found if found.series else None
