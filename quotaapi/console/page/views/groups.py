"""The page "Usage": what is charged now, added up by workload, by a label or by creator.

The query has `by`, which is the `groupBy` of a UsageReport, and may have one `quota` or one `project`.
"""

from dataclasses import replace
from decimal import Decimal
from typing import Final

from apis.garden.v1beta1.metric_names import canonical_metric
from apis.garden.v1beta1.usagereport import CREATOR, LABEL_PREFIX, WORKLOAD, is_grouping
from apis.meta.types.names import dns1123_label
from apis.meta.unstructured import dict_at, list_at
from quotaapi.console import object_reader, reader
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import PRESENT, BillQuery, read_bill, read_bills
from quotaapi.console.calls import ConsoleError, if_allowed, if_readable
from quotaapi.console.object_groups import MAX_GROUPS, ObjectGroup, read_groups
from quotaapi.console.page.models.columns import amount_columns, project_cell
from quotaapi.console.page.models.tables import Cell, TableColumn, table
from quotaapi.console.page.readers import consumers
from quotaapi.console.page.views import start
from quotaapi.console.page.visit import Screen, Visit

_SAMPLE: Final = replace(object_reader.PODS, limit=100)
_MAX_LABELS: Final = 16
_CUT_OFF: Final = (
    f"Only the {MAX_GROUPS:,} largest are shown. Each project's page leads to its own."
)


async def grouped(visit: Visit) -> Screen:
    if not (visit.everywhere or visit.home):
        return await start.choose(visit)
    project = visit.query.get("project", "")
    quota = visit.query.get("quota", "")
    if not is_grouping(by := visit.query.get("by", WORKLOAD)):
        raise ConsoleError("Usage can be added up by workload, creator or label:KEY.", 400)
    if project and dns1123_label(project):
        raise ConsoleError(f'There is no project "{project}".', 404)
    bills = await _bills(visit, project, quota)
    bill = consumers.chosen(visit, bills)
    measure = consumers.measure_of(bill)
    asked = canonical_metric(visit.query.get("usage-sort", "").removeprefix("-"))
    found = await read_groups(visit, bill, by, asked or measure)
    rows = found.groups
    columns = [
        *_naming_columns(by),
        TableColumn[ObjectGroup]("count", "Objects", _count, "number"),
        *amount_columns(rows, lambda row: row.charged, visit.currency),
    ]
    cut_off = "" if found.complete else _CUT_OFF
    return Screen(
        "groups",
        usage=table("usage", columns, rows, visit.query, order=f"-{measure}", cut_off=cut_off),
        by=by,
        labels=await _labels(visit, project),
        bill=bill,
        choices=bills,
        subject=project or quota,
        unnamed=bool(rows) and not any(row.name for row in rows),
    )


async def _bills(visit: Visit, project: str, quota: str) -> list[Bill]:
    """Returns the bills that the visitor can choose from. Raises KubeError if there is none."""
    if quota:
        quota_namespace, _, name = quota.partition("/")
        query = BillQuery(PRESENT, quota=(quota_namespace, name), namespace=project)
        bill = await if_readable(read_bill(visit, query, past=True)) if name else None
        if bill is None:
            raise ConsoleError(f'You see no quota "{quota}".', 404)
        return [bill]
    bills = await read_bills(visit, BillQuery(PRESENT, namespace=project), past=True)
    if project and not any(bill.in_use for bill in bills):
        # A project that the visitor may not see must not look empty.
        await reader.quotas_of_project(visit, project)
    return bills


def _naming_columns(by: str) -> list[TableColumn[ObjectGroup]]:
    title = by.removeprefix(LABEL_PREFIX)
    other = Cell(f"(no {title})")
    if by != WORKLOAD:
        title = "Creator" if by == CREATOR else title
        return [TableColumn("name", title, lambda it: Cell(it.name) if it.name else other)]

    def workload(row: ObjectGroup) -> Cell:
        kind, _, name = row.name.partition("/")[2].rpartition("/")
        return Cell(name, note=kind) if row.name else other

    return [
        TableColumn("name", "Workload", workload),
        TableColumn("project", "Project", lambda it: project_cell(it.name.partition("/")[0])),
    ]


def _count(row: ObjectGroup) -> Cell:
    return Cell(f"{row.count:,}", Decimal(row.count))


async def _labels(visit: Visit, project: str) -> list[str]:
    """Returns the keys of the labels that Meters keep. Whoever may not list those gets the keys of some objects."""
    if meters := await if_allowed(visit.items("meters")):
        keys = {key for meter in meters for key in list_at(meter, "spec", "labels")}
    else:
        sample = await object_reader.charged(visit, [_SAMPLE], project=project, amounts=False)
        keys = {key for pod in sample.objects for key in dict_at(pod.item, "objectRef", "labels")}
    return sorted(keys)[:_MAX_LABELS]
