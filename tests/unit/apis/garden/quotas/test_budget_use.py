"""How the amounts of a budget are shown, and how a stored status is carried forward."""

from datetime import UTC, datetime

import pytest

from apis.garden.v1beta1.quotas.budget_use import BudgetUse
from apis.garden.v1beta1.register import QUOTA
from apis.meta.storage.record import NO_HEADER
from apis.meta.table import cells
from apis.meta.types.quantity import nanos_of
from apis.meta.types.units import NanoHours
from tests.helpers.objects.builders import a_quota


@pytest.mark.parametrize(
    ("metric", "given", "shown"),
    [
        ("gpu", "1k 410.5678 4", "1000 410.56 4"),
        ("gpu", "500 499.999999 1", "500 499.99 1"),
        ("gpu", "10.005 10.006 1", "10.005 10.005 1"),
        ("cpu", "10m 0.001234567 250m", "0.01 0.00123 0.25"),
        ("cost", "1k 12.3 41600u", "1000.00 12.30 0.0416"),
        ("memory", "10Ti 1234567Mi 512Mi", "10240Gi 1205.63Gi 0.5Gi"),
        ("memory", "100G 0 100M", "97656250Ki 0Gi 100000000"),
    ],
)
def test_amounts_are_decimal_and_only_what_is_spent_is_rounded(metric: str, given: str, shown: str) -> None:
    hard, spent, rate = map(nanos_of, given.split())

    status = BudgetUse(metric, metric == "memory", NanoHours(hard), NanoHours(spent), rate, None).status(80)

    assert [status["hard"], status["spent"], status["running"]] == shown.split()


@pytest.mark.parametrize(
    ("now", "shown"),
    [
        ("2026-11-01T00:00", "gpu: 400/500 hours (runs out 2026-11-22 at the current rate)"),
        ("2026-11-20T12:15", "gpu: 424.5/500 hours (runs out 2026-11-22 at the current rate)"),
        ("2026-11-22T02:00", "gpu: 500/500 hours (spent)"),
        ("2026-11-23T00:00", "gpu: 544/500 hours (overdrawn)"),
        ("2026-12-01T00:00", "gpu: 0/500 hours (runs out 2026-12-11 at the current rate)"),
        ("2027-03-02T00:00", "gpu: 48/500 hours (runs out 2027-03-11 at the current rate)"),
    ],
)
def test_a_table_shows_a_budget_as_of_now_and_not_of_the_last_write(now: str, shown: str) -> None:
    gpu = {"hard": "500", "spent": "400", "running": "2", "exhaustionTime": "2026-11-22T02:00:00Z"}
    budget = {"observedTime": "2026-11-20T00:00:00Z", "period": "Month"}
    quota = a_quota() | {"status": {"budget": budget | {"metrics": {"gpu": gpu}}}}

    assert shown in cells(QUOTA, quota, NO_HEADER, now=datetime.fromisoformat(now).replace(tzinfo=UTC))


def test_a_message_says_that_the_time_of_running_out_depends_on_the_rate() -> None:
    runs_out = datetime(2026, 5, 28, 10, tzinfo=UTC)

    use = BudgetUse("gpu", False, NanoHours(nanos_of("500")), NanoHours(nanos_of("410")), nanos_of("2"), runs_out)

    assert "runs out at 2026-05-28T10:00:00Z at the current rate" in str(use)
