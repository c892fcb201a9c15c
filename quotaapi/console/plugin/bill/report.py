"""Reads and prints the bill, for `kubectl quota report`. All sums come from the server."""

import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from apis.garden.v1beta1.common.amounts import PlainUnit, rounded_parts
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.metric_nouns import main_metrics_in, metric_noun
from apis.garden.v1beta1.reports.groupings import BY_ITEM, BY_QUOTA
from apis.meta.abridging import some_of
from apis.meta.types.units import NanoHours, Sums
from quotaapi.console.client.calls import ConsoleError, if_allowed
from quotaapi.console.exports import focus
from quotaapi.console.exports.csv_export import csv_text
from quotaapi.console.model.bill_values import Bill, BillRow, Correction
from quotaapi.console.model.line_items import quantity_decimals
from quotaapi.console.model.periods import DayRange
from quotaapi.console.plugin.output.view import Row, View, note
from quotaapi.console.plugin.quotas.overview import access_advice, elsewhere, no_access, place
from quotaapi.console.plugin.scope import Choice, chosen_bills, namespace_filter
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.usage.ranking import TOTAL
from quotaapi.console.readers.bills import BillQuery, focus_query, later_pages, read_bill, read_quota_bills
from quotaapi.console.text.display import time_words
from quotaapi.kube.errors import Forbidden

_CHANGE: Final = "Change"


async def read_report(session: Session, query: BillQuery, period: DayRange, only: Choice) -> list[Bill]:
    """Reads one or more bills for a report, and prints any notes and warnings about them. Raises KubeError.

    If `only` selects quotas, their bills are read. Otherwise it reads the bill of the session's namespace, or
    of all namespaces.
    """
    query = replace(query, period=period)
    if session.namespace and not only:
        bills = await _bills_of_namespace(session, query)
    else:
        try:
            bills = await chosen_bills(session, only, query)
        except Forbidden as error:
            raise no_access("the bill", session, only) from error
    if not bills:
        raise ConsoleError(
            f"You don't have access to the bill of {place(session)}. "
            f"{access_advice(session)} For a quota's bill, use --quota NAMESPACE/NAME.",
            403,
        )
    for bill in bills:
        if bill.quota and bill.namespace != namespace_filter(session, only):
            note(f"Warning: you may read only the spending of {bill.namespace} under {bill.quota}.")
    bills = [bill for bill in bills if bill.rows] or bills[:1]
    await _print_notes(session, bills, period)
    return bills


async def _bills_of_namespace(session: Session, query: BillQuery) -> list[Bill]:
    """Returns the bills to show for the session's namespace.

    Normally that is the namespace's own bill. If the namespace has spent nothing, the bills of the Quotas
    that are stored in it are returned instead. This suits an administrator, whose namespace might contain
    only Quotas.
    """
    own = await if_allowed(read_bill(session, replace(query, namespace=session.namespace)))
    if own is not None and own.rows:
        return [own]
    return await read_quota_bills(session, query) or ([own] if own else [])


async def _print_notes(session: Session, bills: Sequence[Bill], period: DayRange) -> None:
    first = bills[0]
    now = first.body["observedTime"]
    if period.first > first.today:
        raise ConsoleError(f"{period.name} has not begun yet. The server's time is {now}.")
    for warning in dict.fromkeys(warning for bill in bills for warning in bill.warnings):
        note(f"Warning: {warning}")
    for text in dict.fromkeys(text for bill in bills for text in _later_corrections(bill)):
        note(text)
    when = f"{period.preposition} {period.name}"
    if not first.rows and not first.groups_namespaces:
        note(
            f"No cost was recorded {when} for {first.coverage}. A report by {first.group_by} shows only costs, "
            "so it needs prices. To see what ran without a price, use --by namespace."
        )
    elif not first.rows:
        note(f"No spending was recorded {when} for {first.coverage}.{await _empty_bill_hint(session, first)}")
    elif period.last >= first.today:
        note(f"{period.name} has not ended yet. This is the spending until {time_words(first.as_of)}.")


async def _empty_bill_hint(session: Session, bill: Bill) -> str:
    """Returns a hint about what to try next when a bill is empty.

    A misspelled name results in an empty bill rather than an error. The server can't reject names that don't
    exist, because the bill also covers deleted namespaces and quotas.
    """
    if bill.namespace:
        return f" {await elsewhere(session, 'bills')}"
    if bill.quota:
        advice = " To list them, use -A --by quota." if await session.may_list_all("bills") else ""
        return f" If the quota is new or was renamed, earlier days are under other names.{advice}"
    return ""


def only_bill(bills: Sequence[Bill]) -> Bill:
    """Returns the only bill in `bills`, for exporting to a file.

    Raises ConsoleError if there are several. Bills can overlap, so anyone who summed their rows in one file
    could count spending twice.
    """
    if len(bills) > 1:
        names = some_of([bill.quota for bill in bills], 5)
        raise ConsoleError(
            f"A file can contain only one bill, but the quotas {names} each have their own. "
            "Choose one with --quota NAMESPACE/NAME."
        )
    if bills[0].quota:
        # A file has no heading to show its scope, and -A falls back to one quota for users who may not read
        # the whole bill.
        note(f"This bill covers only {bills[0].coverage}.")
    return bills[0]


def print_csv(rows: Iterable[Iterable[object]]) -> None:
    sys.stdout.buffer.write(csv_text(rows).encode())
    sys.stdout.buffer.flush()


async def print_focus(session: Session, query: BillQuery, period: DayRange, only: Choice, currency: str) -> None:
    """Prints the bill as FOCUS CSV, one page at a time. `currency` is used if the server has none. Raises KubeError."""
    query = focus_query(replace(query, period=period))
    first = only_bill(await read_report(session, query, period, only))
    currency = _focus_currency(first.currency, currency)
    print_csv([focus.COLUMNS, *focus.focus_rows(first, currency)])
    shown = set(first.warnings)
    async for page in later_pages(session, query, first):
        # Some warnings are about a page's own rows.
        for warning in page.warnings:
            if warning not in shown:
                note(f"Warning: {warning}")
        shown.update(page.warnings)
        print_csv(focus.focus_rows(page, currency))


def _focus_currency(of_server: str, given: str) -> str:
    if not (of_server or given):
        raise ConsoleError(
            "FOCUS needs a currency, and the server has none. Name the currency of your prices, "
            "as in --currency EUR, or ask your administrator to set the server's --currency."
        )
    if of_server and given and given != of_server:
        raise ConsoleError(
            f"--currency is {given}, but the server's prices are in {of_server}, and nothing is "
            "converted. Leave out --currency."
        )
    return of_server or given


def print_tables(bills: Sequence[Bill], period: DayRange, view: View) -> None:
    """Prints a table for each bill that has rows."""
    for number, bill in enumerate(bill for bill in bills if bill.listed_rows):
        if view.headers:
            if number:
                view.line("")
            for line in _heading_lines(bill, period):
                view.line(line)
        rows = _table(bill, wide=view.wide)
        # A line item can't be checked without all the columns up to its cost.
        keep = len(rows[0].keys() - {_CHANGE, "Correction"}) if bill.group_by == BY_ITEM else 2
        view.narrowed(rows, keep=keep, remark="Correction")
        if bill.group_by == BY_QUOTA:
            note("Several quotas can cover the same spending, so these rows have no total.")


def _heading_lines(bill: Bill, period: DayRange) -> list[str]:
    title = f"Spent {period.preposition} {period.name} by {bill.coverage}"
    if not bill.earlier_corrections:
        return [title]
    unit = bill.unit(COST)
    earlier = _change_text(bill.earlier_corrections, unit)
    return [
        f"{title}: {amount_text(bill.spent, unit)}",
        f"The bill also has {earlier} of corrections for earlier periods.",
    ]


def _later_corrections(bill: Bill) -> Iterator[str]:
    # A Correction that is divided among several teams has a row for each.
    sums = defaultdict[Correction, Sums[NanoHours]](Sums)
    for row in bill.later_corrections:
        if row.correction:
            sums[row.correction].update({metric: row.shown(metric) for metric in row.spent})
    for correction, changes in sums.items():
        amounts = ", ".join(
            f"{metric_heading(metric, bill.unit(metric))} {_change_text(nanos, bill.unit(metric))}"
            for metric, nanos in changes.items()
        )
        yield (
            f"Not included: the correction {correction.name} for {correction.namespace} ({amounts}), "
            f"which is on the bill for {correction.booking_date}."
        )


def _table(bill: Bill, *, wide: bool) -> list[Row]:
    """Returns the table rows for a bill, including its total.

    A metric that is zero in every row gets no column. If that is true of all metrics, the first one is kept.
    """
    bill = replace(bill, rows=bill.listed_rows if bill.groups_namespaces else bill.largest_first(COST))
    rows = list(bill.rows)
    names = [_name(bill, row) for row in rows]
    if bill.group_by != BY_QUOTA and len(rows) > 1:
        rows.append(bill.total)
        names.append(TOTAL)
    amounts = {metric: _rounded(bill, metric) for metric in _metrics(bill, wide)}
    metrics = [metric for metric, column in amounts.items() if any(column)] or list(amounts)[:1]
    columns = {bill.group_noun: names}
    if bill.items:
        columns |= _item_columns(bill, rows, wide=wide)
    for metric in metrics:
        unit = bill.units[metric]
        title = metric_heading(metric, unit, metrics)
        # The key of a label may also be the heading of a metric.
        title = f"{title} spent" if title in columns else title
        columns[title] = [amount_text(nanos, unit) for nanos in amounts[metric][: len(rows)]]
        if metric == COST and any(row.cost_change is not None for row in bill.rows):
            columns[_CHANGE] = [_change_text(row.cost_change, unit) for row in rows]
    columns["Correction"] = [_correction_text(row) for row in rows]
    return [dict(zip(columns, cells, strict=True)) for cells in zip(*columns.values(), strict=True)]


def _name(bill: Bill, row: BillRow) -> str:
    if bill.groups_namespaces:
        return row.name or "<none>"
    return "(correction)" if row.correction else row.name or "(other)"


def _item_columns(bill: Bill, rows: Sequence[BillRow], *, wide: bool) -> dict[str, list[str]]:
    """Returns the columns that explain the cost of line items. A single cluster is only named in a wide table."""
    decimals = quantity_decimals(bill.items)
    items = [row.item for row in rows]
    columns = {
        "Cluster": [item.cluster if item else "" for item in items],
        "Quantity": [f"{item.quantity:.{decimals}f}" if item else "" for item in items],
        "Unit": [item.unit if item else "" for item in items],
        "Price": [item.price_text if item else "" for item in items],
    }
    if not wide and len({item.cluster for item in bill.items}) == 1:
        del columns["Cluster"]
    return columns


def _change_text(nanos: int | None, unit: PlainUnit) -> str:
    if nanos is None:
        return "-"  # an empty cell would shift the later columns for tools such as awk
    return ("+" if nanos > 0 else "") + amount_text(nanos, unit)


def _metrics(bill: Bill, every_metric: bool) -> list[str]:
    """Returns the metrics to show for a bill, most important first.

    The order is cost, GPUs, CPUs and memory, followed by other metrics that have a limit or a budget.
    """
    main = main_metrics_in(bill.units)
    others = [metric for metric in bill.units if metric not in main]
    return [*main, *(metric for metric in others if every_metric or metric in bill.restricted)] or others


def _rounded(bill: Bill, metric: str) -> list[int]:
    """Returns a metric's amount for each row and for the total.

    The amounts are rounded to two decimals. The rounding ensures that the rows still add up to the total.
    """
    unit = bill.units[metric]
    amounts = [row.shown(metric) for row in bill.rows]
    if bill.group_by == BY_QUOTA:
        return [unit.rounded(nanos) for nanos in amounts]
    rounded = rounded_parts(amounts, unit.nanos // 100, preferred=bill.rounded_corrections(metric))
    return [*rounded, unit.rounded(bill.total.shown(metric))]


def _correction_text(row: BillRow) -> str:
    if (correction := row.correction) is None:
        return ""
    where = "" if correction.namespace == row.name else f" in {correction.namespace}"
    author = f"{correction.created_by}{correction.undone_note}"
    return f"{correction.title} for {correction.period.name}{where}{row.parts_note}, by {author}: {correction.reason}"


def metric_heading(metric: str, unit: PlainUnit, among: Sequence[str] = ()) -> str:
    """Returns the heading for a column of spending, such as `cost EUR` or `GPU hours`.

    The heading is chosen to be distinct from the headings of the other metrics in `among`.
    """
    if unit.is_money:
        return f"{metric} {unit.currency}".strip()
    return metric_noun(metric, among, before=unit.name_over_time)


def amount_text(nanos: int, unit: PlainUnit) -> str:
    """Formats spending with two decimals and without commas, so that scripts can read it."""
    return f"{unit.number(unit.rounded_change(nanos)):.2f}"
