"""Reads and prints the bill, for `kubectl quota report`. All sums come from the server."""

import sys
from collections.abc import Iterable, Sequence
from dataclasses import replace

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.metric_names import COST
from quotaapi.console import focus
from quotaapi.console.bill_values import Bill, BillRow
from quotaapi.console.bills import BillQuery, later_pages, read_bill, read_quota_bills
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.csv_export import csv_text
from quotaapi.console.names import metric_word
from quotaapi.console.periods import DayRange
from quotaapi.console.plugin.overview import place
from quotaapi.console.plugin.scope import Choice, chosen_bills
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import Row, View, note


async def read_report(
    session: Session, query: BillQuery, period: DayRange, only: Choice
) -> list[Bill]:
    """Returns at least one bill, and prints the notes and warnings that apply. Raises KubeError.

    If `only` chooses quotas, it reads their bills. Otherwise it reads the bill of the session's namespace, or of all namespaces.
    """
    query = replace(query, period=period)
    if session.namespace and not only:
        bills = await _bills_of_namespace(session, query)
    else:
        bills = await chosen_bills(session, only, query)
    if not bills:
        raise ConsoleError(
            f"There is no bill that you may read in {place(session)}. "
            "Choose a namespace with -n NAMESPACE, or a quota with --quota NAMESPACE/NAME.",
            403,
        )
    for bill in bills:
        if bill.quota and bill.namespace:
            note(f"Warning: you may read only the share of {bill.namespace} in {bill.quota}.")
    bills = [bill for bill in bills if bill.rows] or bills[:1]
    _print_notes(bills, period)
    return bills


async def _bills_of_namespace(session: Session, query: BillQuery) -> list[Bill]:
    """Returns the namespace's own bill or, if it has spent nothing itself, the bills of the quotas that it holds."""
    own = await if_allowed(read_bill(session, replace(query, namespace=session.namespace)))
    if own is not None and own.rows:
        return [own]
    return await read_quota_bills(session, query) or ([own] if own else [])


def _print_notes(bills: Sequence[Bill], period: DayRange) -> None:
    first = bills[0]
    now = first.body["asOf"]
    if period.first > first.today:
        raise ConsoleError(f"{period.name} has not begun: the server's time is {now}")
    for warning in dict.fromkeys(warning for bill in bills for warning in bill.warnings):
        note(f"Warning: {warning}")
    if not first.rows:
        note(f"Nothing was spent in {period.name} by {_subject(first)}.{_empty_bill_hint(first)}")
    elif period.last >= first.today:
        note(f"{period.name} has not ended: this is what was spent until {now}.")


def _empty_bill_hint(bill: Bill) -> str:
    """Returns the next step after an empty bill.

    The bill outlives namespaces and quotas, so a misspelt name gives an empty bill instead of an error.
    """
    if bill.quota:
        return (
            " If the quota is new or was renamed, earlier days are under other names."
            " To list them, use -A --by quota."
        )
    if bill.namespace:
        return " Choose another namespace with -n NAMESPACE, or all with -A."
    return ""


def only_bill(bills: Sequence[Bill]) -> Bill:
    """Returns the one bill for a file. Raises ConsoleError if there are several, whose rows must not be summed."""
    if len(bills) > 1:
        names = ", ".join(bill.quota for bill in bills[:5]) + (" and others" if bills[5:] else "")
        raise ConsoleError(
            f"A file can hold only one bill, but the quotas {names} each have their own. "
            "Choose one with --quota NAMESPACE/NAME. If you may read the whole bill, you can also use -A."
        )
    if bills[0].quota:
        # Unlike a table, a file has no heading, and -A falls back to a quota for those who may not read the whole bill.
        note(f"This bill covers only {_subject(bills[0])}.")
    return bills[0]


def print_csv(rows: Iterable[Iterable[object]]) -> None:
    sys.stdout.buffer.write(csv_text(rows).encode())
    sys.stdout.buffer.flush()


async def print_focus(
    session: Session, query: BillQuery, period: DayRange, only: Choice, currency: str
) -> None:
    """Prints the bill as FOCUS, one page at a time. `currency` is used if the server has none. Raises KubeError."""
    query = replace(query, period=period, by_day=True, metrics=(COST,))
    first = only_bill(await read_report(session, query, period, only))
    currency = _focus_currency(first.currency, currency)
    print_csv([focus.COLUMNS, *focus.focus_rows(first, currency)])
    shown = set(first.warnings)
    async for page in later_pages(session, query, first):
        # Each page only warns about its own days.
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
    """Prints a table for each bill that has rows, with the cost and the metrics that have a limit or a budget."""
    for number, bill in enumerate(bill for bill in bills if bill.rows):
        if view.headers:
            view.line(("\n" if number else "") + f"Spent in {period.name} by {_subject(bill)}")
        rows = [_cells(bill, row, row.name or "<none>") for row in bill.rows]
        if bill.total and len(rows) > 1:
            rows.append(_cells(bill, bill.total, "(total)"))
        view.narrowed(rows, keep=2, remark="Correction")
        if bill.total is None:
            note("Several quotas can cover the same spending, so these rows have no total.")


def _subject(bill: Bill) -> str:
    if bill.namespace:
        return f"the namespace {bill.namespace}" + (f" under {bill.quota}" if bill.quota else "")
    return f"the namespaces of {bill.quota}" if bill.quota else "all namespaces"


def _cells(bill: Bill, row: BillRow, name: str) -> Row:
    cells = {bill.group_noun: name}
    for metric, unit in bill.main_units.items():
        title = metric_heading(metric, unit)
        # The key of a label may also be the name of a metric.
        cells[f"{title} spent" if title in cells else title] = amount_text(row.shown(metric), unit)
    cells["Correction"] = ""
    if correction := row.correction:
        where = "" if correction.namespace == row.name else f" in {correction.namespace}"
        author = correction.created_by
        cells["Correction"] = f"{correction.day}{where}, by {author}: {correction.reason}"
    return cells


def metric_heading(metric: str, unit: PlainUnit) -> str:
    """Returns the heading of a column of spending, such as `cost EUR` or `pod hours`."""
    word = metric_word(metric)
    word = word.removesuffix("s") if word.isalpha() else word
    return f"{word} {unit.name_over_time}".strip()


def amount_text(nanos: int, unit: PlainUnit) -> str:
    """Formats spending with two decimals and without commas, so that scripts can read it."""
    return f"{unit.number(unit.rounded(nanos)):.2f}"
