"""Compares a recount with the verifier, which shares no accounting code with it.

They must agree on what is wrong, and nothing may be wrong after the repairs.
"""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.ledgers.balances import Balances
from admission.quota.model.view_cache import ViewCache
from admission.quota.recount import Recount
from admission.quota.write_rules.repair_change import LedgerDiscrepancy, LedgerRepair
from apis.meta.storage.record import Header, Record, encode_body
from apis.meta.storage.transaction import Put
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects import builders

NAMESPACES = ("garden-a", "garden-b")
CHARGES = st.dictionaries(st.sampled_from(("cpu", "memory", "shoots")), st.sampled_from(("1", "4", "16Gi")), max_size=2)
SHOOTS = st.lists(st.tuples(st.sampled_from(NAMESPACES), st.booleans(), st.integers(0, 3)), max_size=6)
FAULTS = st.lists(st.tuples(st.integers(0, 100), st.one_of(st.none(), CHARGES), st.integers(0, 3)), max_size=5)
"""(which ledger, its charge or None for its removal, its count)"""


def a_simulator(shoots: list[tuple[str, bool, int]]) -> QuotaSimulator:
    simulator = QuotaSimulator()
    simulator.put(builders.a_profile())
    simulator.put(builders.a_quota(name="s", metrics={"cpus": "1000", "machines": "100"}))
    simulator.put(builders.a_quota(name="p", scope="project", metrics={"memory": "4000Gi"}))
    for namespace in NAMESPACES:
        simulator.put(builders.a_binding(name="one", namespace=namespace, quotas=["s", "p"]))
        simulator.put(builders.a_binding(name="two", namespace=namespace, quotas=["s"]))
    request = builders.a_request(namespace=NAMESPACES[0], quota="p", metrics={"memory": "1Gi"})
    request["status"] = {"phase": "Granted", "granted": {"metrics": {"memory": "1Gi"}}}
    simulator.put(request)
    for number, (namespace, first, machines) in enumerate(shoots):
        worker = builders.a_worker(maximum=machines, minimum=0)
        simulator.put(
            builders.a_shoot(
                name=f"shoot-{number}", namespace=namespace, binding="one" if first else "two", workers=[worker]
            )
        )
    return simulator


def ledgers(simulator: QuotaSimulator) -> list[str]:
    kinds = (".ledger/", "garden.sapcloud.io/quotausages/", "garden.sapcloud.io/quotas/")
    return sorted(key for key in simulator.records if key.startswith(kinds))


def corrupt(simulator: QuotaSimulator, faults: list[tuple[int, dict[str, str] | None, int]]) -> None:
    for which, charge, count in faults:
        keys = ledgers(simulator)
        key = keys[which % len(keys)]
        if charge is None and "/quotas/" in key and not key.startswith(".ledger/"):
            continue  # a quota is no ledger alone
        simulator.revision += 1
        if charge is None:
            del simulator.records[key]
        else:
            header = Header(
                # The verifier does not look for charges where none are kept.
                charge=charge if not key.startswith(".ledger/quotas/") else None,
                count=count if key.startswith(".ledger/") else None,
            )
            simulator.records[key] = replace(simulator.records[key], header=header, mod_revision=simulator.revision)


def recount(simulator: QuotaSimulator) -> list[LedgerDiscrepancy]:
    counted = Recount(CHARGED_KINDS, ViewCache())
    counted.add(simulator.records.values())
    return [finding for finding in counted.findings() if finding is not None]


def is_exact(simulator: QuotaSimulator) -> bool:
    return not Verifier().load(simulator.revision, simulator.records.values())


def repair(simulator: QuotaSimulator, finding: LedgerDiscrepancy) -> None:
    change = LedgerRepair(finding)
    keys = change.required_keys({}).keys
    balances = Balances(simulator.snapshots(keys), simulator._views, simulator.dependencies)
    change.apply(balances, enter=True)
    transaction = balances.transaction()
    assert transaction is not None
    assert {write.key for write in transaction.writes} == {finding.key}
    assert finding.key in transaction.guards
    simulator.revision += 1
    for position, write in enumerate(transaction.writes):
        if isinstance(write, Put):
            simulator.records[write.key] = Record(write.key, simulator.revision, position, write.body, write.header)
        else:
            del simulator.records[write.key]


@given(SHOOTS)
def test_what_admission_leaves_behind_is_right(shoots: list[tuple[str, bool, int]]) -> None:
    assert recount(a_simulator(shoots)) == []


@given(SHOOTS, FAULTS)
def test_a_recount_finds_drift_exactly_where_the_verifier_finds_violations(
    shoots: list[tuple[str, bool, int]], faults: list[tuple[int, dict[str, str] | None, int]]
) -> None:
    simulator = a_simulator(shoots)
    corrupt(simulator, faults)

    found = recount(simulator)

    assert any(finding.drift for finding in found) == (not is_exact(simulator))


def test_a_condition_that_another_release_worded_is_repaired_but_is_no_drift() -> None:
    simulator = a_simulator([(NAMESPACES[0], False, 90)])
    key = "garden.sapcloud.io/quotas/garden-trial/s"
    quota = simulator.records[key].object()
    quota["status"]["conditions"][0]["message"] += ", in other words"
    simulator.records[key] = replace(simulator.records[key], body=encode_body(quota))

    (finding,) = recount(simulator)
    repair(simulator, finding)

    assert (finding.drift, recount(simulator)) == (False, [])


@given(SHOOTS, FAULTS)
def test_two_recounts_mend_everything(
    shoots: list[tuple[str, bool, int]], faults: list[tuple[int, dict[str, str] | None, int]]
) -> None:
    simulator = a_simulator(shoots)
    corrupt(simulator, faults)

    for _ in range(2):
        for finding in recount(simulator):
            repair(simulator, finding)

    assert recount(simulator) == []
    assert is_exact(simulator)


@given(SHOOTS, FAULTS)
def test_a_ledger_that_has_moved_is_left_alone(
    shoots: list[tuple[str, bool, int]], faults: list[tuple[int, dict[str, str] | None, int]]
) -> None:
    simulator = a_simulator(shoots)
    corrupt(simulator, faults)
    for finding in recount(simulator):
        moved = replace(finding, mod_revision=finding.mod_revision + 1)
        change = LedgerRepair(moved)
        balances = Balances(
            simulator.snapshots(change.required_keys({}).keys), simulator._views, simulator.dependencies
        )

        change.apply(balances, enter=True)

        assert balances.transaction() is None
