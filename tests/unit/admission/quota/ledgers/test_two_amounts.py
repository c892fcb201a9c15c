"""A claim of a cluster is charged one amount and spends another."""

from collections import Counter
from dataclasses import replace
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.quota.model.spending import HOUR
from admission.quota.model.usage import add, adjustments, rate_of, without_adjustments
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM, state_of
from apis.garden.v1beta1.quotas.refusal_causes import TooFastForBudget, refusal_message
from apis.meta.types.quantity import NANOS, nano_hours_of
from apis.meta.types.units import Nanos, spent_during
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.in_process.leader_replica import QUOTA, USAGE
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.in_process.spending import budgeted, cpus, resync, spending_in
from tests.helpers.objects.builders import a_binding, a_claim, a_quota
from tests.helpers.objects.prepared import faults
from tests.helpers.status_errors import raises_status, shortages

usages = st.dictionaries(st.sampled_from("abc"), st.integers(1, 5))


def pod(asked: dict[str, str], running: dict[str, str] | None = None) -> Object:
    claim = a_claim("pod", asked, objectRef={"cluster": "east", "resource": "pods"})
    return claim | {"status": {"running": running or {}}}


def with_quota(quota: Object) -> QuotaSimulator:
    simulator = QuotaSimulator()
    for obj in (quota, a_binding(quotas=["quota"])):
        simulator.put(obj)
    return simulator


@given(st.lists(st.tuples(usages, usages)))
def test_the_sum_of_stored_charges_has_both_sums(objects) -> None:
    ledger: dict[str, Nanos] = {}
    for charge, spends in objects:
        add(ledger, charge | adjustments(charge, spends))

    assert without_adjustments(ledger) == sum((Counter(amounts) for amounts, _ in objects), Counter())
    assert rate_of(ledger) == sum((Counter(amounts) for _, amounts in objects), Counter())


def test_a_claim_keeps_its_charge_and_spends_what_runs() -> None:
    quota = budgeted("100")
    quota["spec"]["metrics"] = {"cpu": "4"}
    simulator = with_quota(quota)

    for running in ("0", "4", "1", "6", "0"):
        simulator.put(pod({"cpu": "4"}, {"cpu": running}))
        status = simulator.get(QUOTA)["status"]
        assert (status["used"], status["budget"]["metrics"]["cpu"]["running"]) == ({"cpu": "4"}, running)
        assert resync(simulator) == []
        simulator.now += timedelta(hours=1)

    for key in (QUOTA, USAGE):
        assert spending_in(simulator, key).total["cpu"] == spent_during(NANOS, 11 * HOUR)
    simulator.delete("QuotaClaim", "garden-dev", "pod")
    assert simulator.charge(QUOTA) == {}


def test_what_waits_spends_nothing_on_the_quota_that_its_binding_moves_to() -> None:
    simulator = with_quota(a_quota())
    for obj in (a_binding(quotas=[]), pod({"cpu": "4"}), a_binding(quotas=["quota"])):
        simulator.put(obj)
    simulator.now += timedelta(days=2)

    assert simulator.charge(QUOTA)["cpu"] == "4"
    assert spending_in(simulator, QUOTA).total == {}


@pytest.mark.parametrize(("pods", "fields"), [("1", {"charged", "running"}), ("0", {"charged"})])
def test_a_pod_that_is_charged_only_its_count_does_not_run(pods: str, fields: set[str]) -> None:
    claim = pod({"count/pods": "1", "pods": pods}, {"count/pods": "1", "pods": "1"})

    QUOTA_CLAIM.defaults(claim)

    assert claim["status"].keys() == fields


def test_a_plain_claim_cannot_say_what_it_spends() -> None:
    [fault] = faults(a_claim() | {"status": {"running": {"cpu": "1"}}})

    assert fault.startswith("status.running: Forbidden")


@pytest.mark.parametrize(
    ("claim", "state"),
    [
        (a_claim(), ""),
        (pod({"count/pods": "1", "pods": "1"}), "Pending"),
        (pod({"count/pods": "1", "pods": "1"}, {"pods": "1"}), "Running"),
        (pod({"count/pods": "1"}), "Inactive"),
    ],
)
def test_the_state_says_whether_an_object_spends(claim: Object, state: str) -> None:
    assert state_of(claim) == state


def test_a_request_that_would_spend_a_budget_in_a_minute_is_no_exceeded_quota() -> None:
    quota = budgeted("10")
    quota["spec"]["metrics"] = {"cpu": "1000"}
    simulator = with_quota(quota)
    simulator.put(cpus(599, "fast"))

    with raises_status(403, "cpu=600", "10 hours", "garden-trial/quota") as refused:
        simulator.put(cpus(600))

    assert "exceeded quota" not in refused.value.message
    _limit, budget = shortages(refused.value)
    assert isinstance(budget, TooFastForBudget)
    assert (budget.requested, budget.budget) == (600 * NANOS, nano_hours_of("10"))


@pytest.mark.parametrize(
    ("cost", "amounts", "in_message"),
    [("600", ("cost=600.00", "10.00 EUR"), True), ("2", ("12.00", "10.00 EUR"), False)],
)
def test_a_refusal_by_a_budget_of_money_names_the_currency(
    cost: str, amounts: tuple[str, ...], in_message: bool
) -> None:
    quota = a_quota()
    quota["spec"]["budget"] = {"period": "Month", "metrics": {"cost": "10"}}
    simulator = with_quota(quota)
    simulator.dependencies = replace(simulator.dependencies, currency="EUR")
    simulator.put(a_claim("first", {"cost": "1"}))
    simulator.now += timedelta(hours=12)

    with raises_status(403) as refused:
        simulator.put(a_claim("second", {"cost": cost}))

    causes = shortages(refused.value)
    assert mentions("; ".join(map(str, causes)), *amounts)
    # The spending grows with time, so only the causes have it. The meter writes the sentence anew from them.
    for message in (refused.value.message, refusal_message(causes)):
        assert mentions(message, *amounts) == in_message
