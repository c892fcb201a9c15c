"""Reads the usage history for the web UI's charts.

All data comes from daily bills. These query parameters control the chart:

* `metric` is the metric to show.
* `range` names a range of days that ends today. Alternatively, the period can be given in the same way as for
  the bill.
* `under` chooses a quota. Some users can only see a namespace's usage through the bill of one of its quotas.
  They need this parameter if they may read several such bills.
* `export=history` returns the chart's daily values as CSV.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from typing import Final

from admission.quota.history import KEPT_DAYS
from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.budget import budget_metrics
from apis.garden.v1beta1.budget import period_of as budget_period
from apis.garden.v1beta1.metric_names import CLAIM_COUNT, COST, canonical_metric, canonical_name
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.wire.quota import RawAnyQuotaSpec, RawAppliedQuota, RawQuota
from apis.meta.types.quantity import nanos_of
from apis.meta.types.units import ZERO, NanoHours
from apis.meta.unstructured import dict_at
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import BillQuery, later_pages, read_bill, scope_of
from quotaapi.console.calls import if_readable
from quotaapi.console.headroom import bindings_of
from quotaapi.console.limits import hard_limits
from quotaapi.console.names import namespace_and_name, quota_name_of
from quotaapi.console.periods import DayRange, period_of, presets
from quotaapi.console.web.models.history import (
    MAX_SERIES,
    RANGES,
    Chart,
    ChartLine,
    History,
    chart,
)
from quotaapi.console.web.readers import consumers
from quotaapi.console.web.visit import Visit, download

MAX_NAMESPACE_DAYS: Final = 40_000
"""The maximum size of a chart, measured as the number of namespaces times the number of days.

The server needs about two seconds to read the data for a chart of this size.
"""


@dataclass(frozen=True, slots=True)
class HistoryPanel:
    """A history chart, together with the options for changing it.

    * `choices` are the bills that the user may read, and `bill` is the selected one. The chart covers the
      same quota or namespace as that bill.
    * `left_out` is the number of namespaces that were omitted to keep the chart small.
    * `costs` contains a namespace's cost in the previous and the current month.
    """

    chart: Chart
    days: DayRange
    metrics: Sequence[str]
    bill: Bill
    choices: Sequence[Bill]
    left_out: int = 0
    costs: Mapping[date, int] = field(default_factory=dict)

    @property
    def presets(self) -> dict[str, DayRange]:
        return presets(self.bill.today)


async def of_quota(visit: Visit, quota: RawQuota) -> HistoryPanel | None:
    """Returns the usage history of all of a quota's namespaces, or None if the user may not read it."""
    spec = quota["spec"]
    query = BillQuery(quota=namespace_and_name(quota), metrics=(COST,))
    bill = await if_readable(read_bill(visit, query, past=True))
    if bill is None:
        return None
    recent = await _history(visit, scope_of(bill), _recent_days(bill.today))
    shared = spec["scope"] != Scope.PROJECT
    metrics, metric = _metrics(visit, [spec], recent)
    history, left_out = await _in_range(visit, scope_of(bill), metric, recent)
    whose = "" if shared else " per namespace, without grants"
    budgets = {name: budget["hard"] for name, budget in budget_metrics(quota, "status").items()}
    levels = _levels(metric, spec, hard_limits(quota), budgets or budget_metrics(spec), whose)
    shown = chart(history, metric, levels, shared=shared)
    days = _chosen_days(visit, recent.today)
    return HistoryPanel(shown, days, metrics, bill, [bill], left_out)


async def of_namespace(visit: Visit, namespace: str, applied: Sequence[RawAppliedQuota]) -> HistoryPanel | None:
    """Returns the usage history of a namespace.

    Returns None if the user may not read it, or if the namespace has neither quotas nor history.

    A quota's owner can see the history even without permissions in the namespace. In that case, the history
    only includes the spending that counts against one of the owner's quotas.
    """
    bills = await consumers.this_month(visit, namespace)
    bills = [bill for bill in bills if not bill.quota or bill.rows] or bills[:1]
    if not bills:
        return None
    bill = consumers.chosen(visit, bills)
    recent = await _history(visit, scope_of(bill), _recent_days(bill.today))
    if not applied and not recent.groups:
        return None
    metrics, metric = _metrics(visit, [quota["spec"] for quota in applied], recent)
    history, _ = await _in_range(visit, scope_of(bill), metric, recent)
    shown = chart(history, metric, _lowest_levels(metric, _covering(bill, applied)), shared=True)
    days = _chosen_days(visit, recent.today)
    return HistoryPanel(shown, days, metrics, bill, bills, costs=_costs(bill))


async def _pages(visit: Visit, query: BillQuery, days: DayRange) -> list[Bill]:
    """Reads all pages of a daily bill."""
    query = replace(query, period=days, by_day=True)
    first = await read_bill(visit, query, past=True)
    return [first, *[page async for page in later_pages(visit, query, first)]]


async def _history(visit: Visit, query: BillQuery, days: DayRange) -> History:
    return History(days, await _pages(visit, query, days))


def _recent_days(today: date, count: int = RANGES["month"]) -> DayRange:
    return DayRange(today - timedelta(count - 1), today)


def _chosen_days(visit: Visit, today: date) -> DayRange:
    """Returns the days that the user selected for the chart. Raises ConsoleError if the period is invalid.

    The range is trimmed so that it contains no future days, and no days that are older than the history that
    the server keeps.
    """
    if any(map(visit.query.get, ("month", "quarter", "from", "to"))):
        asked = period_of(visit.query, today)
        oldest = today - timedelta(KEPT_DAYS)
        first, last = (max(oldest, min(day, today)) for day in (asked.first, asked.last))
        return DayRange(first, last)
    return _recent_days(today, RANGES.get(visit.query.get("range", ""), RANGES["month"]))


def _restricted(specs: Sequence[RawAnyQuotaSpec]) -> list[str]:
    """Returns the metrics that any of the quota specs restricts.

    Metrics with a budget come first, followed by metrics with a limit.
    """
    budgeted = sorted(canonical_name(name) for spec in specs for name in budget_metrics(spec))
    limited = sorted(canonical_name(name) for spec in specs for name in dict_at(spec, "metrics"))
    return list(dict.fromkeys((*budgeted, *limited)))


def _metrics(visit: Visit, specs: Sequence[RawAnyQuotaSpec], recent: History) -> tuple[list[str], str]:
    """Returns the metrics that the chart offers, and the selected one. The default is the first metric with
    any usage.
    """
    used = recent.metrics()
    used = {name for name in used if name != CLAIM_COUNT and not name.startswith("count/")} or used
    asked = canonical_metric(visit.query.get("metric", ""))
    others = sorted(used | {asked} if asked else used, key=lambda name: (name != COST, name))
    metrics = list(dict.fromkeys((*_restricted(specs), *others))) or [COST]
    return metrics, asked or next((name for name in metrics if name in used), metrics[0])


def _levels(
    metric: str,
    spec: RawAnyQuotaSpec,
    limits: Mapping[str, str],
    budgets: Mapping[str, str],
    whose: str,
) -> list[ChartLine]:
    """Returns the horizontal lines for a metric's chart.

    One line marks the current limit. Another marks the budget, spread evenly over a period of average length.
    For example, a daily budget of 240 GPU hours is drawn at 10 GPUs.
    """
    lines = [(f"Limit{whose}", limits, 1)]
    period = budget_period(spec)
    if period.average_hours is not None:
        label = f"Budget for {period.phrase}{whose}, spread evenly"
        lines.append((label, budgets, period.average_hours))
    return [
        ChartLine(label, nanos_of(amount) // hours)
        for label, amounts, hours in lines
        for name, amount in amounts.items()
        if canonical_name(name) == metric
    ]


def _covering(bill: Bill, applied: Sequence[RawAppliedQuota]) -> list[RawAppliedQuota]:
    """Returns the AppliedQuotas whose limits can be drawn in a namespace's chart.

    The chart shows all usage in `bill`, so a quota only qualifies if all of that usage counts against it. For
    example, a quota that limits only one of the namespace's two cloud accounts is left out.
    """
    if bill.quota:
        return [quota for quota in applied if quota_name_of(quota) == bill.quota]
    bindings = {name for quota in applied for name in bindings_of(quota)}
    return [quota for quota in applied if bindings_of(quota) in (set(), bindings)]


def _lowest_levels(metric: str, applied: Sequence[RawAppliedQuota]) -> list[ChartLine]:
    """Returns the horizontal lines for a metric's chart.

    Several AppliedQuotas may restrict the metric. Only the lines of the strictest one are returned.
    """
    choices = []
    for quota in applied:
        spec = quota["spec"]
        budgets = {name: use["hard"] for name, use in budget_metrics(quota["status"]).items()}
        whose = "" if spec["scope"] == Scope.PROJECT else " of all namespaces"
        choices.append(_levels(metric, spec, dict_at(quota, "status", "hard"), budgets, whose))
    return min(filter(None, choices), key=lambda lines: min(line.nanos for line in lines), default=[])


async def _in_range(visit: Visit, scope: BillQuery, metric: str, recent: History) -> tuple[History, int]:
    """Reads the history for the range of days that the user selected.

    If that would be too much data, only the namespaces with the highest recent spending are read. Returns the
    history and the number of namespaces that were left out.
    """
    chosen = _chosen_days(visit, recent.today)
    query = replace(scope, metrics=(metric,))
    if visit.exports("history"):
        raise await download("history.csv", _days(await _pages(visit, query, chosen), metric))
    if chosen == _recent_days(recent.today):
        return recent, 0
    count = len(recent.groups)
    days = (chosen.last - chosen.first).days + 1
    if days <= RANGES["month"] or count * days <= MAX_NAMESPACE_DAYS:
        return await _history(visit, query, chosen), 0
    largest = list(dict.fromkeys((*recent.totals(metric), *recent.groups)))[:MAX_SERIES]
    pages = []
    for name in largest:
        pages += await _pages(visit, replace(query, namespace=name), chosen)
    return History(chosen, pages), count - len(largest)


def _days(pages: Sequence[Bill], metric: str) -> Iterator[Sequence[str]]:
    """Yields the rows of the CSV export, starting with a header.

    Each row contains the exact spending of one namespace on one day, after corrections.
    """
    default = PlainUnit.of(metric, currency=pages[0].currency)
    unit = next((page.units[metric] for page in pages if metric in page.units), default)
    yield "date", "namespace", f"{metric} {unit.name_over_time}".strip()
    for row in (row for page in pages for row in page.rows):
        if row.day and not row.correction:
            yield row.day.isoformat(), row.name, f"{unit.number(row.net.get(metric, 0)):f}"


def _costs(this_month: Bill) -> dict[date, NanoHours]:
    """Returns the cost of the previous month and of the current month.

    Each is keyed by the first day of its month. The result is empty if both costs are zero.
    """
    previous, _ = this_month.period.neighbours()
    costs = {
        previous.first: this_month.previous_month.cost if this_month.previous_month else ZERO,
        this_month.period.first: NanoHours(this_month.spent),
    }
    return costs if any(costs.values()) else {}
