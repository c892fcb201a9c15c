"""Reads which pods are due to be evicted because a budget is spent, and when.

The meter copies each eviction notice into the pod's QuotaClaim, and usage reports include it. As a result,
anyone who may see a quota's usage can see the evictions too, without needing access to pods or Events.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.quota_ref import QuotaRef, referenced_name
from apis.garden.v1beta1.quotas.budget import WhenSpent, when_spent_of
from apis.garden.v1beta1.reports.groupings import BY_OBJECT
from apis.garden.v1beta1.wire.quota import RawAnyQuota
from apis.garden.v1beta1.wire.usagereport import RawChargedObject
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import own_namespace
from quotaapi.console.client.calls import if_readable
from quotaapi.console.readers.quota_reader import Asker
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage

MAX_PODS: Final = 500
"""The maximum number of pods that are read for one quota."""


@dataclass(frozen=True, slots=True, order=True)
class Eviction:
    """A pod that will be evicted at `time`. If that time has passed, the pod is already being stopped.

    `workload` is the pod's workload, such as `Deployment/web`, or empty if it has none. `quota` has the
    form `NAMESPACE/NAME`.
    """

    time: datetime
    namespace: str
    pod: str
    workload: str
    quota: str
    metric: str


@dataclass(frozen=True, slots=True)
class Evictions:
    """The upcoming evictions, earliest first. If `complete` is false, there are more than the ones listed here."""

    pods: Sequence[Eviction]
    complete: bool


async def read_evictions(asker: Asker, quotas: Iterable[RawAnyQuota]) -> Evictions:
    """Returns the upcoming evictions that the given quotas cause. Raises KubeError.

    Pass a Quota to get the pods in all of its namespaces, or an AppliedQuota to get the pods in its own
    namespace. Quotas without `whenSpent: Evict` are skipped without an API request. A quota is also skipped
    if the user may not read its usage report.
    """
    pods: set[Eviction] = set()
    complete = True
    for quota in quotas:
        if when_spent_of(quota) is not WhenSpent.EVICT:
            continue
        if report := await if_readable(read_usage(asker, _query(quota))):
            pods.update(_eviction(row.body["object"]) for row in report.rows)
            complete = complete and report.remainder is None
    return Evictions(sorted(pods), complete)


def _query(quota: RawAnyQuota) -> UsageQuery:
    is_applied = "quotaRef" in quota["spec"]
    key = quota_of(quota) if is_applied else QuotaRef.to(quota)
    return UsageQuery(
        BY_OBJECT,
        quota=key,
        namespace=own_namespace(quota) if is_applied else "",
        field_selector=f"eviction.quota={'/'.join(key)}",
        limit=MAX_PODS,
    )


def _eviction(item: RawChargedObject) -> Eviction:
    ref = item.get("objectRef", {})
    return Eviction(
        time=parse_rfc3339(item["eviction"]["scheduledTime"]),
        namespace=own_namespace(item),
        pod=ref.get("name", ""),
        workload=ref.get("workload", ""),
        quota=referenced_name(item["eviction"]["quotaRef"]),
        metric=item["eviction"]["metric"],
    )
