"""Computes a bill's `outlook` field, which contains this month's forecast and the previous month's cost.

The forecast assumes that everything that is running now keeps running, just as a budget's `exhaustionTime` does.
Amounts of money are in nanos (billionths of the currency unit). This module does no I/O.
"""

from collections.abc import Mapping
from datetime import UTC, date, datetime, time, timedelta

from apis.garden.v1beta1.amounts import decimal_text
from apis.meta.types.times import next_month
from apis.meta.values import Object
from quotaapi.quotaserver.computed.bill_sums import round_to_cents


def outlook(
    now: datetime,
    spent: Mapping[str, int],
    hourly: Mapping[str, int],
    previous: Mapping[date, int],
) -> Object:
    """Returns a bill's `outlook` field.

    `spent` is each group's cost so far, `hourly` is its current cost per hour, and `previous` is the total
    cost of each day in the previous month.
    """
    end = next_month(now)
    names = sorted({*spent, *hourly})
    so_far = [spent.get(name, 0) for name in names]
    forecasts = round_to_cents(
        [spent.get(name, 0) + _cost(hourly.get(name, 0), now, end) for name in names]
    )
    fields: Object = {
        "forecast": _money(sum(forecasts)),
        "rows": [
            {"name": name, "spent": _money(cost), "forecast": _money(forecast)}
            for name, cost, forecast in zip(names, round_to_cents(so_far), forecasts, strict=True)
        ],
        "days": _days(_remaining_days(sum(hourly.values()), now, end)),
    }
    if previous:
        total = sum(round_to_cents(list(previous.values())))
        fields["previous"] = {"total": _money(total), "days": _days(previous)}
    return fields


def _remaining_days(hourly: int, now: datetime, end: datetime) -> dict[date, int]:
    days = {}
    start = now
    while hourly and start < end:
        midnight = datetime.combine(start.date() + timedelta(1), time(), UTC)
        days[start.date()] = _cost(hourly, start, midnight)
        start = midnight
    return days


def _cost(hourly: int, start: datetime, end: datetime) -> int:
    return hourly * ((end - start) // timedelta(milliseconds=1)) // 3_600_000


def _days(costs: Mapping[date, int]) -> list[Object]:
    rounded = zip(costs, round_to_cents(list(costs.values())), strict=True)
    return [{"date": day.isoformat(), "cost": _money(cost)} for day, cost in rounded]


def _money(nanos: int) -> str:
    return decimal_text(nanos, is_money=True)
