"""Compares the bill of a calendar month with the month before.

A row's `previousCost` is the `roundedCost` of the same row in that month's bill. A month that is still running would
always look cheaper, so it is compared with the month before only up to the same day and time. The history has whole
days, so the last of them counts in proportion.

Rows by line item, cluster or workload aren't compared. An item ends with its price, and the lack of a workload's row
doesn't mean that it cost nothing. Such bills only compare their totals.
"""

from collections.abc import Mapping
from contextlib import aclosing
from dataclasses import replace
from datetime import date, timedelta

from admission.quota.books import Books
from admission.quota.history import KEPT_DAYS
from admission.quota.month_records import Run
from admission.quota.spending import DAY, millis_of
from apis.garden.v1beta1.groupings import BY_NAMESPACE, Groupings
from apis.garden.v1beta1.metric_names import COST
from apis.meta.types.quantity import nano_hours_of
from apis.meta.values import Object
from quotaapi.quotaserver.reports.bill.corrections import booked_corrections
from quotaapi.quotaserver.reports.bill.days_reader import DaysReader
from quotaapi.quotaserver.reports.bill.forecast import daily_costs
from quotaapi.quotaserver.reports.bill.month_spending import between
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.bill.rows import money, nearest_cent
from quotaapi.quotaserver.reports.bill.sums import BillSums
from quotaapi.quotaserver.reports.sources import ReportSources


async def add_comparison(bill: Object, sources: ReportSources, query: BillQuery, books: Mapping[str, Books]) -> None:
    """Adds `previousMonth`, `previousCost` and `costChange` to a bill, if they apply. Raises storage errors."""
    if (previous := _month_before(query)) is None:
        return
    whole, comparable = await _sums(sources, previous, books, is_running=query.last >= query.now.date())
    if not (days := whole.daily_costs()):
        return
    bill["previousMonth"] = {
        "cost": money(nearest_cent(whole.total_cost())),
        "days": daily_costs(days),
    }
    _compare(bill["total"], nearest_cent(comparable.total_cost()))
    if previous.group_by == query.group_by:
        costs = {line.name: line.rounded_cost for line in comparable.lines() if not line.number}
        for row in bill["rows"]:
            if "correction" not in row and ("roundedCost" in row or row["name"] in costs):
                _compare(row, costs.get(row["name"], 0))


def _month_before(query: BillQuery) -> BillQuery | None:
    """Returns the query for the cost to compare with, or None if the bill isn't for a month that can be compared."""
    today = query.now.date()
    oldest = today - timedelta(KEPT_DAYS)
    if query.by_day or not query.has_metric(COST) or query.first.day != 1 or not oldest < query.first <= today:
        return None
    end_of_month = (query.first + timedelta(31)).replace(day=1) - timedelta(1)
    last = query.first - timedelta(1)
    first = last.replace(day=1)
    if first < oldest or not min(today, end_of_month) <= query.last <= end_of_month:
        return None
    group_by = query.group_by if Groupings.NAMESPACES.has(query.group_by) else BY_NAMESPACE
    return replace(query, first=first, last=last, group_by=group_by, metrics=frozenset({COST}))


async def _sums(
    sources: ReportSources, query: BillQuery, books: Mapping[str, Books], *, is_running: bool
) -> tuple[BillSums, BillSums]:
    """Returns the sums of the whole previous month, and those of the part to compare with."""
    first = max(query.first, query.scope.since)
    # This can be after the end of a shorter month.
    same_day = query.first + timedelta(query.now.day - 1)
    millis = millis_of(query.now) % DAY
    whole = BillSums(query)
    part = BillSums(query)
    async with aclosing(DaysReader(sources, query).runs(books, first, query.last)) as all_runs:
        async for runs in all_runs:
            whole.add_runs(runs)
            if is_running:
                begun = between(runs, first, same_day)
                part.add_runs({account: _prorated(run, same_day, millis) for account, run in begun.items()})
    booked = await booked_corrections(sources, query.scope, first, query.last)
    for when in sorted(booked):
        whole.add_corrections(when, booked[when])
        if when <= same_day:
            part.add_corrections(when, booked[when])
    return whole, part if is_running else whole


def _prorated(run: Run, day: date, millis: int) -> Run:
    """If a run ends on `day`, reduces that day to the share of its first `millis` milliseconds."""
    if run.dates[-1] != day:
        return run
    spent = {metric: [*column[:-1], column[-1] * millis // DAY] for metric, column in run.spent.items()}
    return Run(run.dates, spent, run.owners)


def _compare(row: Object, previous: int) -> None:
    cost = nano_hours_of(row.get("roundedCost", "0"))
    row["previousCost"] = money(previous)
    row["costChange"] = money(int(cost) - previous)
