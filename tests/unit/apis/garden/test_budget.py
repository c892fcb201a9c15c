"""The budget of a Quota: its schema, rules and warnings."""

from typing import Any

import pytest

from apis.garden.v1beta1.register import QUOTA
from apis.meta.values import Object
from tests.builders import a_quota
from tests.prepared import faults, settle


def with_budget(metrics: object, **more: Any) -> Object:
    quota = a_quota()
    quota["spec"]["budget"] = {"metrics": metrics, **more}
    return quota


def test_a_budget_is_monthly_refuses_and_keeps_its_amounts_as_written() -> None:
    quota = settle(with_budget({"gpu": 1000, "cpu": "99.50", "memory": "1024Gi"}))

    assert quota["spec"]["budget"] == {
        "metrics": {"gpu": "1000", "cpu": "99.50", "memory": "1024Gi"},
        "period": "Month",
        "whenSpent": "Refuse",
    }


def test_a_quota_needs_limits_or_a_budget() -> None:
    quota = with_budget({"gpu": "0.5"})
    del quota["spec"]["metrics"]
    assert QUOTA.warnings(settle(quota), None) == []

    quota = a_quota()
    del quota["spec"]["metrics"]
    assert faults(quota) == ["spec.metrics: Required value"]


@pytest.mark.parametrize(
    ("metrics", "fault"),
    [
        ({"gpu": 0}, '[gpu]: Invalid value: "0": must be greater than 0'),
        ({"gpu": "-1"}, '[gpu]: Invalid value: "-1": must be greater than 0'),
        ({"gpu": "500h"}, '[gpu]: Invalid value: "500h"'),
        ({"gpu": None}, '[gpu]: Invalid value: "null"'),
        ({"gpu": [1]}, "[gpu]: Invalid value: "),
        ({"memory": "200m"}, '[memory]: Invalid value: "200m"'),
        ({"gpuHours": "1"}, '[gpuHours]: Unsupported value: "gpuHours"'),
        ({"gpu": "1", "gpus": "1"}, '[gpus]: Invalid value: "1": is the same metric as gpu'),
        ({}, ": Required value"),
        (None, ": Required value"),
        ("500", ": Invalid value"),
    ],
)
def test_an_impossible_budget_is_refused(metrics: object, fault: str) -> None:
    [found] = faults(with_budget(metrics))

    assert found.startswith(f"spec.budget.metrics{fault}")


def test_a_size_without_a_suffix_and_a_removed_metric_cause_warnings() -> None:
    new, old = settle(with_budget({"memory": "500"})), settle(with_budget({"gpu": "1"}))

    assert QUOTA.warnings(new, old) == [
        "spec.budget.metrics[gpu]: was removed: any amount of it may be spent",
        "spec.budget.metrics[memory]: 500 is less than 1Mi: is a suffix such as Gi missing?",
    ]
