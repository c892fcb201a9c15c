"""Asks the server which budgets with `whenSpent: Evict` are spent.

The meter can't tell by itself, because it only watches the specs of quotas. In each round, the evictor sends
one request per quota. It only asks about quotas with `whenSpent: Evict`. The server decides whether a budget
is spent, taking grants and corrections into account.
"""

from collections.abc import Mapping
from typing import Final

from apis.garden.v1beta1.common.fields import EXHAUSTED
from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.quotas.budget import grace_seconds_of, is_evicting
from apis.garden.v1beta1.reports.usagereport import SUBRESOURCE
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.garden.v1beta1.wire.usagereport import RawUsageReport
from apis.meta.types.times import parse_rfc3339
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import APPLIED_QUOTAS, QUOTAS
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.eviction.notices import Cause

MAX_SKEW_SECONDS: Final = 60

Spent = Mapping[Cause, float]
"""The budgets that are spent in one namespace, each with its grace period in seconds."""


class ClockSkew(Exception):
    """Raised when the server's and the meter's clocks disagree.

    If the server's clock is ahead, it reports spending that hasn't happened yet, so pods could be evicted too
    early.
    """


async def read_spent(context: MeterContext, quota: Key) -> dict[str, Spent]:
    """Returns a quota's spent budgets by namespace. Raises KubeError and ClockSkew."""
    path = f"{QUOTAS.path(quota.namespace)}/{quota.name}/{SUBRESOURCE}"
    query: dict[str, str] = {}
    found: dict[str, Spent] = {}
    while True:
        page = (await context.server.request("GET", path, query=query)).body
        report: RawUsageReport = page["items"][0]
        now_seconds = context.settings.unix_time()
        for row in report["rows"]:
            if spent := _spent(quota, row["appliedQuota"], now_seconds):
                found[row["name"]] = spent
        if not page["metadata"].get("continue"):
            return found
        query["continue"] = page["metadata"]["continue"]


async def read_spent_in(context: MeterContext, quota: Key, namespace: str) -> Spent:
    """Returns a quota's spent budgets in one namespace. Raises KubeError and ClockSkew.

    The result reflects every write that has completed. In contrast, a usage report can lag behind, because it
    comes from the server's watch cache.
    """
    query = {"fieldSelector": f"spec.quotaRef.namespace={quota.namespace},spec.quotaRef.name={quota.name}"}
    response = await context.server.request("GET", APPLIED_QUOTAS.path(namespace), query=query)
    applied: list[RawAppliedQuota] = response.body["items"]
    return _spent(quota, applied[0], context.settings.unix_time()) if applied else {}


def _spent(quota: Key, applied: RawAppliedQuota, now_seconds: float) -> Spent:
    budget = applied.get("status", {}).get("budget")
    if not budget or not is_evicting(applied):
        return {}
    if abs(parse_rfc3339(budget["observedTime"]).timestamp() - now_seconds) > MAX_SKEW_SECONDS:
        raise ClockSkew(f"the clocks of the server and the meter are more than {MAX_SKEW_SECONDS} seconds apart")
    renews_at = budget.get("renewalTime", "")
    return {
        Cause(quota, canonical_metric(name) or name, renews_at): grace_seconds_of(applied)
        for name, use in budget["metrics"].items()
        if use["state"] == EXHAUSTED
    }
