"""The search view, which finds quotas, namespaces, objects, their owners and quota requests."""

from collections import Counter
from collections.abc import Sequence
from decimal import Decimal
from typing import cast
from urllib.parse import urlencode

from apis.garden.v1beta1.wire.common import RawQuotaRef
from apis.meta.unstructured import own_namespace, text_at
from quotaapi.console.client.calls import if_allowed
from quotaapi.console.model.charged import CLUSTER, ChargedObject
from quotaapi.console.readers import object_reader, quota_reader
from quotaapi.console.readers.usage_reports import UsageQuery, read_usages
from quotaapi.console.web.models.columns import charged_columns, namespace_cell
from quotaapi.console.web.models.object_columns import request_columns
from quotaapi.console.web.models.tables import Cell, Table, TableColumn, matching_rows, table
from quotaapi.console.web.readers import listings
from quotaapi.console.web.views import start
from quotaapi.console.web.visit import Screen, Visit


async def results(visit: Visit) -> Screen:
    """Searches for the text in the query parameter `q`, and shows one table for each kind of result."""
    if not (visit.everywhere or visit.home):
        return await start.choose(visit)
    if not (words := visit.query.get("q", "").strip()):
        return Screen("search", words="")
    found = await object_reader.findable(visit, words, UsageQuery())
    # This searches the text that the tables show. Only that of other objects depends on the table's rows.
    clusters = matching_rows(charged_columns(()), [obj for obj in found.objects if obj.type == CLUSTER], words)
    others: Sequence[ChargedObject] = [obj for obj in found.objects if obj.type != CLUSTER]
    others = matching_rows(charged_columns(others), others, words)
    owners = Counter(obj.owner for obj in found.objects if obj.type == CLUSTER and obj.owner)
    requests = matching_rows(request_columns(visit.currency), await quota_reader.requests(visit), words)
    return Screen(
        "search",
        words=words,
        cut_off=found.cut_off,
        quotas=_found("quotas", _QUOTA_COLUMNS, await _quotas(visit), visit, words),
        namespaces=_found("namespaces", _NAMESPACE_COLUMNS, await _namespaces(visit), visit, words),
        owners=_found("owners", _OWNER_COLUMNS, sorted(owners.items()), visit, words),
        clusters=table("clusters", charged_columns(clusters, visit.currency), clusters, visit.query, order="name"),
        objects=table(
            "objects", charged_columns(others, visit.currency), others, visit.query, order="name", cut_off=found.cut_off
        ),
        requests=listings.table_of_requests(visit, requests),
    )


async def _namespaces(visit: Visit) -> list[str]:
    """Returns the names of the namespaces to search.

    A namespace is included if it has any usage, is selected by a quota, or contains a binding.
    """
    reports = await if_allowed(read_usages(visit, UsageQuery())) or ()
    in_use = (row.name for report in reports for row in report.rows)
    return sorted({*in_use, *map(own_namespace, await quota_reader.bindings(visit))})


async def _quotas(visit: Visit) -> list[Cell]:
    """Returns a cell for each of the user's own quotas, and for each quota that applies to their namespace."""
    applied = await quota_reader.listed_applied(visit, visit.home) if visit.home else None
    cells = {}
    for quota in (*(applied or ()), *await quota_reader.stored_quotas(visit)):
        reference = cast("RawQuotaRef | None", quota["spec"].get("quotaRef"))
        name = "{namespace}/{name}".format_map(reference or quota["metadata"])
        link = f"/namespaces/{visit.home}" if reference else f"/quotas/{name}"
        cells[name] = Cell(name, link=link, note=text_at(quota, "spec", "contact"))
    return list(cells.values())


def _found[T](key: str, columns: Sequence[TableColumn[T]], rows: Sequence[T], visit: Visit, words: str) -> Table[T]:
    return table(key, columns, matching_rows(columns, rows, words), visit.query, order="name")


_NAMESPACE_COLUMNS = (TableColumn[str]("name", "Namespace", namespace_cell),)
_QUOTA_COLUMNS = (
    TableColumn[Cell]("name", "Quota", lambda row: Cell(row.text, link=row.link)),
    TableColumn[Cell]("contact", "Contact", lambda row: Cell(row.note)),
)
_OWNER_COLUMNS = (
    TableColumn[tuple[str, int]](
        "name", "Creator", lambda row: Cell(row[0], link=f"/usage?{urlencode({'within': f'creator={row[0]}'})}")
    ),
    TableColumn[tuple[str, int]]("count", "Clusters", lambda row: Cell(str(row[1]), Decimal(row[1])), "number"),
)
