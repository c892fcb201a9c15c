"""Lists that several views show."""

from collections.abc import Container, Sequence

from apis.garden.v1beta1.quotarequest_conditions import PENDING
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from quotaapi.console.object_reader import CLUSTERS, ObjectQuery, listing
from quotaapi.console.page.models.object_columns import request_columns
from quotaapi.console.page.models.tables import Table, table
from quotaapi.console.page.visit import Visit


async def users_of_bindings(
    visit: Visit, namespace: str, names: Container[str]
) -> tuple[int, int] | None:
    """Counts the clusters and the claims that are charged through the bindings. Returns None if they may not be listed, or are too many.

    Without that limit, a project could fill its namespace until the form that ends its access times out.
    """
    bound = ObjectQuery("claims", "quotaclaims", ("secretBindingRef.name!=",))
    shoots, claims = [await listing(visit, query, namespace) for query in (CLUSTERS, bound)]
    if not (shoots and claims and shoots.complete and claims.complete):
        return None
    clusters, others = (
        sum(it.get("binding") in names for it in each.items) for each in (shoots, claims)
    )
    return clusters, others


def table_of_requests(visit: Visit, requests: Sequence[RawQuotaRequest]) -> Table[RawQuotaRequest]:
    """Returns a table of QuotaRequests. Unless the query sorts it, the pending ones come first, then the newest."""

    def order(request: RawQuotaRequest) -> tuple[bool, str]:
        return request["status"]["phase"] == PENDING, request["metadata"]["creationTimestamp"]

    rows = sorted(requests, key=order, reverse=True)
    return table("requests", request_columns(visit.currency), rows, visit.query)
