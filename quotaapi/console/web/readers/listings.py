"""Lists of objects that are shared by several views."""

from collections.abc import Iterable, Sequence

from apis.garden.v1beta1.quotas.quotarequest_conditions import PENDING
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.values import Object
from quotaapi.console.model.bindings import BindingRef
from quotaapi.console.model.charged import CLUSTER
from quotaapi.console.model.limits import is_requestable
from quotaapi.console.readers import quota_reader
from quotaapi.console.readers.object_reader import charged
from quotaapi.console.readers.usage_reports import UsageQuery
from quotaapi.console.text.names import quota_name_of
from quotaapi.console.web.models.object_columns import request_columns
from quotaapi.console.web.models.tables import Table, table
from quotaapi.console.web.visit import Visit


async def users_of_bindings(visit: Visit, namespace: str, bindings: Iterable[Object]) -> tuple[int, int] | None:
    """Returns the number of clusters and the number of claims that use the bindings.

    Returns None if the user may not list them, or if there are too many to read.

    The counts appear in the form that ends a team's access to a cloud account. If any number of objects were
    read, a team could make that form time out by creating enough of them.
    """
    if not await visit.may("list", "usagereports", namespace):
        return None  # The reports of the user's own quotas could miss some objects.
    found = await charged(visit, UsageQuery(namespace=namespace))
    if found.cut:
        return None
    refs = set(map(BindingRef.to, bindings))
    types = [obj.type for obj in found.objects if obj.binding_ref in refs]
    return types.count(CLUSTER), len(types) - types.count(CLUSTER)


async def requestable_quotas(visit: Visit) -> list[str]:
    """Returns the names of the quotas that the user can ask to raise for their home namespace."""
    if not (visit.home and await visit.may("create", "quotarequests", visit.home)):
        return []
    applied = await quota_reader.listed_applied(visit, visit.home)
    return [quota_name_of(quota) for quota in applied or () if is_requestable(quota)]


def table_of_requests(visit: Visit, requests: Sequence[RawQuotaRequest]) -> Table[RawQuotaRequest]:
    """Returns a table of QuotaRequests.

    By default, the pending requests are listed above the others. In both groups, the newest request comes first.
    """

    def order(request: RawQuotaRequest) -> tuple[bool, str]:
        return request["status"]["phase"] == PENDING, request["metadata"]["creationTimestamp"]

    rows = sorted(requests, key=order, reverse=True)
    return table("requests", request_columns(visit.currency), rows, visit.query)
