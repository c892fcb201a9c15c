"""Defines the tables of the Bill view, whose rows are line items, days, or groups such as namespaces."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from decimal import Decimal

from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.metric_nouns import is_beside_pods, metric_title
from apis.garden.v1beta1.reports.groupings import BY_QUOTA, BY_WORKLOAD
from quotaapi.console.model.bill_values import Bill, BillRow, Correction
from quotaapi.console.model.line_items import LineItem, quantity_decimals
from quotaapi.console.model.periods import DayRange
from quotaapi.console.readers.unused_quota import QuotaUse, UnusedQuota
from quotaapi.console.text.display import day_text
from quotaapi.console.web.models.breakdowns import label_title, workload_cell, workloads_link
from quotaapi.console.web.models.tables import Cell, ColumnSum, TableColumn, share_column, summed_column

Columns = list[TableColumn[BillRow]]


def item_columns(bill: Bill) -> Columns:
    """Returns the columns of an invoice, for a bill that is grouped by item."""
    decimals = quantity_decimals(bill.items)

    def name(row: BillRow) -> Cell:
        if row.correction:
            return Cell(row.correction.title, note=_correction_note(bill, row, row.correction))
        return Cell(row.name, note="" if row.item else "Cost without a listed price")

    def of_item(cell: Callable[[LineItem], Cell]) -> Callable[[BillRow], Cell]:
        return lambda row: cell(row.item) if row.item else Cell()

    cluster = of_item(lambda item: Cell(item.cluster))
    quantity = of_item(lambda item: Cell(f"{item.quantity:,.{decimals}f}", item.quantity))
    price = of_item(lambda item: Cell(item.price_text, item.unit_price))
    return [
        TableColumn("name", "Item", name, style="explained"),
        TableColumn("cluster", "Cluster", cluster),
        TableColumn("quantity", "Quantity", quantity, "number"),
        TableColumn("unit", "Unit", of_item(lambda item: Cell(item.unit))),
        TableColumn("price", "Unit price", price, "number", bill.currency),
        *_amount_columns(bill, [COST]),
    ]


def group_columns(bill: Bill, metrics: Sequence[str], name_cell: Callable[[str], Cell]) -> Columns:
    """Returns the columns for any other grouping. `name_cell` links a group of namespaces to its own bill."""

    def name(row: BillRow) -> Cell:
        if row.correction:
            title = row.correction.title
            text = f"{group_name(bill, row)} ({title.lower()})" if bill.groups_namespaces else title
            return Cell(text, note=_correction_note(bill, row, row.correction))
        if bill.groups_namespaces:
            return name_cell(row.name)
        if not row.name:
            return Cell(group_name(bill, row), note=f"Cost without a recorded {bill.group_noun}")
        if bill.group_by == BY_WORKLOAD:
            return workload_cell(row.name, show_namespace=not bill.namespace)
        return Cell(row.name)

    amounts = _amount_columns(bill, metrics)
    shares = share_column(amounts[0], bill.rows, lambda row: not row.correction) if amounts else []
    return [TableColumn("name", label_title(bill.group_noun), name, style="explained"), *shares, *amounts]


def unused_columns(unused: UnusedQuota) -> Columns:
    """Returns the columns that compare each quota's average usage with its current limit."""
    unit = unused.unit
    name = unit.name or metric_title(unused.metric, unused.metrics)

    def column(title: str, subtitle: str, amount: Callable[[QuotaUse], int]) -> TableColumn[BillRow]:
        def cell(row: BillRow) -> Cell:
            use = None if row.correction else unused.quotas.get(row.name)
            nanos = amount(use) if use else None
            return Cell() if nanos is None else Cell(unit.text(nanos), unit.number(nanos))

        return TableColumn(title.lower(), title, cell, "number", subtitle)

    return [
        column("Average", name, lambda use: use.average),
        column("Limit", f"{name} today", lambda use: use.limit),
        column("Unused", name, lambda use: use.unused),
    ]


def day_columns(bill: Bill, metrics: Sequence[str], address: str) -> Columns:
    """Returns the columns for the days of one namespace. `address` is the URL of its bill."""

    def name(row: BillRow) -> Cell:
        day = row.day or bill.today
        text = f"{day:%a} {day_text(day, bill.today)}"
        order = Decimal(day.toordinal())
        if row.correction:
            note = _correction_note(bill, row, row.correction)
            return Cell(f"{text} ({row.correction.title.lower()})", order, note=note)
        link = workloads_link(address, DayRange(day, day)) if COST in row.spent else ""
        return Cell(f"{text}, so far" if day == bill.today else text, order, link)

    return [TableColumn("day", "Day", name, style="explained"), *_amount_columns(bill, metrics)]


def group_name(bill: Bill, row: BillRow) -> str:
    """Returns the name of a row's group as plain text, for example for the legend of a chart."""
    if row.correction and not bill.groups_namespaces:
        return "Corrections"
    if not row.name:
        return f"(no {bill.group_noun})" if bill.groups_namespaces else "(other)"
    if bill.group_by == BY_WORKLOAD and bill.namespace:
        return row.name.partition("/")[2]
    return row.name


def _correction_note(bill: Bill, row: BillRow, correction: Correction) -> str:
    first = correction.period.first
    when = f"{first:%B %Y}" if correction.period.kind else day_text(first, bill.today)
    is_obvious = correction.namespace in (row.name, bill.namespace)
    place = "" if is_obvious else f" in {correction.namespace}"
    return f"For {when}{place}{row.parts_note}, by {correction.created_by}{correction.undone_note}: {correction.reason}"


def _amount_columns(bill: Bill, metrics: Sequence[str]) -> Columns:
    columns = []
    for metric in metrics:
        columns.append(_amount_column(bill, metric, metrics))
        if metric == COST and any(row.cost_change is not None for row in bill.rows):
            columns.append(_change_column(bill))
    return columns


def _amount_column(bill: Bill, metric: str, among: Sequence[str]) -> TableColumn[BillRow]:
    """Returns the bill's column for one metric. It shows money for `cost`, and otherwise hours, such as GPU hours."""
    unit = bill.unit(metric)
    is_count = not (unit.is_money or unit.is_size or metric_title(metric) == metric)
    title = metric_title(metric, among, "hours" if is_count else "")
    total = None if bill.group_by == BY_QUOTA else bill.total.shown(metric)
    corrections = bill.rounded_corrections(metric)
    column = summed_column(
        metric, title, unit, bill.rows, lambda row: row.shown(metric), total, over_time=True, preferred=corrections
    )
    return replace(
        column, unit="" if is_count else column.unit, style="machine" if is_beside_pods(metric, among) else ""
    )


def _change_column(bill: Bill) -> TableColumn[BillRow]:
    """Returns the change from the month before."""

    def cell(row: BillRow) -> Cell:
        if row.cost_change is None:
            return Cell()
        return Cell(change_text(row.cost_change), bill.unit(COST).number(row.cost_change))

    previous, _ = bill.period.neighbours()
    column = TableColumn("change", "Change", cell, "number", f"from {previous.first:%B}", style="change")
    if bill.group_by == BY_QUOTA:
        return column
    total = ColumnSum[BillRow](bill.total.cost_change or 0, lambda row: row.cost_change or 0, change_text)
    return replace(column, sum=total)


def change_text(nanos: int) -> str:
    """Formats a change in cost with its sign, such as `+1,200.00`."""
    return ("+" if nanos > 0 else "") + PlainUnit.of(COST).text(nanos)
