"""The ReferenceManager plugin checks the secrets, quotas and profiles that an object refers to."""

from typing import Any
from unittest.mock import AsyncMock, patch

import pytest

from admission.plugins.gardener.reference_manager import ReferenceManager
from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from apis.meta.errors import StatusError, service_unavailable
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.admission_examples import (
    NAMESPACE,
    FakeLookups,
    a_binding,
    a_profile,
    a_worker,
    creating,
    shoot_with,
    updating,
)
from tests.helpers.objects.builders import a_claim
from tests.helpers.status_errors import raises_status

MISSING_SECRET = [("secretRef.name", "FieldValueNotFound")]


def referring(lookups: FakeLookups) -> ReferenceManager:
    return ReferenceManager(lookups, lookups, lookups)


@pytest.mark.parametrize("kind", ["SecretBinding", "CrossSecretBinding", "PrivateSecretBinding"])
async def test_a_secret_that_its_author_may_not_read_is_not_bound(lookups: FakeLookups, kind: str) -> None:
    lookups.unreadable = {("secrets", NAMESPACE, "core")}
    with raises_status(403, "cannot reference a secret you are not allowed to read", "get", f"{NAMESPACE}/core"):
        await referring(lookups).validate(creating(a_binding(kind)))
    assert not any(question.startswith("exists") for question in lookups.asked)


async def test_a_quota_that_its_author_may_not_read_is_not_bound(lookups: FakeLookups) -> None:
    lookups.unreadable = {("quotas", "garden-trial", "b")}
    binding = a_binding(quotas=["garden-trial/a", "garden-trial/b"])
    with raises_status(403, "cannot reference a quota you are not allowed to read", "get", "garden-trial/b"):
        await referring(lookups).validate(creating(binding))


async def test_a_secret_that_does_not_exist_is_a_422(lookups: FakeLookups) -> None:
    lookups.missing_secrets = {(NAMESPACE, "core")}
    with raises_status(422, "core", NAMESPACE, ALLOW_MISSING, causes=MISSING_SECRET):
        await referring(lookups).validate(creating(a_binding()))


def a_waiting_binding(**fields: Any) -> Object:
    binding = a_binding(**fields)
    binding["metadata"] |= {"uid": "1", "annotations": {ALLOW_MISSING: "true"}}
    return binding


async def test_an_annotated_binding_may_precede_its_secret(lookups: FakeLookups) -> None:
    lookups.missing_secrets = {(NAMESPACE, "core")}
    attributes = creating(a_waiting_binding())

    await referring(lookups).validate(attributes)

    (warning,) = attributes.warnings
    assert mentions(warning, "secretRef.name", f"{NAMESPACE}/core")
    with raises_status(403, causes=MISSING_SECRET):
        await referring(lookups).validate(updating(a_binding(), a_waiting_binding()))


@pytest.mark.parametrize("what", [("secrets", NAMESPACE, "core"), ("quotas", NAMESPACE, "b")])
async def test_an_annotated_binding_needs_the_same_rights(lookups: FakeLookups, what: tuple[str, str, str]) -> None:
    lookups.missing_secrets = {(NAMESPACE, "core")}
    lookups.unreadable = {what}
    with raises_status(403, what[0].removesuffix("s"), "read"):
        await referring(lookups).validate(creating(a_waiting_binding(quotas=["b"])))


async def test_an_annotated_binding_admits_no_shoot_until_its_secret_exists(lookups: FakeLookups) -> None:
    lookups.bound = a_waiting_binding()
    lookups.missing_secrets = {(NAMESPACE, "core")}
    shoot = shoot_with(a_worker())
    with raises_status(403, "secret", f"{NAMESPACE}/core"):
        await referring(lookups).validate(creating(shoot))
    await referring(lookups).validate(updating(shoot, shoot))

    lookups.missing_secrets = set()
    await referring(lookups).validate(creating(shoot))


async def test_shoots_and_claims_can_stay_or_shrink_while_their_secret_is_missing(lookups: FakeLookups) -> None:
    lookups.bound = a_waiting_binding()
    lookups.missing_secrets = {(NAMESPACE, "core")}
    shoots = [shoot_with(a_worker(autoScalerMax=machines)) for machines in (1, 2)]
    claims = [a_claim(metrics={"cpu": cpus}) for cpus in ("1", "2")]

    for small, large in (shoots, claims):
        await referring(lookups).validate(updating(small, large))
        await referring(lookups).validate(updating(large, large))
        with raises_status(403, "secret", f"{NAMESPACE}/core"):
            await referring(lookups).validate(updating(large, small))


async def test_a_secret_that_cannot_be_checked_closes_only_an_annotated_binding(lookups: FakeLookups) -> None:
    with patch.object(lookups, "secret_exists", AsyncMock(side_effect=service_unavailable("away", 1))):
        lookups.bound = a_binding()
        await referring(lookups).validate(creating(shoot_with(a_worker())))

        lookups.bound = a_waiting_binding()
        with pytest.raises(StatusError, match="away"):
            await referring(lookups).validate(creating(shoot_with(a_worker())))


async def test_a_secret_that_the_server_may_not_read_is_assumed_to_exist(lookups: FakeLookups) -> None:
    lookups.bound = a_waiting_binding()
    binding = creating(a_binding())
    shoot = creating(shoot_with(a_worker()))

    with patch.object(lookups, "secret_exists", AsyncMock(return_value=None)):
        await referring(lookups).validate(binding)
        await referring(lookups).validate(shoot)

    (warning,) = binding.warnings
    assert mentions(warning, f"{NAMESPACE}/core", "not checked", "readSecrets")
    assert not shoot.warnings


async def test_a_shoot_on_a_binding_whose_secret_is_gone_gets_a_warning(lookups: FakeLookups) -> None:
    lookups.bound = a_binding()
    lookups.missing_secrets = {(NAMESPACE, "core")}
    attributes = creating(shoot_with(a_worker()))

    await referring(lookups).validate(attributes)

    (warning,) = attributes.warnings
    assert mentions(warning, "secret", f"{NAMESPACE}/core")
    assert lookups.asked == [f"existed {NAMESPACE}/core"]


async def test_only_changed_references_are_checked(lookups: FakeLookups) -> None:
    lookups.missing_secrets = {(NAMESPACE, "core")}
    old = a_binding(quotas=["garden-trial/a"])
    await referring(lookups).validate(updating(a_binding(quotas=["garden-trial/a", "b"]), old))
    assert lookups.asked == [f"get quotas {NAMESPACE}/b"]


async def test_a_shoot_s_profile_must_exist(lookups: FakeLookups) -> None:
    lookups.profiles = {}
    with raises_status(422, "aws", causes=[("spec.cloud.profile", "FieldValueNotFound")]):
        await referring(lookups).validate(creating(shoot_with(a_worker())))


async def test_a_shoot_s_profile_must_be_of_its_provider(lookups: FakeLookups) -> None:
    lookups.profiles = {"aws": a_profile("packet")}
    with raises_status(422, "aws", causes=[("spec.cloud.profile", "FieldValueInvalid")]):
        await referring(lookups).validate(creating(shoot_with(a_worker())))


async def test_a_shoot_outlives_its_profile(lookups: FakeLookups) -> None:
    lookups.profiles = {}
    await referring(lookups).validate(updating(shoot_with(a_worker()), shoot_with(a_worker())))


async def test_a_shoot_with_its_profile_in_place_passes(lookups: FakeLookups) -> None:
    await referring(lookups).validate(creating(shoot_with(a_worker())))
