"""Reads how much of a quota's or a namespace's current usage is running, and how much is pending.

The views that show limits display this breakdown.
"""

from collections.abc import Iterable, Sequence

from apis.garden.v1beta1.bill import BY_QUOTA, LABEL_PREFIX
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.types.names import label_key, label_value
from quotaapi.console.bill_values import Bill, InUse
from quotaapi.console.bills import PRESENT, BillQuery, read_bill, read_bills
from quotaapi.console.calls import if_readable
from quotaapi.console.division import Tree
from quotaapi.console.limits import is_shared
from quotaapi.console.names import full_name, namespace_and_name
from quotaapi.console.reader import QuotaKey
from quotaapi.console.web.models.form_fields import parent_in
from quotaapi.console.web.models.quota_columns import UsageByQuota
from quotaapi.console.web.visit import Visit


async def of_quota(visit: Visit, quota: QuotaKey) -> Bill | None:
    """Returns a bill with the current usage of all of a quota's namespaces, or None if the user may not read it."""
    bill = await if_readable(read_bill(visit, BillQuery(PRESENT, quota=quota)))
    return None if bill is None or bill.namespace else bill


async def of_quotas(visit: Visit, quotas: Sequence[RawQuota]) -> UsageByQuota:
    """Returns the current usage of each quota. A quota is left out if the user may not read its usage.

    A quota's total has the key (quota, ""). If the quota has `scope: project` and some of its usage is
    pending, there is also a key (quota, namespace) for each namespace. Those entries take one extra API
    request per quota.
    """
    bills = await if_readable(read_bills(visit, BillQuery(PRESENT, group_by=BY_QUOTA))) or ()
    found = {(row.name, ""): row for bill in bills if not bill.namespace for row in bill.in_use}
    for quota in quotas:
        name = full_name(quota)
        total = found.get((name, ""))
        if total and total.pending and not is_shared(quota):
            bill = await of_quota(visit, namespace_and_name(quota))
            found |= {(name, row.name): row for row in bill.in_use} if bill else {}
    return found


async def of_trees(visit: Visit, trees: Iterable[Tree]) -> dict[str, InUse]:
    """Returns the current usage of each quota in the trees, keyed by `namespace/name`.

    A tree is left out if the user may not read its usage.
    """
    found: dict[str, InUse] = {}
    for tree in trees:
        query = BillQuery(PRESENT, group_by=BY_QUOTA, quota=tree.root.key)
        bill = await if_readable(read_bill(visit, query))
        if bill is not None and not bill.namespace:
            found |= {row.name: row for row in bill.in_use}
    return found


async def of_namespace(visit: Visit, namespace: str) -> Bill | None:
    """Returns a bill with the current usage of a namespace, or None if the user may not read it."""
    return await if_readable(read_bill(visit, BillQuery(PRESENT, namespace=namespace)))


async def for_form(visit: Visit) -> Sequence[InUse] | None:
    """Returns the current usage to show next to the limits in a quota's form, or None if it's unknown.

    The result is a single total for a shared quota, and one row per namespace otherwise.

    For a quota that doesn't exist yet, the usage is only known if the quota is shared and selects namespaces
    by a single label, such as `team=vision`. It must be one of the labels that the bill records.
    """
    is_shared = visit.form.get("spec.scope") != Scope.PROJECT
    if visit.name:
        bill = await of_quota(visit, (visit.namespace, visit.name))
        if bill is None or bill.in_use_total is None:
            return None
        return [bill.in_use_total] if is_shared else bill.in_use
    key, _, value = visit.form.get("spec.namespaceSelector", "").partition("=")
    if not is_shared or not value or label_key(key) or label_value(value):
        return None
    query = BillQuery(PRESENT, group_by=LABEL_PREFIX + key, quota=parent_in(visit.form))
    bill = await if_readable(read_bill(visit, query))
    if bill is None or bill.namespace or key not in bill.billing_labels:
        return None
    return [row for row in bill.in_use if row.name == value]
