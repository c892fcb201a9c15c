"""How creating, updating and deleting Shoots changes the balances, on a simulator without concurrency."""

import pytest

from admission.quota.model.views import QuotaLifetime
from admission.shoots.lifetimes import LIFETIMES
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.in_process.two_quotas import (
    LEDGER,
    MACHINE_TYPE,
    NAMESPACE_USAGE,
    PER_NAMESPACE,
    SECRET,
    SECRET_USAGE,
    with_two_quotas,
)
from tests.helpers.objects import builders
from tests.helpers.objects.builders import a_shoot
from tests.helpers.status_errors import exceeded_limits, raises_status

OVER_NAMESPACE_LIMIT = [("garden-trial/project[cpu]", "QuotaExceeded")]
DEARER = {**builders.MACHINES, "small": {"cpu": "10", "gpu": "0", "memory": "8Gi"}}
CHEAPER = {**builders.MACHINES, "small": {"cpu": "1", "gpu": "0", "memory": "8Gi"}}


@pytest.fixture
def simulator() -> QuotaSimulator:
    return with_two_quotas()


def test_a_new_secret_quota_shows_zero_used(simulator: QuotaSimulator) -> None:
    status = simulator.get(SECRET)["status"]

    assert status["hard"] == {"cpus": "20", "memory": "400Gi"}
    assert status["used"] == {"cpus": "0", "memory": "0"}


def test_a_new_per_namespace_quota_has_no_status(simulator: QuotaSimulator) -> None:
    assert "status" not in simulator.get(PER_NAMESPACE)


def test_a_shoot_is_charged_on_every_ledger_of_its_route(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=3))

    assert simulator.get(SECRET)["status"]["used"] == {"cpus": "6", "memory": "24Gi"}
    assert simulator.get(NAMESPACE_USAGE)["status"] == {"used": {"cpu": "6"}, "hard": {"cpu": "8"}}
    assert simulator.get(SECRET_USAGE)["status"] == {"used": {"cpus": "6", "memory": "24Gi"}}
    assert simulator.charge(LEDGER)["shoots"] == "1"
    assert simulator.records[LEDGER].header.count == 1
    assert (
        simulator.charge("garden.sapcloud.io/shoots/garden-dev/shoot")
        == simulator.charge(SECRET)
        == simulator.charge(LEDGER)
    )


def test_a_create_touches_as_many_keys_with_many_shoots_on_the_quota_as_with_few() -> None:
    def keys_touched(shoots: int) -> int:
        simulator = QuotaSimulator()
        simulator.put(builders.a_profile())
        simulator.put(builders.a_quota(name="secret", metrics={"cpu": "1000000000"}))
        simulator.put(builders.a_binding(quotas=["secret"]))
        for number in range(shoots):
            simulator.put(a_shoot(f"shoot-{number}"))
        simulator.put(a_shoot("last", machines=10**7))
        last = simulator.revision
        return sum(record.mod_revision == last for record in simulator.records.values())

    assert keys_touched(1) == keys_touched(300) == 5


def test_every_quota_that_refuses_is_named(simulator: QuotaSimulator) -> None:
    with raises_status(403) as refused:
        simulator.put(a_shoot(machines=11))

    assert exceeded_limits(refused.value) == {
        "garden-trial/project[cpu]": ("22", "0", "8"),
        "garden-trial/secret[cpus]": ("22", "0", "20"),
    }
    assert mentions(refused.value.message, "garden-trial/project", "garden-trial/secret")


def test_a_dry_run_is_judged_and_not_charged(simulator: QuotaSimulator) -> None:
    before = dict(simulator.records)

    simulator.put(a_shoot(machines=4), dry_run=True)

    assert simulator.records == before
    with raises_status(403, causes=OVER_NAMESPACE_LIMIT):
        simulator.put(a_shoot(machines=5), dry_run=True)


def test_scaling_up_charges_the_difference(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=1))

    simulator.put(a_shoot(machines=4))

    assert simulator.get(NAMESPACE_USAGE)["status"]["used"] == {"cpu": "8"}


def test_scaling_down_passes_above_a_lowered_limit(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=4))
    simulator.put(_with_hard(simulator, PER_NAMESPACE, {"cpu": "2"}))

    simulator.put(a_shoot(machines=3))

    status = simulator.get(NAMESPACE_USAGE)["status"]
    assert (status["used"], status["hard"]) == ({"cpu": "6"}, {"cpu": "2"})
    with raises_status(403, causes=OVER_NAMESPACE_LIMIT):
        simulator.put(a_shoot(machines=4))


def test_labels_of_a_shoot_over_its_limit_can_be_changed(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=4))
    simulator.put(_with_hard(simulator, PER_NAMESPACE, {"cpu": "0"}))
    shoot = simulator.get("garden.sapcloud.io/shoots/garden-dev/shoot")
    shoot["metadata"]["labels"] = {"a": "b"}

    simulator.put(shoot)

    assert simulator.charge("garden.sapcloud.io/shoots/garden-dev/shoot")["cpu"] == "8"


def test_removing_the_last_shoot_removes_usages_and_ledger(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot())

    simulator.delete("Shoot", "garden-dev", "shoot")

    assert simulator.get(SECRET)["status"]["used"] == {"cpus": "0", "memory": "0"}
    assert not {NAMESPACE_USAGE, SECRET_USAGE, LEDGER} & simulator.records.keys()


def test_a_release_returns_what_was_charged_whatever_the_profile_says_today(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot("one", machines=1))
    simulator.put(a_shoot("two", machines=1))
    simulator.put(builders.a_profile(machines={"small": {"cpu": "64", "gpu": "0", "memory": "1Gi"}}))

    simulator.delete("Shoot", "garden-dev", "one")

    assert simulator.get(NAMESPACE_USAGE)["status"]["used"] == {"cpu": "2"}


def test_a_machine_type_removed_from_the_profile_blocks_nobody_else(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot("one"))
    profile = builders.a_profile(machines={"large": builders.MACHINES["large"]})
    simulator.put(profile)

    simulator.put(a_shoot(name="two", workers=[builders.a_worker(machine="large")]))
    with raises_status(422, causes=[(MACHINE_TYPE, "FieldValueNotSupported")]):
        simulator.put(a_shoot("three"))


def test_a_shoot_whose_machine_type_is_gone_can_be_scaled_down(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=3))
    simulator.put(builders.a_profile(machines={"large": builders.MACHINES["large"]}))

    simulator.put(a_shoot(machines=1))

    assert simulator.get(NAMESPACE_USAGE)["status"]["used"] == {"cpu": "2"}


def terminating(machines: int) -> Object:
    shoot = a_shoot(machines=machines)
    shoot["metadata"] |= {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["a.b/c"]}
    return shoot


def test_a_terminating_shoot_cannot_grow_even_within_its_quotas(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=1))
    simulator.put(terminating(1))

    with raises_status(403, "being deleted", causes=[]) as refused:
        simulator.put(terminating(2))
    assert not mentions(refused.value.message, "binding")
    assert simulator.get(NAMESPACE_USAGE)["status"]["used"] == {"cpu": "2"}


def test_a_terminating_shoot_above_its_limit_shrinks_and_loses_finalizers(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=4))
    simulator.put(_with_hard(simulator, PER_NAMESPACE, {"cpu": "0"}))
    simulator.put(terminating(4))

    simulator.put(terminating(2))
    assert simulator.get(NAMESPACE_USAGE)["status"]["used"] == {"cpu": "4"}
    unfinished = terminating(2)
    unfinished["metadata"]["finalizers"] = []
    simulator.put(unfinished)
    simulator.delete("Shoot", "garden-dev", "shoot")
    assert NAMESPACE_USAGE not in simulator.records


def used(simulator: QuotaSimulator) -> str:
    found: str = simulator.get(NAMESPACE_USAGE)["status"]["used"]["cpu"]
    return found


def test_shrinking_after_a_price_rise_returns_what_was_charged(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=3))
    simulator.put(builders.a_profile(machines=DEARER))

    simulator.put(a_shoot(machines=2))

    assert used(simulator) == "4"


def test_an_increase_after_a_price_rise_has_to_fit_at_the_new_price_and_is_charged_at_the_old(
    simulator: QuotaSimulator,
) -> None:
    simulator.put(_with_hard(simulator, PER_NAMESPACE, {"cpu": "16"}))
    simulator.put(a_shoot(machines=1))
    simulator.put(builders.a_profile(machines=DEARER))

    simulator.put(a_shoot(machines=2))
    assert used(simulator) == "4"
    with raises_status(403) as refused:
        simulator.put(a_shoot(machines=4))
    assert exceeded_limits(refused.value)["garden-trial/project[cpu]"] == ("20", "4", "16")


def test_a_change_to_a_type_that_only_the_new_prices_have_is_charged_by_them(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=2))
    machines = {**DEARER, "new": {"cpu": "5", "gpu": "0", "memory": "8Gi"}}
    simulator.put(builders.a_profile(machines=machines))
    pools = [builders.a_worker(name="one", maximum=1), builders.a_worker(name="two", machine="new", maximum=1)]

    simulator.put(a_shoot(workers=pools))

    assert used(simulator) == str(2 + 5)


def test_an_update_after_a_fall_of_prices_has_the_new_ones(simulator: QuotaSimulator) -> None:
    simulator.put(_with_hard(simulator, PER_NAMESPACE, {"cpu": "6"}))
    simulator.put(a_shoot(machines=3))
    simulator.put(builders.a_profile(machines=CHEAPER))

    simulator.put(a_shoot(machines=6))

    assert used(simulator) == "6"


def _with_hard(simulator: QuotaSimulator, key: str, metrics: dict[str, str]) -> Object:
    quota = simulator.get(key)
    quota["spec"]["metrics"] = metrics
    return quota


def test_a_new_expiration_rests_on_the_lifetimes_that_it_was_checked_against(simulator: QuotaSimulator) -> None:
    """No limit applies, though the quota allows less than is used by now."""
    simulator.put(a_shoot(machines=2))
    quota = simulator.get(SECRET)
    quota["spec"] |= {"metrics": {"cpus": "1"}, "clusterLifetimeDays": 7}
    simulator.put(quota)
    key = "garden.sapcloud.io/shoots/garden-dev/shoot"
    charged = simulator.charge(key)

    extended = simulator.write(key, a_shoot(machines=2))
    extended.attributes.relied_on[LIFETIMES] = (QuotaLifetime(QuotaRef("garden-trial", "secret"), 7),)
    simulator.run(extended)
    outdated = simulator.write(key, a_shoot(machines=2))
    outdated.attributes.relied_on[LIFETIMES] = ()
    with raises_status(504, "lifetime"):
        simulator.run(outdated)

    assert simulator.charge(key) == charged
