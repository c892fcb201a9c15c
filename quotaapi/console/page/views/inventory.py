"""The tables of all projects and of everything that is charged, and the search over all."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from decimal import Decimal
from itertools import chain
from typing import TypeVar
from urllib.parse import urlencode

from apis.garden.v1beta1.budget import limited_metrics
from apis.garden.v1beta1.quota import Scope
from apis.meta.types.names import dns1123_label
from apis.meta.unstructured import own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console import object_reader, reader
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.charged import CLUSTER, ChargedObject
from quotaapi.console.page.models.attention import WEEK
from quotaapi.console.page.models.columns import (
    charged_columns,
    first_order,
    largest_by,
    main_measure,
)
from quotaapi.console.page.models.object_columns import request_columns
from quotaapi.console.page.models.paging import matching
from quotaapi.console.page.models.project_rows import ProjectRow, project_columns, project_rows
from quotaapi.console.page.models.tables import Cell, Table, TableColumn, matching_rows, table
from quotaapi.console.page.readers import consumers, listings
from quotaapi.console.page.views import start
from quotaapi.console.page.visit import Screen, Visit
from quotaapi.console.reads import ListRead

T = TypeVar("T")


async def projects(visit: Visit) -> Screen:
    if not (visit.everywhere or visit.home):
        return await start.choose(visit)
    found = await object_reader.charged(
        visit, (object_reader.CLUSTERS, object_reader.PLAIN_CLAIMS), amounts=False
    )
    may_bind = visit.has_profiles and await visit.may("create", "secretbindings")
    quotas = await reader.own_quotas(visit) if may_bind else []
    return Screen(
        "projects",
        projects=await _projects(visit, found.objects),
        bindable=sorted(
            filter(_is_bindable, quotas), key=lambda it: it["spec"]["scope"] != Scope.PROJECT
        ),
    )


def _is_bindable(quota: Object) -> bool:
    return "namespaceSelector" not in quota["spec"] and "deletionTimestamp" not in quota["metadata"]


async def charged(visit: Visit) -> Screen:
    """Lists clusters, claims and metered objects. The query may have a `project`, a `type` and `expires=week`."""
    if not (visit.everywhere or visit.home):
        return await start.choose(visit)
    project = visit.query.get("project", "")
    kind = visit.query.get("type", "")
    if project and dns1123_label(project):
        raise ConsoleError(f'There is no project "{project}".', 404)
    words = visit.query.get("objects", "")
    metric = largest_by(visit.query, "objects")
    found = await object_reader.findable(visit, words, project=project, largest_by=metric)
    if project and not found.objects:
        # A project that the visitor may not see must not look empty.
        await reader.quotas_of_project(visit, project)
    rows = found.objects
    end = visit.clock() + WEEK
    types = Counter(it.type for it in rows)
    expiring = [it for it in rows if it.expires_before(end)]
    rows = expiring if visit.query.get("expires") else rows
    rows = [each for each in rows if kind in ("", each.type)]
    cut_off = (
        found.cut_off
        and f"{found.cut_off} Sort by an amount to see the largest, or search for a whole name."
    )
    columns = charged_columns(rows, visit.currency, project=not project)
    order = first_order(replace(found, objects=rows))
    return Screen(
        "inventory",
        objects=table("objects", columns, rows, visit.query, order=order, cut_off=cut_off),
        project=project,
        types=sorted(types.items(), key=lambda it: (it[0] != CLUSTER, -it[1], it[0])),
        expiring=len(expiring),
    )


async def search(visit: Visit) -> Screen:
    if not (visit.everywhere or visit.home):
        return await start.choose(visit)
    if not (words := visit.query.get("q", "").strip()):
        return Screen("search", words="")
    found = await object_reader.findable(visit, words)
    objects = matching_rows(charged_columns(()), found.objects, words)
    clusters = [each for each in objects if each.type == CLUSTER]
    others = [each for each in objects if each.type != CLUSTER]
    owners = Counter(each.owner for each in found.objects if each.type == CLUSTER and each.owner)
    requests = matching_rows(request_columns(visit.currency), await reader.requests(visit), words)
    return Screen(
        "search",
        words=words,
        cut_off=found.cut_off,
        quotas=_found("quotas", _QUOTA_COLUMNS, await _quotas(visit), visit, words),
        projects=await _projects(visit, found.objects, words),
        owners=_found("owners", _OWNER_COLUMNS, sorted(owners.items()), visit, words),
        clusters=table(
            "clusters",
            charged_columns(clusters, visit.currency),
            clusters,
            visit.query,
            order="name",
        ),
        objects=table(
            "objects",
            charged_columns(others, visit.currency),
            others,
            visit.query,
            order="name",
            cut_off=found.cut_off,
        ),
        requests=listings.table_of_requests(visit, requests),
    )


async def _projects(
    visit: Visit, objects: Sequence[ChargedObject], words: str = ""
) -> Table[ProjectRow]:
    bills = [
        await consumers.with_present_usage(visit, bill)
        for bill in await consumers.this_month(visit)
    ]
    applied = await _applied_quotas(visit)
    bound = map(own_namespace, await reader.bindings(visit))
    rows = project_rows(bills, applied, bound)
    latest_first = sorted((it for it in objects if it.expires), key=lambda it: it.expires)[::-1]
    next_expiry = {obj.project: obj.expires for obj in latest_first}
    columns = project_columns(rows, next_expiry, visit.currency, everywhere=visit.everywhere)
    found = matching(rows, words, lambda row: row.name)
    # Without limits, the only question is who uses the most.
    is_limited = any(limited_metrics(quota["spec"]) for quota in applied)
    order = "name" if is_limited else f"-{main_measure(row.charged for row in rows)}"
    return table("projects", columns, found, visit.query, order=order)


async def _applied_quotas(visit: Visit) -> list[Object]:
    """Returns the AppliedQuotas that the visitor may see. Every pod changes them, so they are not watched."""
    listed = await if_allowed(
        visit.fetch(ListRead(visit.visitor, "appliedquotas", visit.home, watched=False))
    )
    applied = list(listed.items) if listed else []
    if listed is None or not visit.everywhere:
        of_own = await reader.projects_of(visit, await reader.own_quotas(visit))
        applied += chain.from_iterable(of_own.values())
    return applied


async def _quotas(visit: Visit) -> list[Cell]:
    """Returns a cell for each quota of the visitor, and for each that applies to their project."""
    applied = await if_allowed(visit.items("appliedquotas", visit.home)) if visit.home else None
    cells = {}
    for each in (*(applied or ()), *await reader.own_quotas(visit)):
        reference: Object = each["spec"].get("quotaRef")
        name = "{namespace}/{name}".format_map(reference or each["metadata"])
        link = f"/namespaces/{visit.home}" if reference else f"/quotas/{name}"
        cells[name] = Cell(name, link=link, note=text_at(each, "spec", "contact"))
    return list(cells.values())


def _found(
    key: str, columns: Sequence[TableColumn[T]], rows: Sequence[T], visit: Visit, words: str
) -> Table[T]:
    return table(key, columns, matching_rows(columns, rows, words), visit.query, order="name")


_QUOTA_COLUMNS = (
    TableColumn[Cell]("name", "Quota", lambda it: Cell(it.text, link=it.link)),
    TableColumn[Cell]("contact", "Whom to ask", lambda it: Cell(it.note)),
)
_OWNER_COLUMNS = (
    TableColumn[tuple[str, int]](
        "name", "Owner", lambda it: Cell(it[0], link=f"/inventory?{urlencode({'objects': it[0]})}")
    ),
    TableColumn[tuple[str, int]](
        "count", "Clusters", lambda it: Cell(str(it[1]), Decimal(it[1])), "number"
    ),
)
