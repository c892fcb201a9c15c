"""Corrections are checked against their day, and change the budgets of that day's quotas."""

from datetime import timedelta

import pytest

from admission.quota.history.spending_history import KEPT_DAYS
from admission.quota.model.charge_targets import usage_key
from admission.quota.model.selection import MAX_QUOTAS
from admission.quota.model.spending import HOUR, millis_of, spending_of
from apis.garden.storage_keys import idle_spending_key, object_key
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.errors import StatusError
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_claim, a_correction, a_quota

NAMESPACE = "garden-dev"


def budgeted(scope: str = "shared", name: str = "red", uid: str = "first") -> Object:
    quota = a_quota(name=name, scope=scope, selects={"team": "red"})
    quota["metadata"]["uid"] = uid
    quota["spec"]["budget"] = {"metrics": {"cost": "100"}, "period": "Month"}
    return quota


def overspent(*quotas: Object) -> QuotaSimulator:
    """Returns a simulator in which the namespace has spent 1000 in the first hour of 1 January, and nothing since."""
    simulator = QuotaSimulator()
    simulator.namespaces.put(NAMESPACE, {"team": "red"})
    for quota in quotas:
        simulator.put(quota)
    simulator.put(a_claim(metrics={"cost": "1000"}, binding=None))
    simulator.now += timedelta(hours=1)
    simulator.delete("QuotaClaim", NAMESPACE, "claim")
    return simulator


def credit(amount: str, name: str = "credit", date: str = "2026-01-01") -> Object:
    return a_correction(name, NAMESPACE, date, {"cost": amount})


def spent(simulator: QuotaSimulator, period: Period, name: str = "red") -> int:
    record = simulator.records[object_key("quotas", "garden-trial", name)]
    if record.header.spending is None:
        record = simulator.records[idle_spending_key(usage_key(NAMESPACE, "garden-trial", name))]
    spending = spending_of(record.header)
    assert spending is not None
    return spending.advanced(millis_of(simulator.now)).spent(period, "cost") // HOUR // NANOS


def refused_fields(simulator: QuotaSimulator, correction: Object) -> list[str]:
    before = dict(simulator.records)
    with pytest.raises(StatusError) as refusal:
        simulator.put(correction)
    assert simulator.records == before
    return [cause["field"] for cause in (refusal.value.details or {})["causes"]]


@pytest.mark.parametrize("scope", ["shared", "project"])
@pytest.mark.parametrize(("days", "is_recorded"), [(0, False), (2, False), (2, True)])
def test_a_credit_frees_a_spent_budget(scope: str, days: int, *, is_recorded: bool) -> None:
    simulator = overspent(budgeted(scope))
    simulator.now += timedelta(days)
    if is_recorded:
        simulator.record_days()
    next_claim = a_claim(metrics={"cost": "1"}, binding=None)
    with pytest.raises(StatusError, match="exceeded quota"):
        simulator.put(next_claim)

    simulator.put(credit("-990"))

    assert spent(simulator, Period.MONTH) == 10
    simulator.put(next_claim)


def test_a_correction_of_last_month_changes_only_the_budget_that_never_renews() -> None:
    simulator = overspent(budgeted())
    simulator.now += timedelta(days=31)
    simulator.put(credit("50"))

    assert (spent(simulator, Period.MONTH), spent(simulator, Period.ONCE)) == (0, 1050)


def test_a_credit_is_not_carried_over_to_the_next_month() -> None:
    simulator = overspent(budgeted())
    simulator.put(credit("-1000"))
    simulator.now += timedelta(days=31)
    simulator.put(a_claim(metrics={"cost": "7"}, binding=None))
    simulator.now += timedelta(hours=1)

    assert spent(simulator, Period.MONTH) == 7


def test_only_quotas_that_owned_the_day_and_have_kept_their_uid_are_changed() -> None:
    simulator = overspent(budgeted())
    simulator.now += timedelta(days=1)
    simulator.delete("Quota", "garden-trial", "red")
    simulator.put(budgeted(uid="second"))
    simulator.put(budgeted(name="later", uid="third"))
    simulator.follow(NAMESPACE)
    simulator.put(credit("50"))

    assert [spent(simulator, Period.MONTH, name) for name in ("red", "later")] == [0, 0]


@pytest.mark.parametrize("scope", ["shared", "project"])
def test_a_quota_that_missed_the_wrong_spending_gains_no_budget_from_the_credit(scope: str) -> None:
    simulator = overspent(budgeted(scope))
    simulator.delete("Quota", "garden-trial", "red")
    simulator.put(budgeted(scope, uid="second"))
    simulator.follow(NAMESPACE)
    simulator.put(credit("-990"))
    simulator.put(a_claim(metrics={"cost": "101"}, binding=None))
    simulator.now += timedelta(hours=1)

    with pytest.raises(StatusError, match="exceeded quota"):
        simulator.put(a_claim(name="next", metrics={"cost": "1"}, binding=None))


def test_a_day_that_has_only_spent_in_its_last_millisecond_can_be_corrected() -> None:
    simulator = QuotaSimulator()
    simulator.namespaces.put(NAMESPACE, {"team": "red"})
    simulator.put(budgeted())
    simulator.now += timedelta(days=1, milliseconds=-1)
    simulator.put(a_claim(metrics={"cost": "1"}, binding=None))
    simulator.now += timedelta(milliseconds=1)
    simulator.put(credit("5"))

    assert spent(simulator, Period.MONTH) == 5


def test_corrections_together_cannot_take_a_day_below_zero() -> None:
    simulator = overspent()
    simulator.put(credit("-600"))

    assert refused_fields(simulator, credit("-400.000000001", "second")) == ["spec.metrics[cost]"]
    simulator.put(credit("-400", "second"))
    simulator.put(credit("600", "undone"))


@pytest.mark.parametrize(
    ("date", "days_later"), [("2025-12-31", 1), ("2026-01-02", 3), ("2026-01-02", 0), ("2026-01-01", KEPT_DAYS + 1)]
)
def test_a_day_without_spending_cannot_be_credited(date: str, days_later: int) -> None:
    simulator = overspent()
    simulator.now += timedelta(days_later)

    assert refused_fields(simulator, credit("-5", date=date)) == ["spec.date"]


def test_a_dry_run_writes_nothing() -> None:
    simulator = overspent(budgeted())
    before = dict(simulator.records)
    simulator.put(credit("-5"), dry_run=True)

    assert simulator.records == before


def test_a_change_of_the_metadata_does_not_apply_a_correction_again() -> None:
    simulator = overspent(budgeted())
    correction = credit("-400")
    simulator.put(correction)
    correction["metadata"]["labels"] = {"ticket": "42"}
    simulator.put(correction)

    assert spent(simulator, Period.MONTH) == 600


def test_the_budgets_of_the_maximum_number_of_quotas_fit_into_the_transaction() -> None:
    names = [f"quota-{number}" for number in range(MAX_QUOTAS)]
    simulator = overspent(*(budgeted("project", name, name) for name in names))
    simulator.put(credit("-400"))

    assert {spent(simulator, Period.MONTH, name) for name in names} == {600}
