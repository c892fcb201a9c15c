"""Compares each quota's average usage in a period with its current limit, to find quota that nobody uses.

The average is the quota's spending on the bill, such as its GPU hours, divided by the hours of the period. Corrections
are left out, because they usually concern another period. The limits come from the UsageReport, so the result also
has the quotas that used nothing, which aren't on the bill.

A quota that was created during the period is averaged over its own lifetime, or else a new team would look idle.
But the bill knows quotas by name, and a quota may have been recreated, for example from a backup. So if its name
has spending from before the first of the period's new quotas was created, the whole period counts.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, time, timedelta
from typing import Final

from admission.quota.history.spending_history import KEPT_DAYS
from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.metric_names import ACCELERATORS, COST, canonical_name, counts_as
from apis.garden.v1beta1.quotas.quota import parent_of
from apis.garden.v1beta1.reports.groupings import BY_QUOTA
from apis.garden.v1beta1.wire.usagereport import RawLimit
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from quotaapi.console.client.calls import if_readable
from quotaapi.console.model.bill_values import Bill
from quotaapi.console.model.periods import DayRange
from quotaapi.console.model.usage_values import UsageRow
from quotaapi.console.readers.bills import read_bill, scope_of
from quotaapi.console.readers.division import in_tree_order
from quotaapi.console.readers.quota_reader import Asker
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage

_SCARCEST_FIRST: Final = (*ACCELERATORS, "gpu", "requests.cpu", "cpu", "requests.memory", "memory")
_HOUR: Final = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class QuotaUse:
    """A quota's average usage, and its current limit for all its namespaces together, in nanos."""

    average: int
    limit: int
    unused_by_children: int = 0

    @property
    def unused(self) -> int:
        """The limit minus the average, without the part that the quota's children already show as unused.

        It is only negative if the average exceeds the limit, and not because a parent is overcommitted.
        """
        spare = self.limit - self.average
        return min(spare, max(spare - self.unused_by_children, 0))


@dataclass(frozen=True, slots=True)
class UnusedQuota:
    """The quotas that limit `metric`, by `namespace/name`. `metrics` are all that have a limit, scarcest first."""

    metric: str
    unit: PlainUnit
    metrics: Sequence[str]
    quotas: Mapping[str, QuotaUse]


async def read_unused(asker: Asker, bill: Bill, wanted: str = "") -> UnusedQuota | None:
    """Compares a bill by quota with the limits for the metric `wanted`, or else for the scarcest one.

    Returns None if there are no limits, if the user may not read them, or if the bill only has one namespace's share
    of them. Raises KubeError.
    """
    has_days = bill.period.first <= bill.today and bill.period.last >= bill.today - timedelta(KEPT_DAYS)
    if bill.namespace or not has_days:
        return None
    usage = await if_readable(read_usage(asker, UsageQuery(BY_QUOTA, quota=bill.quota_key)))
    if usage is None or not (limited := {metric for row in usage.rows for metric in _limits(row)}):
        return None
    metrics = [metric for metric in _SCARCEST_FIRST if metric in limited] + sorted(limited.difference(_SCARCEST_FIRST))
    metric = wanted if wanted in limited else next((name for name in metrics if counts_as(name, wanted)), metrics[0])
    unit = usage.units.get(metric) or PlainUnit.of(metric)
    limits = {row.name: limit for row in usage.rows if (limit := _limits(row).get(metric))}
    spent = {row.name: int(row.spent.get(metric, 0)) for row in bill.rows if not row.correction}
    hours = await _hours(asker, bill, (row for row in usage.rows if row.name in limits))
    quotas = {
        name: QuotaUse(
            average=unit.rounded(round(spent.get(name, 0) / hours[name])),
            limit=nanos_of(limit["hard"]),
        )
        for name, limit in limits.items()
        if hours[name] > 0
    }
    parents = {row.name: "/".join(parent_of(row.body.get("quota")) or ()) for row in usage.rows}
    return UnusedQuota(metric, unit, metrics, with_children(quotas, parents))


def with_children(quotas: Mapping[str, QuotaUse], parents: Mapping[str, str]) -> dict[str, QuotaUse]:
    """Returns the quotas with `unused_by_children` filled in, so that the same unused quota isn't listed twice.

    `parents` has the parent of every quota, including those that don't limit the metric.
    """
    result = dict(quotas)
    shown_below: Counter[str] = Counter()
    for name, _ in reversed(list(in_tree_order(parents))):
        shown = shown_below[name]
        if name in quotas:
            result[name] = replace(quotas[name], unused_by_children=shown)
            shown += max(result[name].unused, 0)
        shown_below[parents[name]] += shown
    return result


def _limits(row: UsageRow) -> dict[str, RawLimit]:
    """Returns a quota's limits for resources, by metric."""
    limits = (limit for limit in row.body.get("limits", ()) if "period" not in limit and limit["metric"] != COST)
    return {canonical_name(limit["metric"]): limit for limit in limits}


async def _hours(asker: Asker, bill: Bill, quotas: Iterable[UsageRow]) -> dict[str, float]:
    """Returns how long each quota existed during a bill's period. It is negative for those that came later."""
    first = max(bill.period.first, bill.today - timedelta(KEPT_DAYS))
    start = datetime.combine(first, time(), UTC)
    last = min(bill.period.last, bill.today)
    end = min(datetime.combine(last + timedelta(1), time(), UTC), bill.as_of)
    since = {
        row.name: max(start, parse_rfc3339(text_at(row.body, "quota", "metadata", "creationTimestamp")))
        for row in quotas
    }
    if newer := {name for name, created in since.items() if created.date() > first}:
        day_before = min(since[name] for name in newer).date() - timedelta(1)
        query = replace(scope_of(bill), period=DayRange(first, min(day_before, last)), group_by=BY_QUOTA)
        earlier = await read_bill(asker, query, past=True)
        since |= {row.name: start for row in earlier.rows if row.name in newer}
    return {name: (end - created) / _HOUR for name, created in since.items()}
