"""The page "Usage": what is charged now, added up by workload, by a label or by creator.

The query has `by`, which is the `groupBy` of a UsageReport, and may have one `quota` or one `project`.
"""

from decimal import Decimal
from typing import Final

from apis.garden.v1beta1.metric_names import canonical_metric
from apis.garden.v1beta1.usagereport import CREATOR, LABEL_PREFIX, WORKLOAD, is_grouping
from apis.meta.types.names import dns1123_label
from apis.meta.unstructured import dict_at, list_at
from quotaapi.console import reader
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.page.models.columns import amount_columns, project_cell
from quotaapi.console.page.models.tables import Cell, TableColumn, table
from quotaapi.console.page.readers import consumers
from quotaapi.console.page.readers.consumers import Consumers, Group
from quotaapi.console.page.views import start
from quotaapi.console.page.visit import Screen, Visit
from quotaapi.console.reads import ReportsRead

_SAMPLE: Final = (("include", "objects"), ("limit", "100"))
_MAX_LABELS: Final = 16
_CUT_OFF: Final = (
    "There is too much to read, so small amounts are missing. Each project's page leads to its own."
)


async def grouped(visit: Visit) -> Screen:
    if not (visit.everywhere or visit.home):
        return await start.choose(visit)
    project, quota = visit.query.get("project", ""), visit.query.get("quota", "")
    if not is_grouping(by := visit.query.get("by", WORKLOAD)):
        raise ConsoleError("Usage can be added up by workload, creator or label:KEY.", 400)
    if project and dns1123_label(project):
        raise ConsoleError(f'There is no project "{project}".', 404)
    paths = await reader.paths_by_quota(visit, project)
    paths = {key: path for key, path in paths.items() if quota in ("", "/".join(key))}
    if quota and not paths:
        raise ConsoleError(f'You see no quota "{quota}".', 404)
    found = await consumers.read(visit, paths, project)
    if project and not found.projects:
        # A project that the visitor may not see must not look empty.
        await reader.quotas_of_project(visit, project)
    asked = canonical_metric(visit.query.get("usage-sort", "").removeprefix("-"))
    rows, complete = await consumers.groups(visit, found, by, asked or found.measure)
    columns = [
        *_naming_columns(by),
        TableColumn[Group]("count", "Objects", _count, "number"),
        *amount_columns(rows, lambda row: row.charged, visit.currency),
    ]
    cut_off = "" if complete else _CUT_OFF
    return Screen(
        "groups",
        usage=table(
            "usage", columns, rows, visit.query, order=f"-{found.measure}", cut_off=cut_off
        ),
        by=by,
        labels=await _labels(visit, found),
        subject=project or quota,
        unnamed=bool(rows) and not any(row.name for row in rows),
    )


def _naming_columns(by: str) -> list[TableColumn[Group]]:
    title = by.removeprefix(LABEL_PREFIX)
    other = Cell(f"(no {title})")
    if by != WORKLOAD:
        title = "Creator" if by == CREATOR else title
        return [TableColumn("name", title, lambda it: Cell(it.name) if it.name else other)]

    def workload(row: Group) -> Cell:
        kind, _, name = row.name.partition("/")[2].rpartition("/")
        return Cell(name, note=kind) if row.name else other

    return [
        TableColumn("name", "Workload", workload),
        TableColumn("project", "Project", lambda it: project_cell(it.name.partition("/")[0])),
    ]


def _count(row: Group) -> Cell:
    return Cell(f"{row.count:,}", Decimal(row.count))


async def _labels(visit: Visit, found: Consumers) -> list[str]:
    """Returns the keys of the labels that Meters keep. Whoever may not list those gets the keys of some objects."""
    if meters := await if_allowed(visit.items("meters")):
        keys = {key for meter in meters for key in list_at(meter, "spec", "labels")}
    else:
        paths = tuple(dict.fromkeys(path for path, _ in found.sources))
        reports = (await visit.fetch(ReportsRead(visit.visitor, paths, _SAMPLE, past=True))).items
        objects = (each for report in reports for each in report["objects"])
        keys = {key for each in objects for key in dict_at(each, "objectRef", "labels")}
    return sorted(keys)[:_MAX_LABELS]
