"""The numbers and shapes of charts, and the forecasts of budgets."""

from datetime import UTC, datetime
from typing import cast

import pytest

from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.values import Object
from quotaapi.console.model.bill_values import parse_bill
from quotaapi.console.model.limits import applied_budgets, tightest_budgets
from quotaapi.console.web.models.history import ChartLine, History, chart

NOW = datetime(2026, 12, 20, 6, tzinfo=UTC)


def history_of(rows: list[Object]) -> History:
    """Returns the history of a bill by day for two days and a quarter."""
    heading = {"from": "2026-12-18", "to": "2026-12-20", "observedTime": "2026-12-20T06:00:00Z"}
    bill = parse_bill(heading | {"groupBy": "namespace", "rows": rows})
    return History(bill.period, [bill])


def history(*cpus: int) -> History:
    """Returns the history of namespaces that each use a constant number of CPUs."""
    return history_of(
        [
            {"name": f"p{used}", "date": f"2026-12-{day}", "spent": {"cpu": str(hours * used)}}
            for day, hours in ((18, 24), (19, 24), (20, 6))
            for used in cpus
        ]
    )


def test_a_chart_shows_a_corrected_day_once_and_with_its_correction() -> None:
    row: Object = {"name": "blue", "date": "2026-12-19"}
    correction = {"name": "wrong-price", "namespace": "blue", "date": "2026-12-19"}
    rows = [
        row | {"spent": {"cost": "1000"}, "net": {"cost": "10"}},
        row | {"spent": {"cost": "-990"}, "correction": correction},
    ]

    shown = chart(history_of(rows), "cost", [], shared=True)

    assert (shown.series, shown.total) == ({"blue": [0, 10, 0]}, 10)


@pytest.mark.parametrize(("shared", "name", "value"), [(True, "3 others", 6), (False, "Highest of 3 others", 3)])
def test_small_namespaces_become_one_series_and_today_is_not_lower(shared, name, value) -> None:
    series = chart(history(*range(1, 9)), "cpu", [], shared=shared).series

    assert list(series) == ["p8", "p7", "p6", "p5", "p4", name]
    assert series[name] == [value] * 3


def test_columns_are_stacked_on_the_scale_of_the_limit() -> None:
    plot = chart(history(1, 3), "cpu", [ChartLine("Limit", 10 * 10**9)], shared=True).plot

    firsts = [(shape.kind, shape.points[0].base, shape.points[0].amount) for shape in plot.shapes]
    assert firsts == [("columns", 0, 3), ("columns", 3, 4), ("line", 0, 10)]
    assert plot.axis.top == 10


@pytest.mark.parametrize(
    ("period", "spent", "runs_out", "forecast"),
    [
        ("Month", "400", "2026-12-24T10:00:00Z", "Runs out on 24 Dec at the current rate, renews on 1 Jan"),
        ("Month", "499", "2026-12-20T07:00:00Z", "Runs out today at 07:00 UTC at the current rate, renews on 1 Jan"),
        ("Month", "10", None, "Lasts until it renews on 1 Jan"),
        ("Month", "500", None, "Used up, renews on 1 Jan"),
        ("Month", "500.5", None, "Overdrawn by 0.5 hours, renews on 1 Jan"),
        ("Once", "1520", None, "Overdrawn by 1,020 hours, never renews"),
        ("Once", "10", "2027-01-09T16:00:00Z", "Runs out on 9 Jan 2027 at the current rate, never renews"),
    ],
)
def test_a_forecast_says_when_a_budget_ends_and_renews(period, spent, runs_out, forecast) -> None:
    entry: Object = {"hard": "500", "spent": spent, "running": "1"}
    entry |= {"exhaustionTime": runs_out} if runs_out else {}
    status = {"budget": {"observedTime": "2026-12-20T06:00:00Z", "period": "Month", "metrics": {"gpu": entry}}}

    (budget,) = applied_budgets([cast("RawQuota", {"spec": {"budget": {"period": period}}, "status": status})], NOW)

    assert budget.forecast == forecast


@pytest.mark.parametrize(
    ("department_ends", "hard"), [({}, "100"), ({"exhaustionTime": "2026-12-24T10:00:00Z"}, "500")]
)
def test_a_team_sees_its_own_budget_unless_the_fuller_one_of_its_department_runs_out(department_ends, hard) -> None:
    def quota(entry: Object) -> RawQuota:
        budget = {"observedTime": "2026-12-20T06:00:00Z", "period": "Month", "metrics": {"gpu": entry}}
        return cast("RawQuota", {"spec": {"budget": {"period": "Month"}}, "status": {"budget": budget}})

    department = quota({"hard": "500", "spent": "300", "running": "0.5", **department_ends})
    team = quota({"hard": "100", "spent": "10", "running": "0.1"})

    (budget,) = tightest_budgets(applied_budgets([department, team], NOW))

    assert budget.hard == hard
