"""Refusals that involve the quotas, binding or profile of a Shoot, and changes to quotas and bindings in use."""

import pytest

from admission.quota.write_rules.binding_change import ONE_PER_SCOPE
from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from apis.meta.errors import StatusError
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.in_process.two_quotas import PER_NAMESPACE, SECRET, SECRET_USAGE, with_two_quotas
from tests.helpers.objects import builders
from tests.helpers.objects.builders import a_shoot
from tests.helpers.status_errors import exceeded_limits, raises_status


@pytest.fixture
def simulator() -> QuotaSimulator:
    return with_two_quotas()


def test_a_shoot_without_its_binding_is_refused_at_the_field(simulator: QuotaSimulator) -> None:
    causes = [("spec.cloud.secretBindingRef.name", "FieldValueNotFound")]

    with raises_status(422, "missing", "CrossSecretBinding", "garden-dev", causes=causes):
        simulator.put(a_shoot(binding="missing"))


def test_the_error_for_a_missing_binding_says_how_to_choose_its_kind(simulator: QuotaSimulator) -> None:
    shoot = a_shoot()
    del shoot["spec"]["cloud"]["secretBindingRef"]["kind"]

    with raises_status(422, "secretBindingRef.kind", "SecretBinding", "PrivateSecretBinding", "CrossSecretBinding"):
        simulator.put(shoot)


def test_a_machine_type_outside_the_quotas_list_is_refused(simulator: QuotaSimulator) -> None:
    quota = simulator.get(PER_NAMESPACE)
    quota["spec"]["machineTypes"] = ["large"]
    simulator.put(quota)

    with raises_status(403, "garden-trial/project", 'worker group "worker"', causes=[("", "Objection")]):
        simulator.put(a_shoot())


def test_a_shoot_without_its_profile_is_told_what_was_looked_for(simulator: QuotaSimulator) -> None:
    shoot = a_shoot()
    shoot["spec"]["cloud"]["profile"] = "missing"

    with raises_status(422, "missing", "CloudProfile", causes=[("spec.cloud.profile", "FieldValueNotFound")]):
        simulator.put(shoot)


def test_a_refusal_says_where_its_quotas_lie_after_the_words_of_a_resource_quota(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=4))

    with pytest.raises(StatusError) as one:
        simulator.put(a_shoot("other"))
    with pytest.raises(StatusError) as both:
        simulator.put(a_shoot("other", machines=7))

    assert one.value.message.endswith(
        "exceeded quota: project, requested: cpu=2, used: cpu=8, limited: cpu=8 "
        "(quota garden-trial/project); to get more, use `kubectl quota request --quota garden-trial/project`"
    )
    assert "cpus=20 (quotas garden-trial/project, garden-trial/secret); " in both.value.message
    assert both.value.message.endswith(
        "use `kubectl quota request --quota garden-trial/project`, and ask the owner of secret"
    )


def test_a_quota_in_use_is_not_deleted(simulator: QuotaSimulator) -> None:
    with pytest.raises(StatusError) as refused:
        simulator.delete("Quota", "garden-trial", "secret")

    assert refused.value.code == 409
    assert "ns/some-binding" in refused.value.message


def test_a_binding_in_use_is_not_deleted(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot())

    with pytest.raises(StatusError) as refused:
        simulator.delete("CrossSecretBinding", "garden-dev", "binding")

    assert refused.value.code == 409
    assert "ns/some-shoot" in refused.value.message


def test_deleting_a_binding_frees_its_quotas(simulator: QuotaSimulator) -> None:
    simulator.delete("CrossSecretBinding", "garden-dev", "binding")

    simulator.delete("Quota", "garden-trial", "secret")
    simulator.delete("Quota", "garden-trial", "project")

    assert set(simulator.records) == {"garden.sapcloud.io/cloudprofiles/aws"}


def test_a_binding_to_a_missing_quota_is_refused_at_the_field(simulator: QuotaSimulator) -> None:
    causes = [("quotas[1]", "FieldValueNotFound")]

    with raises_status(422, "missing", "garden-trial", ALLOW_MISSING, causes=causes):
        simulator.put(builders.a_binding(name="other", quotas=["secret", "missing"]))


def test_a_binding_to_a_quota_that_is_going_is_refused(simulator: QuotaSimulator) -> None:
    simulator.put(builders.a_quota(name="going", scope="project"))
    going = simulator.get("garden.sapcloud.io/quotas/garden-trial/going")
    going["metadata"] |= {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["a/b"]}
    simulator.put(going)

    with raises_status(422, "going", "being deleted", causes=[("quotas[0]", "FieldValueNotFound")]):
        simulator.put(builders.a_binding(name="other", quotas=["going"]))


def test_two_quotas_of_one_scope_are_refused(simulator: QuotaSimulator) -> None:
    simulator.put(builders.a_quota(name="second", metrics={"cpu": "1"}))

    with raises_status(403, ONE_PER_SCOPE):
        simulator.put(builders.a_binding(name="other", quotas=["secret", "second"]))


def test_charges_move_when_the_quotas_of_a_binding_change(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot("one", machines=1))
    simulator.put(a_shoot("two", machines=2))
    simulator.put(builders.a_quota(name="second", metrics={"cpu": "6"}))

    simulator.put(builders.a_binding(quotas=["second", "project"]))

    assert simulator.get(SECRET)["status"]["used"] == {"cpus": "0", "memory": "0"}
    assert SECRET_USAGE not in simulator.records
    second = simulator.get("garden.sapcloud.io/quotas/garden-trial/second")
    assert second["status"]["used"] == {"cpu": "6"}
    simulator.delete("Quota", "garden-trial", "secret")


def test_charges_do_not_move_into_a_full_quota(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=3))
    simulator.put(builders.a_quota(name="second", metrics={"cpu": "5"}))

    with raises_status(403) as refused:
        simulator.put(builders.a_binding(quotas=["second", "project"]))

    assert exceeded_limits(refused.value) == {"garden-trial/second[cpu]": ("6", "0", "5")}


def test_a_shoot_keeps_its_type_under_a_new_quota_that_forbids_it_and_cannot_grow(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=2))
    strict = builders.a_quota(name="strict", scope="project", metrics={"cpu": "80"})
    strict["spec"]["machineTypes"] = ["large"]
    simulator.put(strict)

    simulator.put(builders.a_binding(quotas=["secret", "strict"]))

    with raises_status(403, "garden-trial/strict", 'worker group "worker"', "small", "large"):
        simulator.put(a_shoot(machines=3))
    simulator.put(a_shoot(machines=1))
    usage = simulator.get("garden.sapcloud.io/quotausages/garden-dev/garden-trial.strict")
    assert usage["status"]["used"] == {"cpu": "2"}


def test_a_metric_added_to_a_quota_counts_what_exists(simulator: QuotaSimulator) -> None:
    simulator.put(a_shoot(machines=3))
    quota = simulator.get(SECRET)
    quota["spec"]["metrics"] = {"machines": "3", "shoots": "5"}

    simulator.put(quota)

    assert simulator.get(SECRET)["status"]["used"] == {"machines": "3", "shoots": "1"}
    assert simulator.get(SECRET_USAGE)["status"]["used"] == {"machines": "3", "shoots": "1"}
    with raises_status(403) as refused:
        simulator.put(a_shoot("more"))
    assert exceeded_limits(refused.value) == {"garden-trial/secret[machines]": ("1", "3", "3")}
