"""Computes a bill's forecast for the current month.

The forecast assumes that everything that is running now keeps running, just as a budget's `exhaustionTime` does.
Amounts of money are in nanos (billionths of the currency unit). This module does no I/O.
"""

from collections.abc import Iterator, Mapping
from datetime import UTC, date, datetime, time, timedelta

from admission.quota.model.books import Books, Owners
from admission.quota.model.usage import rate_of
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.reports.groupings import BY_QUOTA, Groupings
from apis.meta.types.times import next_month
from apis.meta.types.units import ZERO, NanoHours, Nanos, spent_during, to_nano_hours
from apis.meta.values import Object
from quotaapi.quotaserver.reports.accounts import included_accounts
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.bill.rows import money, nearest_cent, round_to_cents
from quotaapi.quotaserver.reports.bill.sums import BillSums


def has_forecast(query: BillQuery) -> bool:
    """Reports whether a bill has each group's cost for exactly the current month so far."""
    today = query.now.date()
    is_this_month = query.first == today.replace(day=1) and today <= query.last < next_month(query.now).date()
    has_rows = Groupings.NAMESPACES.has(query.group_by) and not query.by_day
    return is_this_month and query.has_metric(COST) and has_rows


def forecast(query: BillQuery, sums: BillSums, books: Mapping[str, Books]) -> Object:
    """Returns a bill's `forecast` field. `sums` has the cost so far, and `books` each account's current usage."""
    costs = sums.costs()
    total = sums.period_cost()
    days: dict[date, NanoHours] = {}
    for start, end, owners in _remaining_periods(query.now, books):
        total_hourly = Nanos(0)
        for included in included_accounts(query.scope, query.group_by, owners):
            hourly = rate_of(books[included.account].used).get(COST, ZERO)
            to_come = _cost(hourly, start, end)
            for name in included.groups:
                costs[name] = costs.get(name, ZERO) + to_come
            if not included.is_repeated:
                total += to_come
                total_hourly += hourly
        days |= _remaining_days(total_hourly, start, end)
    names = sorted(costs)
    exact = [costs[name] for name in names]
    rounded = map(nearest_cent, exact) if query.group_by == BY_QUOTA else round_to_cents(exact)
    return {
        "cost": money(nearest_cent(total)),
        "rows": [{"name": name, "cost": money(cost)} for name, cost in zip(names, rounded, strict=True)],
        "days": daily_costs(days),
    }


def _remaining_periods(
    now: datetime, books: Mapping[str, Books]
) -> Iterator[tuple[datetime, datetime, dict[str, Owners]]]:
    """Divides the rest of the month into periods, and yields each one's start and end, and its accounts' owners."""
    today = {account: own.owners_today for account, own in books.items() if own.used}
    later = {account: own.owners for account, own in books.items() if own.used}
    start = now
    if today != later:
        start = _next_midnight(now)
        yield now, start, today
    if start < next_month(now):
        yield start, next_month(now), later


def _next_midnight(now: datetime) -> datetime:
    return datetime.combine(now.date() + timedelta(1), time(), UTC)


def _remaining_days(hourly: Nanos, now: datetime, end: datetime) -> dict[date, NanoHours]:
    days = {}
    start = now
    while hourly and start < end:
        midnight = _next_midnight(start)
        days[start.date()] = _cost(hourly, start, midnight)
        start = midnight
    return days


def _cost(hourly: Nanos, start: datetime, end: datetime) -> NanoHours:
    return to_nano_hours(spent_during(hourly, (end - start) // timedelta(milliseconds=1)))


def daily_costs(costs: Mapping[date, NanoHours]) -> list[Object]:
    """Formats the cost of each day, rounded so that the days add up to their rounded sum."""
    rounded = zip(costs, round_to_cents(list(costs.values())), strict=True)
    return [{"date": day.isoformat(), "cost": money(cost)} for day, cost in rounded]
