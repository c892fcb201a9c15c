"""The server's half of the rule that a spent budget doesn't stop running services."""

from datetime import timedelta

import pytest

from admission.quota.write_rules.change import ObjectChange
from apis.garden.v1beta1.metering.claim_increase import FOR_SERVICE, INCREASE
from apis.garden.v1beta1.quotas.quota_warnings import quota_warnings
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.status_errors import raises_status

SPENT = [("garden-trial/team[cpu]", "BudgetSpent")]


def budgeted(name: str, when_spent: str = "Deny", parent: str | None = None, action: str = "Deny") -> Object:
    quota = a_quota(name=name, scope="shared", selects={}, metrics={"cpu": "100"}, parent=parent)
    quota["metadata"]["uid"] = name
    quota["spec"] |= {"action": action, "budget": {"metrics": {"cpu": "1"}, "period": "Once", "whenSpent": when_spent}}
    return quota


def spent(*quotas: Object) -> QuotaSimulator:
    simulator = QuotaSimulator()
    simulator.namespaces.put("garden-dev", {})
    for obj in (*quotas, a_claim("spender", {"cpu": "1"}, binding=None)):
        simulator.put(obj)
    simulator.now += timedelta(hours=2)
    return simulator


def service_claim(cpus: int = 1, request: str = "first") -> Object:
    claim = a_claim("db-0", {"cpu": str(cpus)}, binding=None, objectRef={"cluster": "east"})
    claim["metadata"]["annotations"] = {FOR_SERVICE: request, INCREASE: f"{request}:cpu"}
    return claim


def warnings_of(simulator: QuotaSimulator, claim: Object) -> str:
    change = simulator.change(simulator.write(simulator.key_of(claim), claim))
    simulator.commit(change)
    assert isinstance(change, ObjectChange)
    return "\n".join(change.warnings)


def test_only_the_limit_bounds_a_service_even_if_it_would_spend_the_budget_in_a_minute() -> None:
    simulator = spent(budgeted("team"))

    assert mentions(warnings_of(simulator, service_claim(99)), "garden-trial/team", "running service")
    with raises_status(403, causes=[("garden-trial/team[cpu]", "QuotaExceeded")]):
        simulator.put(service_claim(100, "second"))


@pytest.mark.parametrize("when_spent", ["Evict", "Expire"])
def test_a_parent_that_stops_workloads_makes_no_exception(when_spent: str) -> None:
    simulator = spent(budgeted("team", when_spent), budgeted("child", parent="garden-trial/team"))

    with raises_status(403, causes=SPENT):
        simulator.put(service_claim())


@pytest.mark.parametrize(("when_spent", "would_refuse"), [("Deny", False), ("Evict", True)])
def test_a_quota_that_only_warns_reports_what_it_would_refuse(when_spent: str, would_refuse: bool) -> None:
    simulator = spent(budgeted("team", when_spent, action="Warn"))

    assert ("exceeded quota" in warnings_of(simulator, service_claim())) == would_refuse


def test_the_exception_belongs_to_one_request() -> None:
    simulator = spent(budgeted("team"))
    simulator.put(service_claim())
    other_pod = service_claim()
    other_pod["metadata"]["annotations"][INCREASE] = "second:cpu"

    with raises_status(403, causes=SPENT):
        simulator.put(other_pod)
    assert mentions(warnings_of(simulator, service_claim(request="third")), "running service")


def test_a_claim_that_anyone_can_write_gets_no_exception() -> None:
    claim = service_claim()
    del claim["spec"]["objectRef"]

    with raises_status(403, causes=SPENT):
        spent(budgeted("team")).put(claim)


def test_a_budget_without_a_limit_gets_a_warning_when_it_starts_to_spare_services() -> None:
    limited = budgeted("team")
    unlimited = budgeted("team")
    expiring = budgeted("team", "Expire")
    for quota in (unlimited, expiring):
        quota["spec"]["metrics"] = {}

    def warns(new: Object, old: Object | None) -> bool:
        return any(mentions(warning, "cpu", "running services") for warning in quota_warnings(new, old))

    assert [warns(unlimited, old) for old in (None, limited, expiring, unlimited)] == [True, True, True, False]
    assert not warns(limited, None)
    assert not warns(expiring, None)
