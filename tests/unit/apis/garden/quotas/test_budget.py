"""The budget of a Quota: its schema, rules and warnings."""

from typing import Any

import pytest

from apis.garden.v1beta1.quotas.period import Period
from apis.garden.v1beta1.register import QUOTA
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_quota
from tests.helpers.objects.prepared import faults, settle


def with_budget(metrics: object, **more: Any) -> Object:
    quota = a_quota()
    quota["spec"]["budget"] = {"metrics": metrics, **more}
    return quota


def test_a_budget_is_monthly_refuses_and_keeps_its_amounts_as_written() -> None:
    quota = settle(with_budget({"gpu": 1000, "cpu": "99.50", "memory": "1024Gi"}))

    assert quota["spec"]["budget"] == {
        "metrics": {"gpu": "1000", "cpu": "99.50", "memory": "1024Gi"},
        "period": "Month",
        "whenSpent": "Deny",
    }


def test_a_quota_needs_limits_or_a_budget() -> None:
    quota = with_budget({"gpu": "0.5"})
    del quota["spec"]["metrics"]
    assert faults(quota) == []

    quota = a_quota()
    del quota["spec"]["metrics"]
    assert faults(quota) == ["spec.metrics: Required value"]


@pytest.mark.parametrize(
    ("metrics", "fault"),
    [
        ({"gpu": 0}, '[gpu]: Invalid value: "0"'),
        ({"gpu": "-1"}, '[gpu]: Invalid value: "-1"'),
        ({"gpu": "500h"}, '[gpu]: Invalid value: "500h"'),
        ({"gpu": None}, '[gpu]: Invalid value: "null"'),
        ({"gpu": [1]}, "[gpu]: Invalid value: "),
        ({"memory": "200m"}, '[memory]: Invalid value: "200m"'),
        ({"gpuHours": "1"}, '[gpuHours]: Unsupported value: "gpuHours"'),
        ({"gpu": "1", "gpus": "1"}, '[gpus]: Invalid value: "1"'),
        ({}, ": Required value"),
        (None, ": Required value"),
        ("500", ": Invalid value"),
    ],
)
def test_an_impossible_budget_is_refused(metrics: object, fault: str) -> None:
    [found] = faults(with_budget(metrics))

    assert found.startswith(f"spec.budget.metrics{fault}")


def test_a_size_without_a_suffix_and_a_removed_metric_cause_warnings() -> None:
    new = settle(with_budget({"memory": "500"}))
    old = settle(with_budget({"gpu": "1"}))
    new["spec"]["metrics"] = old["spec"]["metrics"] = {"memory": "8Gi"}

    removed, small = QUOTA.warnings(new, old)

    assert mentions(removed, "spec.budget.metrics[gpu]", "removed")
    assert mentions(small, "spec.budget.metrics[memory]", 500, "1Mi")


def test_a_new_period_causes_a_warning_for_each_amount_that_stays_the_same() -> None:
    old = settle(with_budget({"cost": "14k", "gpu": "400"}))
    new = settle(with_budget({"cost": "14000", "gpu": "100"}))
    assert QUOTA.warnings(new, old) == []
    new["spec"]["budget"]["period"] = "Week"

    [warning] = QUOTA.warnings(new, old)

    assert mentions(warning, "spec.budget.metrics[cost]", "14000 a month", "14000 a week")


def test_a_budget_without_a_limit_causes_a_warning_when_it_comes_about() -> None:
    limited, unlimited = (settle(with_budget({"gpus": "500"})) for _ in range(2))
    limited["spec"]["metrics"] = {"gpu": "8"}
    unlimited["spec"]["metrics"] = {"cpu": "8"}

    [warning] = QUOTA.warnings(unlimited, None)

    assert mentions(warning, "spec.budget.metrics[gpus]", "no limit")
    assert warning in QUOTA.warnings(unlimited, limited)
    assert QUOTA.warnings(unlimited, unlimited) == QUOTA.warnings(limited, None) == []


@pytest.mark.parametrize(
    ("grace", "period", "is_valid"),
    [
        ("5m", "Day", True),
        ("4m59s", "Day", False),
        ("23h59m", "Day", True),
        ("24h", "Day", False),
        ("167h", "Week", True),
        ("168h", "Week", False),
        ("671h", "Month", True),
        ("672h", "Month", False),
        ("2159h", "Quarter", True),
        ("2160h", "Quarter", False),
        ("8759h", "Year", True),
        ("8760h", "Year", False),
        ("10000h", "Once", True),
        ("1d", "Month", False),
        ("", "Month", False),
        (3600, "Month", False),
    ],
)
def test_a_grace_period_lies_between_five_minutes_and_the_period(grace, period, is_valid) -> None:
    quota = with_budget({"cpu": "10"}, whenSpent="Evict", gracePeriod=grace, period=period)

    fields = [fault.partition(":")[0] for fault in faults(quota)]

    assert fields == ([] if is_valid else ["spec.budget.gracePeriod"])


def test_evict_needs_a_limit_on_each_metric_of_the_budget() -> None:
    quota = with_budget({"cpus": "10", "cost": "1000"}, whenSpent="Evict")

    assert [fault.partition(":")[0] for fault in faults(quota)] == ["spec.metrics[cost]"]


def test_the_average_periods_add_up_to_a_year() -> None:
    per_year = {Period.DAY: 365, Period.WEEK: 365 / 7, Period.MONTH: 12, Period.QUARTER: 4, Period.YEAR: 1}

    for period, count in per_year.items():
        assert period.average_hours == pytest.approx(365 * 24 / count)
    assert Period.ONCE.average_hours is None
