"""The Usage view, which shows the amounts that are currently running and pending.

Its filters are described in `models/breakdowns.py`. The query parameter `by` chooses one of three
kinds of tables:

* `namespace`, `label:KEY` and `quota` show the current usage, which the server reports as part of the bill.
  KEY is one of the namespace labels that the bill records, such as `team`.
* `workload`, `creator` and `object-label:KEY` show groups of objects, which the server adds up.
* `object` lists the objects themselves. The parameters `type` and `expires=week` filter that list.
"""

from collections import Counter
from dataclasses import replace
from typing import Any, Final

from admission.charged_items import is_within
from apis.garden.v1beta1.bill import BY_NAMESPACE, LABEL_PREFIX, is_bill_grouping
from apis.garden.v1beta1.metric_names import canonical_metric
from apis.garden.v1beta1.usagereport import CREATOR, WORKLOAD, is_grouping
from apis.meta.unstructured import dict_at, list_at
from quotaapi.console import object_reader
from quotaapi.console.bill_values import InUse
from quotaapi.console.bills import PRESENT
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.charged import CLUSTER
from quotaapi.console.object_groups import ObjectGroup, read_groups
from quotaapi.console.object_reader import ChargedObjects
from quotaapi.console.web.models.attention import WEEK
from quotaapi.console.web.models.breakdowns import Choice, Filters
from quotaapi.console.web.models.columns import (
    charged_columns,
    first_order,
    largest_by,
)
from quotaapi.console.web.models.paging import LONG_PAGE
from quotaapi.console.web.models.tables import Cell, Table, TableColumn, table
from quotaapi.console.web.models.usage_columns import group_columns, ledger_columns
from quotaapi.console.web.readers import breakdowns, consumers
from quotaapi.console.web.readers.breakdowns import Breakdown
from quotaapi.console.web.views import start
from quotaapi.console.web.visit import Screen, Visit

_BY_OBJECT: Final = "object"
_OBJECT_LABEL_PREFIX: Final = "object-label:"
_SAMPLE: Final = replace(object_reader.PODS, limit=100)
_MAX_LABELS: Final = 16


async def breakdown(visit: Visit) -> Screen:
    """Shows the current usage, filtered and grouped according to the URL's query."""
    if not (visit.everywhere or visit.home):
        return await start.choose(visit)
    filters = Filters.parse("/usage", visit.query)
    by = visit.query.get("by", "")
    _check(by, filters)
    group_by = by if is_bill_grouping(by) else BY_NAMESPACE
    query = replace(filters.bill_query, period=PRESENT, group_by=group_by)
    found = await breakdowns.read(visit, filters, query, past=False)
    by = by or _first_grouping(found)
    variables: dict[str, Any]
    if by == _BY_OBJECT:
        variables = await _objects(visit, found)
    elif is_bill_grouping(by):
        variables = {"table": _ledgers(visit, found)}
    else:
        variables = {"table": await _groups(visit, found, by)}
    labels = await _object_labels(visit, found) if _can_group_objects(filters) else []
    return Screen(
        "in_use",
        found=found,
        by=by,
        groupings=_groupings(found, by),
        labels=[
            filters.choice(key, _OBJECT_LABEL_PREFIX + key, by, f"By label {key}") for key in labels
        ],
        related=await breakdowns.related_pages(visit, found),
        **variables,
    )


def _check(by: str, filters: Filters) -> None:
    """Raises ConsoleError if the grouping is unknown, or would ignore one of the filters."""
    if is_bill_grouping(by):
        fits = not filters.within and filters.workload is None
    elif by in ("", _BY_OBJECT):
        fits = not filters.label or not (by or filters.within or filters.workload is not None)
    elif is_grouping(_object_grouping(by)):
        fits = not filters.label and filters.workload is None
    else:
        raise ConsoleError(
            "Usage can be grouped by namespace, label:KEY, quota, workload, creator, object-label:KEY or object.",
            400,
        )
    if not fits:
        raise ConsoleError(
            "This grouping cannot be combined with these filters. Remove a filter, or choose another grouping.",
            400,
        )


def _object_grouping(by: str) -> str:
    """Translates the view's `by` parameter to the name that the API uses for the same grouping of objects."""
    return by.replace(_OBJECT_LABEL_PREFIX, LABEL_PREFIX, 1)


def _can_group_objects(filters: Filters) -> bool:
    return not (filters.label or filters.within) and filters.workload is None


def _first_grouping(found: Breakdown) -> str:
    """Returns the grouping to use if the URL doesn't specify one.

    It is one level more detailed than the active filters. For example, a single namespace is grouped by
    workload. If the namespace contains clusters, its objects are listed one by one instead, because clusters
    don't belong to a workload.
    """
    filters = found.filters
    total = found.bill.in_use_total
    if filters.workload is not None or filters.within.startswith(f"{CREATOR}="):
        return _BY_OBJECT
    if filters.within:
        return WORKLOAD
    if filters.label or not found.bill.namespace:
        return BY_NAMESPACE
    return _BY_OBJECT if total and "shoots" in total.charged else WORKLOAD


def _groupings(found: Breakdown, by: str) -> list[Choice]:
    """Returns links to the groupings that can be combined with the active filters."""
    filters = found.filters
    if filters.workload is not None:
        return []
    choices = [] if filters.within else list(filters.bill_groupings(found.bill, by))
    if not filters.label:
        choices.append(filters.choice("Workload", WORKLOAD, by))
        if not filters.within:
            choices.append(filters.choice("Creator", CREATOR, by))
        choices.append(filters.choice("Object", _BY_OBJECT, by))
    return choices


def _ledgers(visit: Visit, found: Breakdown) -> Table[InUse]:
    bill = found.bill

    def name(row: InUse) -> Cell:
        if bill.group_by != BY_NAMESPACE:
            return found.name_cell(row.name)
        # The link replaces the label filter with the namespace, because objects can't be filtered by billing
        # label.
        return Cell(row.name, link=found.link(namespace=row.name, label=None))

    rows = bill.in_use
    measure = consumers.measure_of(found.bill)
    columns = [
        TableColumn("name", found.title, name),
        *ledger_columns(rows, bill.in_use_total, measure, bill.currency),
    ]
    return table("usage", columns, rows, visit.query, order=f"-{measure}", page_size=LONG_PAGE)


async def _groups(visit: Visit, found: Breakdown, by: str) -> Table[ObjectGroup]:
    grouping = _object_grouping(by)
    measure = consumers.measure_of(found.bill)
    sorted_by = canonical_metric(visit.query.get("usage-sort", "").removeprefix("-"))
    within = found.filters.within
    read = await read_groups(visit, found.bill, grouping, sorted_by or measure, within=within)
    rows = read.groups
    columns = [
        *_group_names(found, grouping),
        *group_columns(rows, read.total, measure, found.bill.currency),
    ]
    cut_off = (
        f"The table lists the {len(rows):,} largest of {read.total.group_count:,}. The total includes all of them. "
        "To see the others, sort by another running amount or choose a namespace."
    )
    cut_off = "" if read.complete else cut_off
    return table(
        "usage",
        columns,
        rows,
        visit.query,
        order=f"-{measure}",
        cut_off=cut_off,
        page_size=LONG_PAGE,
    )


def _group_names(found: Breakdown, grouping: str) -> list[TableColumn[ObjectGroup]]:
    """Returns the columns that identify a group of objects. The name links to the group's details."""
    noun = grouping.removeprefix(LABEL_PREFIX)

    def value(row: ObjectGroup) -> Cell:
        return Cell(row.name or f"(no {noun})", link=found.link(within=f"{grouping}={row.name}"))

    def workload(row: ObjectGroup) -> Cell:
        if not row.name:
            return Cell("(no workload)", link=found.link(workload=""))
        namespace, _, path = row.name.partition("/")
        kind, _, name = path.rpartition("/")
        note = kind if found.bill.namespace else f"{kind} in {namespace}"
        return Cell(name, link=found.link(namespace=namespace, workload=row.name), note=note)

    if grouping != WORKLOAD:
        return [TableColumn("name", "Creator" if grouping == CREATOR else noun, value)]
    return [
        TableColumn("name", "Workload", workload),
        TableColumn("path", "Full name", lambda row: Cell(row.name), shown=False),
    ]


async def _objects(visit: Visit, found: Breakdown) -> dict[str, Any]:
    """Returns the table of objects, the number of objects of each type, and the number that expire within a week."""
    read = await _read_objects(visit, found)
    end = visit.clock() + WEEK
    types = Counter(row.type for row in read.objects)
    expiring = [row for row in read.objects if row.expires_before(end)]
    rows = expiring if visit.query.get("expires") else read.objects
    rows = [row for row in rows if visit.query.get("type", "") in ("", row.type)]
    advice = "Sort by a running amount to see the largest, or search for a whole name."
    cut_off = read.cut_off and f"{read.cut_off} {advice}"
    columns = charged_columns(rows, visit.currency, show_namespace=not found.bill.namespace)
    order = first_order(replace(read, objects=rows))
    return {
        "table": table("objects", columns, rows, visit.query, order=order, cut_off=cut_off),
        "types": sorted(types.items(), key=lambda pair: (pair[0] != CLUSTER, -pair[1], pair[0])),
        "expiring": len(expiring),
    }


async def _read_objects(visit: Visit, found: Breakdown) -> ChargedObjects:
    """Reads the objects that match the filters."""
    filters = found.filters
    owner, _, name = found.bill.quota.partition("/")

    async def matching(*queries: object_reader.ObjectQuery) -> ChargedObjects:
        read = await object_reader.findable(
            visit,
            visit.query.get("objects", ""),
            queries,
            namespace=found.bill.namespace,
            quotas=[{"metadata": {"namespace": owner, "name": name}}] if name else None,
            largest_by=largest_by(visit.query, "objects"),
        )
        workload = "" if filters.workload is None else f"{WORKLOAD}={filters.workload}"
        objects = [
            row
            for row in read.objects
            if is_within(row.item, filters.within) and is_within(row.item, workload)
        ]
        return replace(read, objects=objects)

    if filters.workload is None:
        return await matching(*object_reader.EVERYTHING)
    # Let the server select the workload's pods, so that they are found however many other pods there are.
    kind_and_name = "/".join(filters.workload.split("/")[1:][-2:])
    claims = [query.having("objectRef.workload", kind_and_name) for query in object_reader.CLAIMS]
    if not filters.workload:
        return await matching(object_reader.CLUSTERS, *claims)
    selected = await matching(*claims)
    # A claim that wasn't created by a meter may name its workload in a different format.
    return selected if selected.objects else await matching(*object_reader.CLAIMS)


async def _object_labels(visit: Visit, found: Breakdown) -> list[str]:
    """Returns the label keys by which objects can be grouped, which are the ones that the Meters record.

    If the user may not list Meters, the keys are taken from a sample of pods.
    """
    if meters := await if_allowed(visit.items("meters")):
        keys = {key for meter in meters for key in list_at(meter, "spec", "labels")}
    else:
        namespace = found.bill.namespace
        sample = await object_reader.charged(visit, [_SAMPLE], namespace=namespace, amounts=False)
        keys = {key for pod in sample.objects for key in dict_at(pod.item, "objectRef", "labels")}
    return sorted(keys)[:_MAX_LABELS]
