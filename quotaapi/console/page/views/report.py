"""The report: the server's bill for everything, for one quota or for one namespace.

It has the rows of `kubectl quota report`, and its CSV is the same. The query has the period, and `by`, which is the
bill's `groupBy`.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Final

from admission.quota.history import KEPT_DAYS
from apis.garden.v1beta1.amounts import PlainUnit, metric_title
from apis.garden.v1beta1.bill import BY_NAMESPACE, LABEL_PREFIX, is_bill_grouping
from apis.garden.v1beta1.metric_names import COST
from quotaapi.console.bill_values import Bill, BillRow
from quotaapi.console.bills import BillQuery, read_bills
from quotaapi.console.calls import ConsoleError
from quotaapi.console.display import day_text
from quotaapi.console.names import key_of
from quotaapi.console.page.models.tables import Cell, Table, TableColumn, table
from quotaapi.console.page.views import start
from quotaapi.console.page.visit import Screen, Visit, download
from quotaapi.console.periods import DayRange, period_of, presets

_MAX_COLUMNS: Final = 5
"""The page shows the metrics that most rows have, and the CSV has all."""


@dataclass(frozen=True, slots=True)
class Section:
    """One bill of a report. `totals` has each column of amounts with its cell, and is empty if there is no total."""

    bill: Bill
    rows: Table[BillRow]
    totals: Sequence[tuple[TableColumn[BillRow], Cell]]
    has_more_metrics: bool


async def of_all(visit: Visit) -> Screen:
    """Reports on everything that the visitor may see."""
    if not (visit.everywhere or visit.home or await visit.may("list", "bills")):
        return await start.choose(visit)
    return await _screen(visit, "", BillQuery())


async def of_quota(visit: Visit) -> Screen:
    key = key_of(await visit.named("quotas"))
    await visit.require("get", "quotas/usage", *key)
    return await _screen(visit, "/".join(key), BillQuery(quota=key))


async def of_project(visit: Visit) -> Screen:
    return await _screen(visit, visit.namespace, BillQuery(namespace=visit.namespace))


async def _screen(visit: Visit, subject: str, query: BillQuery) -> Screen:
    by = visit.query.get("by", BY_NAMESPACE)
    if not is_bill_grouping(by):
        raise ConsoleError("A report can be grouped by namespace, quota or label:KEY.", 400)
    # Without a choice, the server's clock decides which month it is.
    is_chosen = any(map(visit.query.get, ("month", "quarter", "from", "to")))
    asked = period_of(visit.query, visit.clock().date()) if is_chosen else None
    bills = await read_bills(visit, replace(query, period=asked, group_by=by), past=True)
    today = bills[0].today
    period = asked or DayRange.month(today)
    sections = [_section(visit, bill, number) for number, bill in enumerate(bills)]
    for section in sections:
        if visit.exports(section.rows.part.key):
            parts = ("report", section.bill.subject if bills[1:] else "", period.name)
            name = "-".join(filter(None, parts)).replace(" ", "-").replace("/", "-")
            raise await download(f"{name}.csv", replace(section.bill, period=period).exported())
    previous, following = period.neighbours()
    has_earlier = period.first > today - timedelta(KEPT_DAYS)
    return Screen(
        "report",
        subject=subject,
        period=period,
        by=by,
        labels=bills[0].billing_labels,
        sections=sections,
        warnings=list(dict.fromkeys(warning for bill in bills for warning in bill.warnings)),
        previous=previous if period.kind and has_earlier else None,
        following=following if period.kind and following.first <= today else None,
        presets=presets(today),
        has_ended=period.last < today,
    )


def _section(visit: Visit, bill: Bill, number: int) -> Section:
    def usual_first(metric: str) -> tuple[bool, int]:
        return metric != COST, -sum(metric in row.spent for row in bill.rows)

    units = bill.main_units
    metrics = sorted(units, key=usual_first)[:_MAX_COLUMNS]
    amounts = [_amount_column(metric, units[metric], units) for metric in metrics]
    key = f"report{number + 1}" if number else "report"
    columns = [_name_column(visit, bill), *amounts]
    rows = _largest_first(bill.rows, metrics[0]) if metrics else bill.rows
    return Section(
        bill,
        table(key, columns, rows, visit.query),
        [(column, column.cell(bill.total)) for column in amounts] if bill.total else [],
        len(bill.units) > len(amounts),
    )


def _largest_first(rows: Sequence[BillRow], metric: str) -> list[BillRow]:
    """Sorts the groups by their spending after corrections. Each correction stays below the row that it corrects."""
    net = {row.name: row.net.get(metric, 0) for row in rows if not row.correction}
    return sorted(rows, key=lambda row: -net.get(row.name, 0))


def _name_column(visit: Visit, bill: Bill) -> TableColumn[BillRow]:
    """Returns the first column. It links only to namespaces whose page the visitor can open."""
    is_label = bill.group_by.startswith(LABEL_PREFIX)
    present = {row.name for row in bill.in_use} | {visit.home}

    def cell(row: BillRow) -> Cell:
        name = row.name or f"(no {bill.group_noun})"
        if correction := row.correction:
            place = "" if row.name == correction.namespace else f" in {correction.namespace}"
            day = day_text(correction.day, bill.today)
            note = f"For {day}{place}, by {correction.created_by}: {correction.reason}"
            return Cell(f"{name} (correction)", note=note)
        has_page = bill.group_by == BY_NAMESPACE and (visit.everywhere or row.name in present)
        return Cell(name, link=f"/namespaces/{name}" if has_page else "")

    return TableColumn("name", bill.group_noun if is_label else bill.group_noun.title(), cell)


def _amount_column(metric: str, unit: PlainUnit, among: Iterable[str]) -> TableColumn[BillRow]:
    """Returns a column of money, or of hours."""

    def cell(row: BillRow) -> Cell:
        number = unit.number(unit.rounded(row.shown(metric)))
        return Cell(f"{number:,.2f}" if metric in row.spent else "", number)

    if unit.is_money or unit.is_size or metric_title(metric) == metric:
        return TableColumn(metric, metric_title(metric, among), cell, "number", unit.name_over_time)
    return TableColumn(metric, metric_title(metric, among, "hours"), cell, "number")
