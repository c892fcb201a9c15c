"""The grants in the ledger of a `shared` quota are bounded, checked and repaired."""

from dataclasses import replace

import pytest

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.model.grants import MAX_GRANTS
from admission.quota.model.view_cache import ViewCache
from admission.quota.recount import Recount
from admission.quota.write_rules.repair_change import LedgerRepair
from apis.garden.storage_keys import object_key
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_quota, a_request
from tests.helpers.status_errors import raises_status

TEAM = object_key("quotas", "garden-trial", "team")


def grant(simulator: QuotaSimulator, namespace: str, cpus: int = 1) -> None:
    status = {"phase": "Granted", "granted": {"metrics": {"cpu": str(cpus)}}}
    simulator.put(a_request(namespace=namespace, quota="team") | {"status": status})


@pytest.fixture
def simulator() -> QuotaSimulator:
    made = QuotaSimulator()
    made.put(a_quota(name="team", scope="shared", metrics={"cpu": "20"}, selects={}))
    return made


def test_a_full_ledger_takes_no_new_grant_but_a_changed_one(simulator: QuotaSimulator) -> None:
    for number in range(MAX_GRANTS):
        grant(simulator, f"ns-{number}")

    with raises_status(422, MAX_GRANTS, causes=[("spec.quotaRef", "FieldValueForbidden")]):
        grant(simulator, "one-more")
    grant(simulator, "ns-0", cpus=3)

    assert simulator.get(TEAM)["status"]["hard"] == {"cpu": "122"}


def test_a_lost_grant_is_reported_and_repaired(simulator: QuotaSimulator) -> None:
    grant(simulator, "blue")
    right = simulator.records[TEAM]
    simulator.records[TEAM] = replace(right, header=replace(right.header, grants=None))

    assert [violation.what for violation in Verifier().load(1, simulator.records.values())] == ["grants"]
    recount = Recount(CHARGED_KINDS, ViewCache())
    recount.add(simulator.records.values())
    [finding] = filter(None, recount.findings())
    simulator.commit(LedgerRepair(finding))

    assert simulator.records[TEAM].header.grants == right.header.grants
