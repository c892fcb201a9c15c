"""Lists what each project has spent in a month, for `kubectl quota report`."""

import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import groupby

from apis.garden.v1beta1.amounts import PlainUnit, decimal_text
from apis.garden.v1beta1.common import quota_of
from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.csv_export import csv_text
from quotaapi.console.names import key_of, metric_word
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import View, note
from quotaapi.console.usage_reports import (
    ProjectSpending,
    main_metrics,
    read_report,
    spending_by_project,
    spending_table,
    total_spending,
    usage_path,
)
from quotaapi.kube.errors import Forbidden, KubeError


async def read_spending(
    session: Session, month: str, quota: tuple[str, str] | None
) -> list[ProjectSpending]:
    """Reads one quota, or those that are in the session's namespace or apply to it.

    It covers all projects of a quota if the user may read them, and otherwise that of the namespace.
    """
    owned, applied = ([quota], []) if quota else await _quotas(session)
    reports = [
        await _report(session, month, each, whole=each in owned) for each in {*owned, *applied}
    ]
    if not reports:
        raise ConsoleError(
            f"there is no quota in or for {session.namespace or 'any namespace'}: "
            "choose the namespace of the quotas with -n, or all with -A"
        )
    now = reports[0]["asOf"]
    if month > now:
        raise ConsoleError(f"{month} has not begun: the server's time is {now}")
    if now.startswith(month):
        note(f"{month} has not ended: this is what was spent until {now}.")
    rows = spending_by_project(reports)
    if any(row.overlaps for row in rows):
        note(
            "Warning: some projects are counted under several quotas. Do not add their rows: "
            "bill from one quota, with --quota NAMESPACE/NAME."
        )
    return rows


async def _report(session: Session, month: str, quota: tuple[str, str], *, whole: bool) -> Object:
    """Reads the `whole` report of a quota or, if that is forbidden, the part of the session's namespace."""
    read = partial(read_report, session.read, parameters={"month": month, "include": "projects"})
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


async def _quotas(session: Session) -> tuple[list[tuple[str, str]], list[tuple[str, str]]]:
    """Returns the quotas in the session's namespace, and those that apply to it."""
    owned = await if_allowed(session.list("quotas"))
    applied = await if_allowed(session.list("appliedquotas")) if session.namespace else None
    if owned is None and applied is None:
        raise ConsoleError(
            f"you may not list quotas in {session.namespace or 'all namespaces'}: "
            "choose a namespace with -n, or one quota with --quota",
            403,
        )
    names = [key_of(each) for each in owned or ()]
    return names, [quota_of(each) for each in applied or ()]


def report_value(month: str, rows: Sequence[ProjectSpending]) -> Object:
    """Returns the report for `-o json` and `-o yaml`. Amounts are those of the API."""
    items = [
        {
            "quota": row.quota,
            "project": row.project,
            "spent": {metric: decimal_text(nanos) for metric, nanos in row.spent.items()},
            "alsoCountedUnder": list(row.overlaps),
        }
        for row in rows
    ]
    return {"month": month, "items": items}


def print_csv(month: str, rows: Sequence[ProjectSpending]) -> None:
    sys.stdout.buffer.write(csv_text(spending_table(month, rows)).encode())
    sys.stdout.buffer.flush()


def print_tables(month: str, rows: Sequence[ProjectSpending], view: View) -> None:
    """Prints a table for each quota, with the cost and the metrics that it restricts.

    There is no sum over quotas, since they may count the same.
    """
    if not rows:
        note(f"Nothing was spent in {month}.")
    for number, (quota, grouped) in enumerate(groupby(rows, key=lambda row: row.quota)):
        projects = list(grouped)
        units = main_metrics(projects)
        overlaps = any(row.overlaps for row in projects)
        if len(projects) > 1:
            projects.append(ProjectSpending(quota, "(total)", total_spending(projects)))
        if number:
            view.line("")
        view.line(f"{quota} in {month}")
        view.columns(
            [
                {"Project": row.project}
                | dict(_cell(row, *each) for each in units.items())
                | ({"Also counted under": ", ".join(row.overlaps)} if overlaps else {})
                for row in projects
            ]
        )


def _cell(row: ProjectSpending, metric: str, unit: PlainUnit) -> tuple[str, str]:
    """Returns the title and the text. The text has no commas, so that scripts can read it."""
    number = unit.number(unit.rounded(row.spent.get(metric, 0)))
    return f"{metric_word(metric)} {unit.name_over_time}".strip(), f"{number:.2f}"
