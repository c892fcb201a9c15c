"""The monthly report: what each project has spent on all quotas or on one, or what one project has spent.

It has the rows of `kubectl quota report`, and its CSV is the same.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from itertools import groupby

from admission.quota.history import KEPT_DAYS
from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.quota import Scope
from quotaapi.console import reader
from quotaapi.console.calls import ConsoleError
from quotaapi.console.names import key_of, metric_word, reported_quota
from quotaapi.console.page.models.tables import Cell, Table, TableColumn, table
from quotaapi.console.page.visit import Screen, Visit, download
from quotaapi.console.reads import ReportsRead
from quotaapi.console.usage_reports import (
    ProjectSpending,
    main_metrics,
    months_around,
    spending_by_project,
    spending_table,
    total_spending,
    usage_path,
)


@dataclass(frozen=True, slots=True)
class Bill:
    """The rows of one quota, with their sum for each column. `overlaps` has the quotas that may count the same."""

    quota: str
    table: Table[ProjectSpending]
    totals: Sequence[tuple[TableColumn[ProjectSpending], Cell]]
    overlaps: Sequence[str]


async def of_all(visit: Visit) -> Screen:
    """Reports on the visitor's quotas, and on their own project under those of others."""
    return await _screen(visit, "", await reader.report_paths(visit))


async def of_quota(visit: Visit) -> Screen:
    key = key_of(await visit.named("quotas"))
    await visit.require("get", "quotas/usage", *key)
    return await _screen(visit, "/".join(key), (usage_path(*key),))


async def of_project(visit: Visit) -> Screen:
    project = visit.namespace
    found = await reader.quotas_of_project(visit, project)
    member_of = project if found.complete else ""
    paths = (usage_path(*quota_of(it), member_of=member_of) for it in found.applied)
    return await _screen(visit, project, (*paths,), project)


async def _screen(visit: Visit, subject: str, paths: tuple[str, ...], project: str = "") -> Screen:
    today = await _today(visit, paths)
    month, oldest = _month(visit.query, today), today - timedelta(KEPT_DAYS)
    parameters = ("month", f"{month:%Y-%m}"), ("include", "projects"), ("project", project)
    reports = (await visit.fetch(ReportsRead(visit.visitor, paths, parameters, past=True))).items
    rows, missing = spending_by_project(reports), len(paths) - len(reports)
    if visit.exports("report"):
        name = f"report-{month:%Y-%m}{'-incomplete' if missing else ''}.csv"
        raise await download(name, spending_table(f"{month:%Y-%m}", rows))
    shares = {reported_quota(it) for it in reports if it["scope"] == Scope.PROJECT}
    by_quota = groupby(rows, lambda row: row.quota)
    bills = [_bill(name, [*some], visit.query) for name, some in by_quota]
    # An account's total covers all of its projects, so it is the quota to bill from.
    bills.sort(key=lambda bill: bill.quota in shares)
    previous, following = months_around(month)
    return Screen(
        "report",
        subject=subject,
        month=month,
        previous=previous if month > oldest else None,
        following=following if following <= today else None,
        kept_from=oldest if month < oldest else None,
        bills=bills,
        missing=missing,
    )


async def _today(visit: Visit, paths: tuple[str, ...]) -> date:
    """Returns the day on the server's clock, which decides when a month ends."""
    least = ("include", "requests"), ("limit", "1")
    found = (await visit.fetch(ReportsRead(visit.visitor, paths[:1], least, past=True))).items
    return date.fromisoformat(found[0]["to"]) if found else visit.clock().date()


def _month(query: Mapping[str, str], today: date) -> date:
    """Returns the first day of the month that the query asks for; by default, of the present one."""
    if not (text := query.get("month")):
        return today.replace(day=1)
    if not re.fullmatch(r"2[0-9]{3}-(0[1-9]|1[0-2])", text):
        raise ConsoleError(f"Enter a month such as {today:%Y-%m}.", 400)
    return date.fromisoformat(f"{text}-01")


def _bill(quota: str, rows: Sequence[ProjectSpending], query: Mapping[str, str]) -> Bill:
    amounts = [_column(*each) for each in main_metrics(rows).items()]
    project = TableColumn[ProjectSpending]("project", "Project", _project_cell)
    total = ProjectSpending(quota, "", total_spending(rows))
    return Bill(
        quota,
        table(quota, [project, *amounts], rows, query, order=f"-{amounts[0].key}"),
        [(column, column.cell(total)) for column in amounts],
        sorted({other for row in rows for other in row.overlaps}),
    )


def _project_cell(row: ProjectSpending) -> Cell:
    """Returns the project's name. A sponsor may not be allowed to open one that the quota no longer restricts."""
    return Cell(row.project, link=f"/projects/{row.project}" if row.restricted else "")


def _column(metric: str, unit: PlainUnit) -> TableColumn[ProjectSpending]:
    """Returns a column of money, or of hours."""

    def cell(row: ProjectSpending) -> Cell:
        nanos = row.spent.get(metric, 0)
        number = unit.number(unit.rounded(nanos))
        return Cell(f"{number:,.2f}" if nanos else "", number)

    return TableColumn(metric, metric_word(metric), cell, "number", unit.name_over_time)
