"""The layout of a budget's chart, for every period."""

from datetime import UTC, datetime, timedelta
from typing import cast

from hypothesis import given
from hypothesis import strategies as st

from apis.garden.v1beta1.quotas.budget_use import BudgetUse
from apis.garden.v1beta1.quotas.period import Period
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import NanoHours, Nanos
from quotaapi.console.model.limits import AppliedBudget
from quotaapi.console.web.models.budget_chart import budget_chart

AMOUNTS = st.integers(0, 10**7 * NANOS)


@given(
    period=st.sampled_from(Period),
    now=st.datetimes(datetime(2026, 1, 1), datetime(2029, 1, 1), timezones=st.just(UTC)),  # noqa: DTZ001
    amounts=st.tuples(AMOUNTS.filter(bool), AMOUNTS, AMOUNTS),
    days=st.none() | st.lists(AMOUNTS, max_size=40),
)
def test_the_lines_climb_from_zero_and_stay_inside_the_chart(
    period: Period, now: datetime, amounts: tuple[int, int, int], days: list[int] | None
) -> None:
    hard, spent, rate = amounts
    quota = cast(
        "RawQuota",
        {
            "metadata": {"namespace": "lab", "name": "trial"},
            "spec": {"scope": "shared", "budget": {"period": period.value}},
        },
    )
    budget = AppliedBudget(
        quota, "cost", BudgetUse("cost", False, NanoHours(hard), NanoHours(spent), Nanos(rate), None), now
    )
    by_day = {now.date() - timedelta(ago): nanos for ago, nanos in enumerate(days or ())}

    chart = budget_chart(budget, None if days is None else by_day)

    plot = chart.plot
    for point in (point for shape in plot.shapes for point in shape.points):
        assert 0 <= round(point.x, 4) <= 1
        assert 0 <= point.amount <= plot.axis.top
    assert all(0 <= position <= 1 for position in plot.labels)
    if days is not None:
        moments, heights = zip(*chart.spending, strict=True)
        assert (list(moments), list(heights)) == (sorted(moments), sorted(heights))
        assert chart.spending[0] == (chart.start, 0)
        assert chart.spending[-1] == (now, spent)
