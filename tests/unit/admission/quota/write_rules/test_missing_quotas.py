"""Bindings that are stored before their quotas admit nothing until then, and keep the sums exact."""

import pytest

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.model.charge_targets import ChargeTargets
from admission.quota.model.view_cache import ViewCache
from admission.quota.recount import Recount
from admission.quota.write_rules.binding_change import ONE_PER_SCOPE
from admission.quota.write_rules.charged_change import CHECKED_BINDINGS
from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from apis.meta.storage.record import NO_HEADER, Record, encode_body
from apis.meta.storage.transaction import Snapshot
from apis.meta.values import Object
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_shoot
from tests.helpers.status_errors import raises_status

LATE = "garden.sapcloud.io/quotas/garden-trial/late"


def waiting(*quotas: str) -> Object:
    binding = a_binding(quotas=quotas)
    binding["metadata"]["annotations"] = {ALLOW_MISSING: "true"}
    return binding


@pytest.fixture
def simulator() -> QuotaSimulator:
    simulator = QuotaSimulator()
    simulator.put(a_profile())
    simulator.put(a_quota(name="early", scope="project"))
    return simulator


def has_drift(simulator: QuotaSimulator) -> bool:
    recount = Recount(CHARGED_KINDS, ViewCache())
    recount.add(simulator.records.values())
    return any(recount.findings())


def test_a_binding_admits_nothing_until_its_quota_exists(simulator: QuotaSimulator) -> None:
    simulator.put(waiting("early", "late"))
    with raises_status(403, "garden-trial/late", "not exist", causes=[]):
        simulator.put(a_shoot(machines=1))
    assert not has_drift(simulator)

    simulator.put(a_quota(name="late"))
    simulator.put(a_shoot(machines=1))

    assert simulator.charge(LATE)["cpu"] == "2"
    assert not has_drift(simulator)


def test_a_late_quota_is_in_use_from_its_creation_on(simulator: QuotaSimulator) -> None:
    simulator.put(waiting("late"))
    simulator.put(a_quota(name="late"))

    with raises_status(409, "late", "1 binding"):
        simulator.delete("Quota", "garden-trial", "late")


def test_a_late_quota_of_the_same_scope_closes_the_binding(simulator: QuotaSimulator) -> None:
    simulator.put(waiting("early", "late"))
    simulator.put(a_quota(name="late", scope="project"))
    with raises_status(403, "garden-trial/early", "garden-trial/late", "scope"):
        simulator.put(a_shoot(machines=1))

    simulator.put(waiting("late"))
    simulator.put(a_shoot(machines=1))

    assert not has_drift(simulator)


def test_a_binding_with_charges_cannot_wait_for_a_quota(simulator: QuotaSimulator) -> None:
    simulator.put(waiting("early"))
    simulator.put(a_shoot(machines=1))

    with raises_status(403, "late", "in use", causes=[("quotas[0]", "FieldValueNotFound")]):
        simulator.put(waiting("late"))


def test_the_annotation_stays_while_a_quota_is_missing(simulator: QuotaSimulator) -> None:
    simulator.put(waiting("late"))
    with raises_status(403, "late", ALLOW_MISSING, causes=[("quotas[0]", "FieldValueNotFound")]):
        simulator.put(a_binding(quotas=["late"]))

    simulator.put(a_quota(name="late"))
    simulator.put(a_binding(quotas=["late"]))


def test_a_binding_cannot_wait_for_more_quotas_than_scopes(simulator: QuotaSimulator) -> None:
    with raises_status(403, ONE_PER_SCOPE):
        simulator.put(waiting("a", "b", "c"))


def test_a_binding_that_has_waited_in_vain_leaves_nothing(simulator: QuotaSimulator) -> None:
    before = set(simulator.records)
    simulator.put(waiting("late"))

    simulator.delete("CrossSecretBinding", "garden-dev", "binding")

    assert set(simulator.records) == before


def test_a_binding_whose_secret_was_not_looked_for_admits_nothing(simulator: QuotaSimulator) -> None:
    shoot = a_shoot(machines=1)
    write = simulator.write(simulator.key_of(shoot), shoot)
    write.attributes.relied_on[CHECKED_BINDINGS] = set()
    simulator.put(waiting("early"))

    with raises_status(504, "binding", "created"):
        simulator.run(write)


def test_a_replica_that_lags_does_not_keep_the_scope_of_an_earlier_quota() -> None:
    views = ViewCache()
    binding = waiting("late")
    stored = Record(QuotaSimulator().key_of(binding), 5, 0, encode_body(binding))

    for revision, scope in ((3, "project"), (6, "secret")):
        quota = Record(LATE, revision, 0, encode_body(a_quota(name="late", scope=scope)))
        found = views.charge_targets(stored, {LATE: Snapshot(LATE, quota)})

        assert isinstance(found, ChargeTargets)
        assert found.targets[0].has_total == (scope == "secret")


def test_a_recount_finds_usage_that_names_an_earlier_quota(simulator: QuotaSimulator) -> None:
    simulator.put(waiting("early"))
    simulator.put(a_shoot(machines=1))
    (key,) = simulator.usages_of("garden-trial", "early", 1)
    usage = simulator.get(key)
    usage["spec"]["quotaUID"] = "deleted"

    simulator.records[key] = Record(key, simulator.revision, 0, encode_body(usage), simulator.records[key].header)

    assert has_drift(simulator)


def test_a_recount_accepts_the_usage_of_a_quota_that_was_removed_from_the_store(simulator: QuotaSimulator) -> None:
    simulator.put(waiting("early"))
    simulator.put(a_shoot(machines=1))

    del simulator.records[simulator.key_of(a_quota(name="early"))]

    assert not has_drift(simulator)


@pytest.mark.parametrize("successor", [None, a_quota(name="early", scope="project", selects={})])
def test_cached_targets_are_dropped_if_their_quota_is_gone_or_has_a_selector(
    simulator: QuotaSimulator, successor: Object | None
) -> None:
    simulator.put(waiting("early"))
    binding = simulator.records[simulator.key_of(waiting())]
    key = simulator.key_of(a_quota(name="early"))
    views = ViewCache()
    cached = views.charge_targets(binding, simulator.snapshots([key]))
    record = Record(key, simulator.revision + 1, 0, encode_body(successor), NO_HEADER) if successor else None
    known = {key: Snapshot(key, record)}

    assert views.charge_targets(binding, known) == ViewCache().charge_targets(binding, known) != cached


def test_cached_targets_are_reused_while_their_quota_keeps_its_scope(simulator: QuotaSimulator) -> None:
    simulator.put(waiting("early"))
    binding = simulator.records[simulator.key_of(waiting())]
    known = simulator.snapshots([simulator.key_of(a_quota(name="early"))])
    views = ViewCache()

    assert views.charge_targets(binding, known) is views.charge_targets(binding, known)


def test_a_recount_leaves_the_usage_of_a_deleted_quota_to_the_leader(simulator: QuotaSimulator) -> None:
    quota = a_quota(name="team", scope="shared", selects={})
    quota["metadata"]["uid"] = "1"
    simulator.namespaces.put("garden-dev", {})
    simulator.put(quota)
    simulator.put(a_claim(metrics={"cpu": "1"}, binding=None))

    simulator.delete("Quota", "garden-trial", "team")

    assert simulator.usages_of("garden-trial", "team", 1)
    assert not has_drift(simulator)
