"""Lists what each project has spent in a period, for `kubectl quota report`."""

import sys
from contextlib import suppress
from datetime import date
from functools import partial

from apis.garden.v1beta1.amounts import PlainUnit, decimal_text
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import COST
from apis.meta.values import Object
from quotaapi.console.bill import Bill, bill_of
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.csv_export import csv_text
from quotaapi.console.names import key_of, metric_word
from quotaapi.console.periods import DayRange
from quotaapi.console.plugin.scope import Choice, chosen_quotas
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import View, note
from quotaapi.console.project_totals import ProjectTotal
from quotaapi.console.usage_reports import read_report, usage_path
from quotaapi.kube.errors import Forbidden, KubeError


async def read_bill(session: Session, period: DayRange, only: Choice) -> Bill:
    """Reads `only` the chosen quotas, or those that are in the session's namespace or apply to it.

    It covers all projects of a quota if the user may read them, and otherwise that of the namespace.
    """
    owned, applied = await _quotas(session, only)
    reports = [
        await _report(session, period, each, whole=each in owned) for each in {*owned, *applied}
    ]
    if not reports:
        raise ConsoleError(
            f"there is no quota in or for {session.namespace or 'any namespace'}: "
            "choose the namespace of the quotas with -n, or all with -A"
        )
    now = reports[0]["asOf"]
    today = date.fromisoformat(now[:10])
    if period.first > today:
        raise ConsoleError(f"{period.name} has not begun: the server's time is {now}")
    if period.last >= today:
        note(f"{period.name} has not ended: this is what was spent until {now}.")
    bill = bill_of(period, reports)
    if not bill.rows:
        note(f"Nothing was spent in {period.name}.")
    if bill.caveat:
        note(f"Warning: {bill.caveat} Use --quota NAMESPACE/NAME.")
    return bill


async def _report(
    session: Session, period: DayRange, quota: tuple[str, str], *, whole: bool
) -> Object:
    """Reads the `whole` report of a quota or, if that is forbidden, the part of the session's namespace."""
    read = partial(
        read_report, session.read, parameters={**period.parameters, "include": "projects"}
    )
    own = usage_path(*quota, member_of=session.namespace)
    if not whole:
        return await read(own)
    try:
        return await read(usage_path(*quota))
    except Forbidden:
        if session.namespace:
            with suppress(KubeError):
                part = await read(own)
                note(f"Warning: of {'/'.join(quota)}, you may only read {session.namespace}.")
                return part
        raise


async def _quotas(
    session: Session, only: Choice
) -> tuple[list[tuple[str, str]], list[tuple[str, str]]]:
    """Returns the chosen quotas, or else those in the session's namespace and those that apply to it."""
    if isinstance(only, tuple):
        return [only], []
    owned = await chosen_quotas(session, only)
    is_member = session.namespace and not only
    applied = await if_allowed(session.list("appliedquotas")) if is_member else None
    if owned is None and applied is None:
        raise ConsoleError(
            f"you may not list quotas in {session.namespace or 'all namespaces'}: "
            "choose a namespace with -n, or one quota with --quota",
            403,
        )
    names = [key_of(each) for each in owned or ()]
    return names, [quota_of(each) for each in applied or ()]


def report_value(bill: Bill) -> Object:
    """Returns the report for `-o json` and `-o yaml`. Amounts are those of the API, but money is rounded."""
    items = [
        {
            "project": row.name,
            "spent": {it: decimal_text(n, is_money=it == COST) for it, n in row.spent.items()},
            "exact": row.spent_is_exact,
        }
        for row in bill.rows
    ]
    value: Object = {**bill.period.parameters, "quotas": list(bill.quotas), "items": items}
    if money := bill.units.get(COST):
        total = decimal_text(bill.total.spent[COST], is_money=True)
        value |= {"currency": money.currency, "totalCost": total}
    return value


def print_csv(bill: Bill) -> None:
    sys.stdout.buffer.write(csv_text(bill.exported()).encode())
    sys.stdout.buffer.flush()


def print_table(bill: Bill, view: View) -> None:
    """Prints a row for each project and their total, with the cost and the restricted metrics."""
    if not bill.rows:
        return
    units, rows = bill.main_units.items(), [*bill.rows, *([bill.total] if bill.rows[1:] else [])]
    several = f"{len(bill.quotas)} quotas, with nothing counted twice,"
    if view.headers:
        view.line(f"{several if bill.quotas[1:] else bill.quotas[0]} in {bill.period.name}")
    cells = [{"Project": row.name} | dict(_cell(row, *it) for it in units) for row in rows]
    view.narrowed(cells, keep=2)


def _cell(row: ProjectTotal, metric: str, unit: PlainUnit) -> tuple[str, str]:
    """Returns the title and the text. The text has no commas, so that scripts can read it."""
    number = unit.number(unit.rounded(row.spent.get(metric, 0)))
    word = metric_word(metric)
    word = word.removesuffix("s") if word.isalpha() else word  # POD HOURS
    return f"{word} {unit.name_over_time}".strip(), f"{number:.2f}"
