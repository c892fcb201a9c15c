"""A hibernated shoot keeps its charge and spends nothing, and the verifier agrees."""

from dataclasses import replace

import pytest

from admission.quota.model.usage import decode, rate_of, without_adjustments
from admission.shoots.kind import SHOOT_KIND, repriced_header
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.cli.verify import stored_objects
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.admission_examples import updating
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_shoot


def history(steps: str) -> tuple[QuotaSimulator, list[Record]]:
    """Creates a shoot and changes it step by step. Returns each of its stored versions."""
    simulator = QuotaSimulator()
    for obj in (a_priced_profile(small="1", gp2="0"), a_quota(), a_binding(quotas=["quota"])):
        simulator.put(obj)
    shoot: Object = a_shoot(machines=1) | {"status": {}}
    versions: list[Record] = []
    for step in ("disable", *steps.split()):
        if step in ("enable", "disable", "grow"):
            shoot["metadata"]["generation"] = len(versions) + 1
        match step:
            case "enable" | "disable":
                shoot["spec"]["hibernation"] = {"enabled": step == "enable"}
            case "grow":
                shoot["spec"] |= a_shoot(machines=2)["spec"]
            case "hibernated" | "awake":
                shoot["status"]["hibernated"] = step == "hibernated"
            case "observed":
                shoot["status"]["observedGeneration"] = shoot["metadata"]["generation"]
            case "progress":
                shoot["status"]["lastOperation"] = {"progress": 50}
        simulator.put(shoot)
        versions.append(simulator.records[simulator.key_of(shoot)])
    return simulator, versions


def verifier_accepts(versions: list[Record]) -> bool:
    found = None
    for record in versions:
        found = stored_objects.read_charged(SHOOT_KIND, record, found)
        if found.spends != stored_objects.rate_of(found.balance.charge):
            return False
    return True


@pytest.mark.parametrize(
    ("steps", "spends"),
    [
        ("enable", True),
        ("hibernated", True),
        ("enable hibernated", False),
        ("enable hibernated grow progress", False),
        ("enable hibernated awake", True),
        ("enable hibernated disable", True),
        ("enable hibernated disable observed enable progress grow", True),
        ("enable hibernated disable enable awake hibernated", False),
        ("enable hibernated disable enable observed", False),
    ],
)
def test_a_shoot_spends_unless_its_current_hibernation_was_reported(steps: str, spends: bool) -> None:
    _, [*earlier, last] = history(steps)

    charge = without_adjustments(last.header.charge or {})
    assert charge["cost"] == charge["machines"]
    assert rate_of(decode(last.header.charge)) == (decode(charge) if spends else {})
    assert verifier_accepts([*earlier, last])
    assert verifier_accepts([last])
    assert bool(last.header.items) == spends
    opposite = charge | {f"-{metric}": amount for metric, amount in charge.items() if spends}
    damaged = replace(last, header=replace(last.header, charge=opposite))
    assert not verifier_accepts([*earlier, damaged])


def test_a_new_price_does_not_wake_a_shoot() -> None:
    simulator, [*_, record] = history("enable hibernated")
    profile = a_priced_profile(small="3", gp2="0")
    key = simulator.key_of(profile)
    assert repriced_header(record, record.object(), simulator.records[key]) is None
    simulator.put(profile)

    header = repriced_header(record, record.object(), simulator.records[key])

    assert header is not None
    assert (decode(header.charge)["cost"], rate_of(decode(header.charge))) == (3 * 10**9, {})


@pytest.mark.parametrize(("subresource", "is_new_spending"), [("", True), ("status", False)])
def test_a_budget_can_refuse_to_wake_a_shoot_but_not_a_report_of_it(subresource: str, is_new_spending: bool) -> None:
    _, [*_, asleep, awake] = history(f"enable hibernated {'awake' if subresource else 'disable'}")
    update = updating(awake.object(), asleep.object(), subresource=subresource)
    charge = decode(awake.header.charge)

    assert SHOOT_KIND.prolonged(update, update.obj, charge) == (charge if is_new_spending else {})


@pytest.mark.parametrize("steps", ["progress", "enable hibernated progress"])
def test_a_report_of_progress_is_not_checked_against_quotas(steps: str) -> None:
    _, [*_, before, after] = history(steps)
    update = updating(after.object(), before.object(), subresource="status")

    assert not SHOOT_KIND.needs_check(update, update.obj)
