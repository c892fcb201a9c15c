"""The report: what each project has spent on all quotas or on one, or what one project has spent.

It has the rows of `kubectl quota report`, and its CSV is the same.
"""

from collections.abc import Iterable
from datetime import timedelta
from typing import Final

from admission.quota.history import KEPT_DAYS
from apis.garden.v1beta1.amounts import PlainUnit, metric_title
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import COST
from quotaapi.console import reader
from quotaapi.console.bill import bill_of
from quotaapi.console.names import key_of
from quotaapi.console.page.models.tables import Cell, TableColumn, table
from quotaapi.console.page.readers.consumers import server_day
from quotaapi.console.page.visit import Screen, Visit, download
from quotaapi.console.periods import period_of, presets
from quotaapi.console.project_totals import ProjectTotal
from quotaapi.console.reads import ReportsRead
from quotaapi.console.usage_reports import usage_path

_MAX_COLUMNS: Final = 5
"""The page shows the metrics on which most projects have spent, and the CSV has all."""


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
    today = await server_day(visit, paths)
    period, oldest = period_of(visit.query, today), today - timedelta(KEPT_DAYS)
    parameters = *period.parameters.items(), ("include", "projects"), ("project", project)
    reports = (await visit.fetch(ReportsRead(visit.visitor, paths, parameters, past=True))).items
    bill, missing = bill_of(period, reports), len(paths) - len(reports)
    if visit.exports("report"):
        name = f"report-{period.name.replace(' ', '-')}{'-incomplete' if missing else ''}.csv"
        raise await download(name, bill.exported())
    units, total = bill.main_units, bill.total
    common = sorted(units, key=lambda it: (it != COST, -sum(it in row.spent for row in bill.rows)))
    amounts = [_column(it, units[it], units) for it in common[:_MAX_COLUMNS]]
    columns = [TableColumn[ProjectTotal]("project", "Project", _project_cell), *amounts]
    previous, following = period.neighbours()
    return Screen(
        "report",
        subject=subject,
        bill=bill,
        projects=table(
            "projects", columns, bill.rows, visit.query, order=f"-{next(iter(common), '')}"
        ),
        totals=[(column, column.cell(total)) for column in amounts],
        previous=previous if period.kind and period.first > oldest else None,
        following=following if period.kind and following.first <= today else None,
        presets=presets(today),
        has_ended=period.last < today,
        kept_from=oldest if period.first < oldest else None,
        missing=missing,
        has_more=len(bill.units) > len(amounts),
    )


def _project_cell(row: ProjectTotal) -> Cell:
    """Returns the project's name. A sponsor may not be allowed to open one that the quota no longer restricts."""
    return Cell(
        row.name,
        link=f"/projects/{row.name}" if row.quotas else "",
        note="" if row.spent_is_exact else "at least these amounts",
    )


def _column(metric: str, unit: PlainUnit, among: Iterable[str]) -> TableColumn[ProjectTotal]:
    """Returns a column of money, or of hours."""

    def cell(row: ProjectTotal) -> Cell:
        nanos = row.spent.get(metric, 0)
        number = unit.number(unit.rounded(nanos))
        return Cell(f"{number:,.2f}" if nanos else "", number)

    if unit.is_money or unit.is_size or metric_title(metric) == metric:
        return TableColumn(metric, metric_title(metric, among), cell, "number", unit.name_over_time)
    return TableColumn(metric, metric_title(metric, among, "hours"), cell, "number")
