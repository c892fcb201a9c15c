"""Lists that several views show."""

from collections.abc import Container, Sequence

from apis.garden.v1beta1.quotarequest_conditions import PENDING
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS, quotas_of
from apis.garden.v1beta1.usagereport import MAX_LIMIT
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console.page.models.object_columns import REQUEST_COLUMNS
from quotaapi.console.page.models.tables import Table, table
from quotaapi.console.page.reads import Listing, ListRead
from quotaapi.console.page.visit import Visit


def quota_selector(visit: Visit) -> str:
    """Returns the field selector for objects that refer to the quota in the URL."""
    return f"spec.quotaRef.namespace={visit.namespace},spec.quotaRef.name={visit.name}"


async def bindings(visit: Visit, namespace: str = "") -> list[Object]:
    """Returns the bindings of all three kinds."""
    return [
        binding | {"kind": kind}
        for kind, plural in BINDING_PLURALS.items()
        for binding in await visit.items(plural, namespace)
    ]


async def bindings_of_quota(visit: Visit, namespace: str = "") -> list[Object]:
    found = sorted(await bindings(visit, namespace), key=own_namespace)
    return [each for each in found if (visit.namespace, visit.name) in quotas_of(each)]


async def users_of_bindings(
    visit: Visit, namespace: str, names: Container[str]
) -> tuple[int, int] | None:
    """Counts the clusters and the claims that are charged through the bindings. Returns None if there are too many.

    Without that limit, a project could fill its namespace until the form that ends its access times out.
    """
    shoots, claims = [
        await visit.fetch(ListRead(visit.visitor, plural, namespace, fields, True, MAX_LIMIT))
        for plural, fields in (("shoots", ""), ("quotaclaims", "spec.secretBindingRef.name!="))
    ]

    def count(listing: Listing) -> int:
        return sum(row["Binding"] in names for row in listing.items)

    return (count(shoots), count(claims)) if shoots.complete and claims.complete else None


def table_of_requests(visit: Visit, requests: Sequence[Object]) -> Table[Object]:
    """Returns a table of QuotaRequests. Unless the query sorts it, the pending ones come first, then the newest."""

    def order(request: Object) -> tuple[bool, str]:
        return request["status"]["phase"] == PENDING, request["metadata"]["creationTimestamp"]

    rows = sorted(requests, key=order, reverse=True)
    return table("requests", REQUEST_COLUMNS, rows, visit.query)
