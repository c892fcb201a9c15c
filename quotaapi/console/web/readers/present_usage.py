"""Reads how much of a quota's or a namespace's current usage is running, and how much is pending.

The views that show limits display this breakdown.
"""

from collections.abc import Sequence

from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.quota_fields import Scope
from apis.garden.v1beta1.reports.groupings import LABEL_PREFIX
from apis.meta.types.names import label_key, label_value
from quotaapi.console.client.calls import if_readable
from quotaapi.console.model.usage_values import UsageReport, UsageRow
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage
from quotaapi.console.web.models.form_fields import parent_in
from quotaapi.console.web.visit import Visit


async def of_quota(visit: Visit, quota: QuotaRef, *, only_total: bool = False) -> UsageReport | None:
    """Returns the current usage of all of a quota's namespaces, or None if the user may not read it."""
    usage = await if_readable(read_usage(visit, UsageQuery(quota=quota, limit=1 if only_total else 0)))
    return None if usage is None or usage.namespace else usage


async def of_namespace(visit: Visit, namespace: str) -> UsageReport | None:
    """Returns the current usage of a namespace, or None if the user may not read it."""
    return await if_readable(read_usage(visit, UsageQuery(namespace=namespace)))


async def for_form(visit: Visit) -> Sequence[UsageRow] | None:
    """Returns the current usage to show next to the limits in a quota's form, or None if it's unknown.

    The result is a single total for a shared quota, and one row per namespace otherwise.

    For a quota that doesn't exist yet, the usage is only known if the quota is shared and selects namespaces
    by a single label, such as `team=vision`. It must be one of the labels that the bill records.
    """
    is_shared = visit.form.get("spec.scope") != Scope.PROJECT
    if visit.name:
        usage = await of_quota(visit, QuotaRef(visit.namespace, visit.name), only_total=is_shared)
        if usage is None:
            return None
        return [usage.total] if is_shared else usage.rows
    key, _, value = visit.form.get("spec.namespaceSelector", "").partition("=")
    if not is_shared or not value or label_key(key) or label_value(value):
        return None
    query = UsageQuery(group_by=LABEL_PREFIX + key, quota=parent_in(visit.form))
    usage = await if_readable(read_usage(visit, query))
    if usage is None or usage.namespace or key not in usage.billing_labels:
        return None
    return [row for row in usage.rows if row.name == value]
