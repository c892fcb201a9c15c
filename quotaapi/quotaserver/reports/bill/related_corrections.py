"""Reports the Corrections that concern a bill without being part of its total."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import timedelta

from admission.quota.model.spending import added
from admission.quota.model.views import QuotaView
from apis.garden.v1beta1.reports.groupings import BY_NAMESPACE
from apis.meta.types.units import to_nano_hours
from apis.meta.values import Object
from quotaapi.quotaserver.reports.bill.corrections import booked_corrections
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.bill.rows import round_alone, texts
from quotaapi.quotaserver.reports.bill.sums import BillSums
from quotaapi.quotaserver.reports.sources import ReportSources


async def later_corrections(sources: ReportSources, query: BillQuery) -> list[Object]:
    """Returns the field `laterCorrections`: those that refer to the bill's days, but were booked after them."""
    today = query.now.date()
    if query.last >= today:
        return []
    sums = BillSums(replace(query, group_by=BY_NAMESPACE, by_day=False))
    booked = await booked_corrections(sources, query.scope, query.last + timedelta(1), today)
    for when in sorted(booked):
        for correction in booked[when]:
            first, last = correction.days
            if first <= query.last and query.first <= last:
                sums.add_corrections(when, [correction])
    lines = [line for line in sums.lines() if line.number]
    round_alone(lines)
    return [line.fields() for line in lines]


async def budget_days(
    sources: ReportSources, query: BillQuery, sums: BillSums, quotas: Iterable[QuotaView]
) -> list[Object] | None:
    """Returns the field `budgetDays`, or None unless the bill is for one of the `quotas` that has a budget.

    A Correction on a quota's bill may not have changed its budget, and one on another quota's bill may have.
    """
    quota = next((view for view in quotas if f"{view.namespace}/{view.name}" == query.scope.quota), None)
    if quota is None or quota.budget is None or query.scope.label:
        return None
    days = sums.uncorrected_days()
    for when, corrections in (await booked_corrections(sources, query.scope, query.first, query.last)).items():
        for correction in corrections:
            if (entry := correction.budgets.get(query.scope.quota)) and entry.uid == quota.uid:
                changes = entry.periods.get(quota.budget.period, {})
                spent = {metric: to_nano_hours(amount) for metric, amount in changes.items()}
                days[when] = added(days.get(when, {}), spent)
    metrics = {limit.metric for limit in quota.budget.limits if query.has_metric(limit.metric)}
    return [
        {"date": when.isoformat(), "spent": texts({metric: spent[metric] for metric in metrics & spent.keys()})}
        for when, spent in sorted(days.items())
    ]
