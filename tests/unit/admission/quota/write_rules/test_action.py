"""A quota with `action: Warn` admits with a warning what it would otherwise refuse, and changes nothing else."""

from datetime import timedelta

import pytest

from admission.quota.model.budget_status import expiring_metrics
from admission.quota.model.spending import millis_of
from admission.quota.model.views import quota_view
from admission.quota.write_rules.change import ObjectChange
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_binding, a_claim, a_quota


def team_quota(name: str, cpus: str, action: str, parent: str | None = None) -> Object:
    quota = a_quota(name=name, scope="shared", selects={}, metrics={"cpu": cpus}, parent=parent)
    quota["metadata"]["uid"] = name
    quota["spec"]["action"] = action
    return quota


def warnings_of(simulator: QuotaSimulator, obj: Object) -> list[str]:
    """Stores an object, and returns the warnings about exceeded quotas."""
    change = simulator.change(simulator.write(simulator.key_of(obj), obj))
    simulator.commit(change)
    assert isinstance(change, ObjectChange)
    return [warning for warning in change.warnings if "exceeded quota" in warning]


def cpus(amount: int, name: str = "claim") -> Object:
    return a_claim(name, {"cpu": str(amount)}, binding=None)


@pytest.fixture
def simulator() -> QuotaSimulator:
    simulator = QuotaSimulator()
    simulator.namespaces.put("garden-dev", {})
    return simulator


def test_an_exceeded_limit_is_counted_and_refuses_once_the_action_is_deny(simulator: QuotaSimulator) -> None:
    simulator.put(team_quota("team", "4", "Warn"))
    assert warnings_of(simulator, cpus(4)) == []
    assert len(warnings_of(simulator, cpus(6))) == 1

    simulator.put(team_quota("team", "4", "Deny"))
    with pytest.raises(StatusError, match="used: cpu=6"):
        simulator.put(cpus(1, "another"))
    simulator.put(cpus(5))


@pytest.mark.parametrize(("parent", "child"), [("Deny", "Warn"), ("Warn", "Deny")])
def test_warn_weakens_neither_the_parent_nor_the_child(simulator: QuotaSimulator, parent: str, child: str) -> None:
    simulator.put(team_quota("parent", "4", parent))
    simulator.put(team_quota("child", "4", child, "garden-trial/parent"))

    with pytest.raises(StatusError) as refusal:
        simulator.put(cpus(5))

    denying = "parent" if parent == "Deny" else "child"
    causes = (refusal.value.details or {})["causes"]
    assert [cause["field"] for cause in causes] == [f"garden-trial/{denying}[cpu]"]


@pytest.mark.parametrize("action", ["Deny", "Warn"])
def test_a_spent_budget_only_warns_and_expires_nothing(simulator: QuotaSimulator, action: str) -> None:
    quota = team_quota("team", "100", action)
    quota["spec"]["budget"] = {"metrics": {"cpu": "10"}, "whenSpent": "Expire"}
    simulator.put(quota)
    simulator.put(cpus(1))
    simulator.now += timedelta(hours=11)

    record = simulator.records[simulator.key_of(quota)]
    view = quota_view(record.key, record.object())
    expiring = expiring_metrics(view, record.header, millis_of(simulator.now))

    assert expiring == ({"cpu"} if action == "Deny" else set())
    if action == "Warn":
        assert len(warnings_of(simulator, cpus(2))) == 1


def test_a_binding_can_move_to_a_quota_that_only_warns(simulator: QuotaSimulator) -> None:
    quota = a_quota(metrics={"cpu": "1"})
    quota["spec"]["action"] = "Warn"
    for obj in (quota, a_binding(), a_claim(metrics={"cpu": "2"})):
        simulator.put(obj)

    assert len(warnings_of(simulator, a_binding(quotas=["quota"]))) == 1


def test_verify_accepts_an_increase_beyond_a_limit_that_only_warns(simulator: QuotaSimulator) -> None:
    simulator.put(team_quota("team", "4", "Warn"))
    simulator.put(cpus(1))
    verifier = Verifier(check_limits=True)
    verifier.load(simulator.revision, simulator.records.values())
    before = dict(simulator.records)

    simulator.put(cpus(6))

    changes = [(key, record) for key, record in simulator.records.items() if record != before[key]]
    assert verifier.apply(simulator.revision, changes) == []


@pytest.mark.parametrize(("metric", "warns"), [("cost", True), ("cpu", False)])
def test_a_low_budget_only_warns_those_who_ask_for_its_metric(
    simulator: QuotaSimulator, metric: str, warns: bool
) -> None:
    quota = team_quota("team", "100", "Deny")
    quota["spec"]["budget"] = {"period": "Month", "metrics": {"cost": "100"}}
    simulator.put(quota)
    simulator.put(a_claim("spender", {"cost": "1"}, binding=None))
    simulator.now += timedelta(hours=95)
    claim = a_claim("next", {metric: "1"}, binding=None)

    change = simulator.change(simulator.write(simulator.key_of(claim), claim))
    simulator.commit(change)

    assert isinstance(change, ObjectChange)
    assert bool(change.warnings) == warns
