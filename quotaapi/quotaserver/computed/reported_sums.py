"""Reads a quota and its children from the watch cache, and reports how much of the quota is given to the
children.

The result is the `sums` field of a UsageReport. `admission.quota.division_sums` does the arithmetic.
"""

from admission.quota.budget_status import budget_uses
from admission.quota.division_sums import DivisionSum, Share, division_sums
from admission.quota.grants import grant_of
from admission.quota.spending_ledgers import total_spending
from admission.quota.usage import Usage, add, decode
from admission.quota.view_cache import ViewCache
from admission.quota.views import QuotaView
from apis.garden.storage_keys import namespace_of_ledger, split_object_key
from apis.garden.v1beta1.quota import PARENT_INDEX, QUOTA, Scope
from apis.garden.v1beta1.quotarequest import QUOTA_REQUEST
from apis.meta.storage.record import Record
from apis.meta.types.quantity import text_of
from apis.meta.values import Object
from quotaapi.quotaserver.computed.ledger_indexes import selected_ledgers
from storage.interface import Reader


def read_share(reader: Reader, views: ViewCache, quota: QuotaView) -> Share:
    """Returns a `Share`, which contains a quota and the data that is needed to calculate its total limits.

    The total includes the extra quota from approved QuotaRequests, so this reads those requests. With `scope:
    project`, every selected namespace gets the limits separately, so it also reads the list of those
    namespaces.
    """
    requests = reader.by_index(
        QUOTA_REQUEST.plural, "grantedQuota", f"{quota.namespace}/{quota.name}"
    )
    grants = {
        "/".join(split_object_key(request.key)[1:]): grant
        for request in requests
        if (grant := grant_of(request.object())) is not None
    }
    ledgers = () if quota.scope.has_total else selected_ledgers(reader, views, quota)
    return Share(quota, {namespace_of_ledger(ledger.key) for ledger in ledgers}, grants)


def reported_sums(
    reader: Reader, views: ViewCache, record: Record, now_millis: int
) -> list[Object]:
    """Returns the `sums` field of a UsageReport.

    `record` is a Quota that has a selector. `now_millis` is in Unix milliseconds.
    """
    quota = views.quota(record)
    children = []
    if quota.scope is Scope.SHARED:
        records = reader.by_index(QUOTA.plural, PARENT_INDEX, f"{quota.namespace}/{quota.name}")
        children = [read_share(reader, views, views.quota(child)) for child in records]
    used: Usage = {}
    spent: Usage = {}
    if quota.scope.has_total:
        spending = total_spending(record.header, quota.uid, now_millis).advanced(now_millis)
        used = decode(record.header.charge)
        for use in budget_uses(quota.budget, spending):
            spent[use.name] = use.spent
    else:
        for ledger in selected_ledgers(reader, views, quota):
            add(used, decode(ledger.header.charge))
    items = []
    for amount in division_sums(read_share(reader, views, quota), children):
        declared = amount.declared
        nanos = spent.get(declared.shown) if amount.period else used.get(declared.metric, 0)
        items.append(_item(amount, quota, nanos, has_children=bool(children)))
    return items


def _item(amount: DivisionSum, quota: QuotaView, used: int | None, *, has_children: bool) -> Object:
    declared = amount.declared
    amounts = {
        "limit": amount.total,
        "limitPerNamespace": None if quota.scope.has_total else declared.nanos,
        "granted": amount.granted or None,
        "used": used,
        "givenToChildren": amount.given if has_children else None,
        "overcommittedBy": amount.overcommitted or None,
    }
    item: Object = {"metric": declared.shown}
    if amount.period is not None:
        item["period"] = amount.period.value
    for name, nanos in amounts.items():
        if nanos is not None:
            item[name] = text_of(nanos, declared.format)
    return item
