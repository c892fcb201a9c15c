"""The plugins on objects as the registry hands them over; the rules have tests of their own."""

from datetime import timedelta
from typing import Any
from unittest.mock import AsyncMock, patch

import pytest

from admission.attributes import Attributes
from admission.chain import Chain
from admission.cluster_lookups import NamespacePhase
from admission.plugins.created_by import CREATED_BY, CreatedBy
from admission.plugins.expiration_annotation import ExpirationAnnotation
from admission.plugins.limit_ranger import LimitRanger
from admission.plugins.namespace_lifecycle import NamespaceLifecycle
from admission.plugins.reference_manager import ReferenceManager
from apis.garden.v1beta1.secretbindings import ALLOW_MISSING
from apis.garden.v1beta1.shoot import EXPIRATION
from apis.meta.errors import StatusError, service_unavailable
from apis.meta.user import UserInfo
from apis.meta.values import Object
from tests.admission_examples import (
    NAMESPACE,
    NOW,
    FakeLookups,
    a_binding,
    a_profile,
    a_quota,
    a_range,
    a_worker,
    creating,
    removing,
    shoot_with,
    updating,
)
from tests.builders import a_claim
from tests.facts import mentions
from tests.status_errors import raises_status

LATEST = "2019-04-15T12:00:00Z"
INVALID_EXPIRATION = [(f"metadata.annotations[{EXPIRATION}]", "FieldValueInvalid")]
MISSING_SECRET = [("secretRef.name", "FieldValueNotFound")]


@pytest.fixture
def lookups() -> FakeLookups:
    return FakeLookups()


def annotations_of(attributes: Attributes) -> dict[str, str]:
    assert attributes.obj is not None
    found: dict[str, str] = attributes.obj["metadata"].get("annotations", {})
    return found


def deleting(obj: Object) -> Object:
    metadata = {**obj["metadata"], "deletionTimestamp": "2019-04-02T00:00:00Z"}
    return {**obj, "metadata": metadata}


# The chain


class Saying:
    def __init__(self, said: list[str], name: str, refusal: StatusError | None = None) -> None:
        self.said = said
        self.name = name
        self.refusal = refusal

    async def admit(self, attributes: Attributes) -> None:
        self.said.append(self.name)
        if self.refusal:
            raise self.refusal

    validate = admit


async def test_a_plugin_is_only_called_for_the_kinds_that_it_handles() -> None:
    class OfShoots(Saying):
        def handles(self, resource, operation) -> bool:
            return (resource.plural, operation) == ("shoots", "CREATE")

    said: list[str] = []
    chain = Chain(validating=[OfShoots(said, "shoots"), Saying(said, "all")])
    await chain.validate(creating(a_binding()))
    await chain.validate(creating(shoot_with()))
    assert said == ["all", "shoots", "all"]


async def test_plugins_run_in_their_order() -> None:
    said: list[str] = []
    chain = Chain([Saying(said, "a"), Saying(said, "b")], [Saying(said, "c")])
    await chain.mutate(creating(shoot_with()))
    await chain.validate(creating(shoot_with()))
    assert said == ["a", "b", "c"]


async def test_the_first_refusal_ends_the_chain() -> None:
    said: list[str] = []
    refusal = StatusError(403, "Forbidden", "no")
    chain = Chain(validating=[Saying(said, "a", refusal), Saying(said, "b")])
    with pytest.raises(StatusError) as caught:
        await chain.validate(creating(shoot_with()))
    assert caught.value is refusal
    assert said == ["a"]


async def test_the_duration_of_each_plugin_is_measured_by_operation_and_outcome(counted) -> None:
    refusal = StatusError(403, "Forbidden", "no")
    chain = Chain([Saying([], "a")], [Saying([], "b"), Saying([], "c", refusal)])
    await chain.mutate(creating(shoot_with()))
    for _ in range(2):
        with raises_status(403):
            await chain.validate(updating(shoot_with(), shoot_with()))

    assert counted.by_labels("apiserver_admission_step_admission_duration_seconds_count") == {
        ("admit", "CREATE", "false"): 1,
        ("validate", "UPDATE", "true"): 2,
    }
    assert counted.by_labels("apiserver_admission_controller_admission_duration_seconds_count") == {
        ("Saying", "admit", "CREATE", "false"): 1,
        ("Saying", "validate", "UPDATE", "false"): 2,
        ("Saying", "validate", "UPDATE", "true"): 2,
    }


# CreatedBy


async def test_a_new_shoot_names_its_author_whatever_it_says() -> None:
    attributes = creating(shoot_with(annotations={CREATED_BY: "somebody", "x": "y"}))
    await CreatedBy().admit(attributes)
    assert annotations_of(attributes) == {CREATED_BY: "mia", "x": "y"}


@pytest.mark.parametrize("given", [None, {CREATED_BY: "eve"}])
async def test_the_author_of_a_shoot_never_changes(given: dict[str, str] | None) -> None:
    old = shoot_with(annotations={CREATED_BY: "mia"})
    attributes = updating(shoot_with(annotations=given), old, user=UserInfo("eve"))
    await CreatedBy().admit(attributes)
    assert annotations_of(attributes) == {CREATED_BY: "mia"}


async def test_a_shoot_without_an_author_gets_none_later() -> None:
    attributes = updating(shoot_with(annotations={CREATED_BY: "eve", "x": "y"}), shoot_with())
    await CreatedBy().admit(attributes)
    assert annotations_of(attributes) == {"x": "y"}


async def test_no_empty_annotations_are_left_behind() -> None:
    attributes = updating(shoot_with(annotations={CREATED_BY: "eve"}), shoot_with())
    await CreatedBy().admit(attributes)
    assert attributes.obj == shoot_with()


async def test_a_claim_names_its_author_unless_it_is_of_a_cluster() -> None:
    plain = creating(a_claim())
    metered = creating(a_claim(objectRef={"cluster": "east"}))
    for attributes in (plain, metered):
        attributes.obj["metadata"]["annotations"] = {CREATED_BY: "eve"}
        await CreatedBy().admit(attributes)
    assert (annotations_of(plain), annotations_of(metered)) == ({CREATED_BY: "mia"}, {})


async def test_other_kinds_name_no_author() -> None:
    attributes = creating(a_binding())
    await CreatedBy().admit(attributes)
    assert annotations_of(attributes) == {}


# Expiration


def lending(lookups: FakeLookups) -> ExpirationAnnotation:
    return ExpirationAnnotation(lookups, lookups, lambda: NOW + timedelta(days=365))


async def test_a_new_shoot_gets_the_time_at_which_it_expires(lookups: FakeLookups) -> None:
    lookups.quotas = [a_quota("a", days=30), a_quota("b", days=14)]
    attributes = creating(shoot_with())
    await lending(lookups).admit(attributes)
    assert annotations_of(attributes) == {EXPIRATION: LATEST}


async def test_an_expiration_beyond_the_lifetime_is_a_422_at_the_annotation(
    lookups: FakeLookups,
) -> None:
    lookups.quotas = [a_quota("a", days=14)]
    attributes = creating(shoot_with(annotations={EXPIRATION: "2019-05-01T00:00:00Z"}))
    with raises_status(422, LATEST, 14, "garden-trial/a", causes=INVALID_EXPIRATION):
        await lending(lookups).admit(attributes)


async def test_an_update_without_the_expiration_keeps_it(lookups: FakeLookups) -> None:
    lookups.quotas = [a_quota("a", days=14)]
    attributes = updating(shoot_with(), shoot_with(annotations={EXPIRATION: LATEST}))
    await lending(lookups).admit(attributes)
    assert annotations_of(attributes) == {EXPIRATION: LATEST}


async def test_the_clock_extends_no_life(lookups: FakeLookups) -> None:
    """A year after the creation the latest expiration is what it was on the first day."""
    lookups.quotas = [a_quota("a", days=14)]
    old = shoot_with(annotations={EXPIRATION: "2019-04-02T00:00:00Z"})
    await lending(lookups).admit(updating(shoot_with(annotations={EXPIRATION: LATEST}), old))
    later = shoot_with(annotations={EXPIRATION: "2019-04-15T12:00:01Z"})
    with raises_status(422, LATEST, causes=INVALID_EXPIRATION):
        await lending(lookups).admit(updating(later, old))


@pytest.mark.parametrize("old", [None, shoot_with(annotations={EXPIRATION: LATEST})])
async def test_the_owner_of_every_quota_that_is_exceeded_may_extend(
    lookups: FakeLookups, old: Object | None
) -> None:
    lookups.quotas = [a_quota("a", days=14), a_quota("b", days=30), a_quota("c")]

    async def extend(until: str) -> None:
        shoot = shoot_with(annotations={EXPIRATION: until})
        await lending(lookups).admit(updating(shoot, old) if old else creating(shoot))

    lookups.quota_owners = {("mia", "garden-trial/a")}
    await extend("2019-05-01T12:00:00Z")
    assert lookups.asked == ["update quotas garden-trial/a"]
    with raises_status(422, "garden-trial/b", causes=INVALID_EXPIRATION):
        await extend("2019-05-01T12:00:01Z")
    lookups.quota_owners |= {("mia", "garden-trial/b")}
    await extend("2099-05-01T12:00:01Z")


async def test_rights_are_asked_for_only_beyond_the_lifetime(lookups: FakeLookups) -> None:
    lookups.quotas = [a_quota("a", days=14)]
    await lending(lookups).admit(creating(shoot_with(annotations={EXPIRATION: LATEST})))
    late = shoot_with(annotations={EXPIRATION: "2099-01-01T00:00:00Z"})
    await lending(lookups).admit(updating({**late, "spec": {}}, late))
    assert lookups.asked == []


async def test_where_rights_cannot_be_asked_for_nothing_is_extended(lookups: FakeLookups) -> None:
    class Nobody:
        async def may(self, *_question: object) -> bool:
            raise StatusError(503, "ServiceUnavailable", "cannot be asked")

    lookups.quotas = [a_quota("a", days=14)]
    late = shoot_with(annotations={EXPIRATION: "2099-01-01T00:00:00Z"})
    with pytest.raises(StatusError, match="cannot be asked"):
        await ExpirationAnnotation(lookups, Nobody(), lambda: NOW).admit(creating(late))


@pytest.mark.parametrize("wanted", ["2099-01-01T00:00:00Z", "never"])
async def test_a_terminating_shoot_gets_no_later_expiration(
    lookups: FakeLookups, wanted: str
) -> None:
    old = deleting(shoot_with(annotations={EXPIRATION: LATEST}))
    attributes = updating(deleting(shoot_with(annotations={EXPIRATION: wanted})), old)
    with raises_status(422, causes=INVALID_EXPIRATION):
        await lending(lookups).admit(attributes)


@pytest.mark.parametrize("wanted", [None, LATEST, "2001-01-01T00:00:00Z"])
async def test_a_terminating_shoot_keeps_its_expiration_or_gets_an_earlier_one(
    lookups: FakeLookups, wanted: str | None
) -> None:
    old = deleting(shoot_with(annotations={EXPIRATION: LATEST}))
    new = deleting(shoot_with(annotations={EXPIRATION: wanted} if wanted else None))
    await lending(lookups).admit(updating(new, old))
    assert new["metadata"]["annotations"] == {EXPIRATION: wanted or LATEST}


# ShootLimitRange

UNKNOWN_MACHINE_TYPE = [("spec.cloud.aws.workers[0].machineType", "FieldValueNotSupported")]


def limited(lookups: FakeLookups) -> LimitRanger:
    return LimitRanger(lookups, lookups, lookups)


async def test_a_shoot_beyond_the_ranges_is_forbidden_with_all_violations(
    lookups: FakeLookups,
) -> None:
    lookups.ranges = [
        a_range("a", {"type": "Worker", "max": {"cpu": "2"}}),
        a_range("b", {"type": "Shoot", "max": {"machines": "1"}}),
    ]
    with pytest.raises(StatusError) as caught:
        await limited(lookups).validate(creating(shoot_with(a_worker())))
    assert caught.value.code == 403
    assert caught.value.message == (
        'shoots.garden.sapcloud.io "demo" is forbidden: '
        "[maximum cpu usage per Worker is 2, but limit is 4 (ShootLimitRange garden-dev/a), "
        "maximum machines usage per Shoot is 1, but limit is 2 (ShootLimitRange garden-dev/b)]"
    )


async def test_a_single_violation_stands_without_brackets(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "2"}})]
    with pytest.raises(StatusError, match="is forbidden: maximum cpu usage per Worker is 2, but"):
        await limited(lookups).validate(creating(shoot_with(a_worker())))


async def test_a_shoot_within_the_ranges_passes(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "4"}})]
    await limited(lookups).validate(creating(shoot_with(a_worker())))


async def test_an_update_that_keeps_the_demand_is_not_judged(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    old = shoot_with(a_worker())
    await limited(lookups).validate(updating(shoot_with(a_worker(labels={"a": "b"})), old))


async def test_an_update_that_raises_the_demand_is_judged(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    attributes = updating(shoot_with(a_worker(autoScalerMax=3)), shoot_with(a_worker()))
    with raises_status(403, "cpu", "Worker", 1, 6, "garden-dev/a"):
        await limited(lookups).validate(attributes)


async def test_an_update_of_other_parts_passes_beside_a_worker_above_a_new_maximum(
    lookups: FakeLookups,
) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"machines": "1"}})]
    large = a_worker(autoScalerMax=5)
    small = a_worker("second", autoScalerMax=1)
    old = shoot_with(large)
    for new in (
        shoot_with(large, nginx=True),
        shoot_with(small, large),
        shoot_with({**large, "name": "renamed"}, small),
        shoot_with(a_worker(autoScalerMax=4), small),
        shoot_with(a_worker(autoScalerMax=5, autoScalerMin=2)),
    ):
        await limited(lookups).validate(updating(new, old))
    for new in (shoot_with(large, a_worker("second", autoScalerMax=2)), shoot_with(a_worker("x"))):
        with raises_status(403, "machines", "Worker", 1, 2, "garden-dev/a"):
            await limited(lookups).validate(updating(new, old))


async def test_both_sides_of_an_update_are_at_the_same_prices(lookups: FakeLookups) -> None:
    """A rise in the price of a machine type since admission is not new usage by the shoot."""
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    lookups.prices = {"machines": {"m4.large": {"cpu": "1", "gpu": "0", "memory": "1Gi"}}}
    new = shoot_with(a_worker(autoScalerMax=1), nginx=True)
    await limited(lookups).validate(updating(new, shoot_with(a_worker(autoScalerMax=1))))


async def test_an_update_from_a_type_that_has_no_price_is_judged_as_a_whole(
    lookups: FakeLookups,
) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    attributes = updating(shoot_with(a_worker()), shoot_with(a_worker(machineType="gone")))
    with raises_status(403, "cpu", "Worker", 1, 4, "garden-dev/a"):
        await limited(lookups).validate(attributes)


async def test_a_refusal_names_every_range_and_what_the_client_did_not_write(
    lookups: FakeLookups,
) -> None:
    maximum = {"type": "Worker", "max": {"machines": "2"}}
    default = {"type": "Worker", "default": {"machines": "5"}}
    lookups.ranges = [a_range("a", maximum), a_range("b", maximum), a_range("c", default)]
    bare = a_worker("bare", autoScalerMin=None, autoScalerMax=None)
    attributes = creating(shoot_with(a_worker(autoScalerMax=2), bare))
    await limited(lookups).admit(attributes)
    with pytest.raises(StatusError) as caught:
        await limited(lookups).validate(attributes)
    assert caught.value.message == (
        'shoots.garden.sapcloud.io "demo" is forbidden: maximum machines usage per Worker is 2, '
        "but limit is 5 (ShootLimitRanges garden-dev/a, garden-dev/b); "
        "spec.cloud.aws.workers[1].autoScalerMax is the default of ShootLimitRange garden-dev/c; "
        "spec.cloud.aws.workers[1].autoScalerMin is the default of ShootLimitRange garden-dev/c"
    )


async def test_a_default_that_has_no_price_is_told_as_a_default(lookups: FakeLookups) -> None:
    lookups.ranges = [
        a_range("a", {"type": "Worker", "max": {"cpu": "9"}}, defaultMachineType="unheard")
    ]
    attributes = creating(shoot_with(a_worker(machineType=None)))
    await limited(lookups).admit(attributes)
    with raises_status(422, "unheard", "default", "garden-dev/a", causes=UNKNOWN_MACHINE_TYPE):
        await limited(lookups).validate(attributes)


async def test_the_author_of_a_range_is_warned_of_contradictions(lookups: FakeLookups) -> None:
    old = a_range("a", {"type": "Worker", "max": {"cpu": "9"}})
    new = a_range("a", {"type": "Worker", "max": {"cpu": "1"}})
    lookups.ranges = [a_range("b", {"type": "Worker", "min": {"cpu": "2"}}), old]
    for attributes, count in (
        (creating(new), 1),
        (updating(new, old), 1),
        (updating(new, new), 0),
        (creating(old), 0),
    ):
        await limited(lookups).validate(attributes)
        assert len(attributes.warnings) == count
        assert all(mentions(text, "garden-dev/b", "cpu", 2, 1) for text in attributes.warnings)


async def test_status_and_deletes_are_not_judged(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    old = shoot_with(a_worker())
    new = shoot_with(a_worker(autoScalerMax=9))
    plugin = limited(lookups)
    await plugin.validate(updating(new, old, subresource="status"))
    await plugin.validate(removing(old))


async def test_an_increase_of_a_terminating_shoot_is_judged_and_nothing_else_of_it(
    lookups: FakeLookups,
) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    old = deleting(shoot_with(a_worker()))
    for fields in ({"autoScalerMax": 1}, {"autoScalerMin": 0}, {"labels": {"a": "b"}}):
        await limited(lookups).validate(updating(deleting(shoot_with(a_worker(**fields))), old))
    with raises_status(403, "cpu", "Worker", 1, 6, "garden-dev/a"):
        await limited(lookups).validate(
            updating(deleting(shoot_with(a_worker(autoScalerMax=3))), old)
        )


async def test_a_refusal_tells_two_hundred_faults_at_most(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"machines": "1"}})]
    workers = [a_worker(f"w{i}", autoScalerMax=i + 2) for i in range(250)]
    with pytest.raises(StatusError) as caught:
        await limited(lookups).validate(creating(shoot_with(*workers)))
    assert caught.value.message.count("(ShootLimitRange garden-dev/a)") == 200
    assert caught.value.message.endswith(", and 50 more]")


async def test_an_unknown_type_is_a_422_where_ranges_need_its_price(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    with raises_status(422, causes=UNKNOWN_MACHINE_TYPE):
        await limited(lookups).validate(creating(shoot_with(a_worker(machineType="x"))))


async def test_a_type_off_the_profile_is_judged_by_the_price_it_was_admitted_under(
    lookups: FakeLookups,
) -> None:
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "5"}})]
    lookups.prices = {"machines": {"gone": {"cpu": "3", "gpu": "0", "memory": "1Gi"}}}
    old = shoot_with(a_worker(machineType="gone", autoScalerMax=1))
    attributes = updating(shoot_with(a_worker(machineType="gone")), old)
    with raises_status(403, "cpu", "Worker", 5, 6, "garden-dev/a"):
        await limited(lookups).validate(attributes)


async def test_defaults_come_from_ranges_and_classes_from_the_profile(lookups: FakeLookups) -> None:
    limit = {"type": "Machine", "default": {"storage.standard": "30Gi"}}
    lookups.ranges = [a_range("a", limit, defaultMachineType="m4.large", defaultVolumeType="gp2")]
    attributes = creating(shoot_with(a_worker(machineType=None, volumeType=None, volumeSize=None)))
    await limited(lookups).admit(attributes)
    assert attributes.obj == shoot_with(a_worker(volumeSize="30Gi"))


async def test_a_terminating_shoot_gets_no_defaults(lookups: FakeLookups) -> None:
    lookups.ranges = [a_range("a", defaultMachineType="m4.large")]
    shoot = deleting(shoot_with(a_worker(machineType=None)))
    attributes = updating(shoot, deleting(shoot_with(a_worker())))
    await limited(lookups).admit(attributes)
    assert attributes.obj == deleting(shoot_with(a_worker(machineType=None)))


async def test_a_changed_range_counts_at_once(lookups: FakeLookups) -> None:
    plugin = limited(lookups)
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "100"}})]
    await plugin.validate(creating(shoot_with(a_worker())))
    lookups.ranges = [a_range("a", {"type": "Worker", "max": {"cpu": "1"}})]
    with raises_status(403, "cpu", 1, 4, "garden-dev/a"):
        await plugin.validate(creating(shoot_with(a_worker())))


# NamespaceLifecycle


async def test_a_missing_namespace_is_not_found(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = None
    with pytest.raises(StatusError) as caught:
        await NamespaceLifecycle(lookups).validate(creating(shoot_with()))
    assert caught.value.status() == {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": 'namespaces "garden-dev" not found',
        "reason": "NotFound",
        "details": {"name": "garden-dev", "kind": "namespaces"},
        "code": 404,
    }


async def test_nothing_is_created_in_a_terminating_namespace(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.TERMINATING
    with pytest.raises(StatusError) as caught:
        await NamespaceLifecycle(lookups).validate(creating(shoot_with()))
    assert caught.value.code == 403
    assert caught.value.message == (
        'shoots.garden.sapcloud.io "demo" is forbidden: unable to create new content in '
        "namespace garden-dev because it is being terminated"
    )
    assert caught.value.details == {
        "name": "demo",
        "group": "garden.sapcloud.io",
        "kind": "shoots",
        "causes": [
            {
                "reason": "NamespaceTerminating",
                "message": "namespace garden-dev is being terminated",
                "field": "metadata.namespace",
            }
        ],
    }


async def test_objects_of_a_terminating_namespace_can_be_updated(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.TERMINATING
    await NamespaceLifecycle(lookups).validate(updating(shoot_with(), shoot_with()))


async def test_objects_of_a_missing_namespace_can_be_deleted(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = None
    await NamespaceLifecycle(lookups).validate(removing(shoot_with()))


async def test_where_namespaces_are_unknown_they_are_not_checked(lookups: FakeLookups) -> None:
    lookups.phases[NAMESPACE] = NamespacePhase.UNKNOWN
    await NamespaceLifecycle(lookups).validate(creating(shoot_with()))


async def test_cluster_scoped_objects_have_no_namespace_to_check(lookups: FakeLookups) -> None:
    lookups.phases[""] = None
    await NamespaceLifecycle(lookups).validate(creating(a_profile()))


# ReferenceManager


def referring(lookups: FakeLookups) -> ReferenceManager:
    return ReferenceManager(lookups, lookups, lookups)


@pytest.mark.parametrize("kind", ["SecretBinding", "CrossSecretBinding", "PrivateSecretBinding"])
async def test_a_secret_that_its_author_may_not_read_is_not_bound(
    lookups: FakeLookups, kind: str
) -> None:
    lookups.unreadable = {("secrets", NAMESPACE, "core")}
    with raises_status(403, "secret", "read"):
        await referring(lookups).validate(creating(a_binding(kind)))
    assert not any(question.startswith("exists") for question in lookups.asked)


async def test_a_quota_that_its_author_may_not_read_is_not_bound(lookups: FakeLookups) -> None:
    lookups.unreadable = {("quotas", "garden-trial", "b")}
    binding = a_binding(quotas=["garden-trial/a", "garden-trial/b"])
    with raises_status(403, "quota", "read"):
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
    with raises_status(422, causes=MISSING_SECRET):
        await referring(lookups).validate(updating(a_binding(), a_waiting_binding()))


@pytest.mark.parametrize("what", [("secrets", NAMESPACE, "core"), ("quotas", NAMESPACE, "b")])
async def test_an_annotated_binding_needs_the_same_rights(
    lookups: FakeLookups, what: tuple[str, str, str]
) -> None:
    lookups.missing_secrets = {(NAMESPACE, "core")}
    lookups.unreadable = {what}
    with raises_status(403, what[0].removesuffix("s"), "read"):
        await referring(lookups).validate(creating(a_waiting_binding(quotas=["b"])))


async def test_an_annotated_binding_admits_no_shoot_until_its_secret_exists(
    lookups: FakeLookups,
) -> None:
    lookups.bound = a_waiting_binding()
    lookups.missing_secrets = {(NAMESPACE, "core")}
    shoot = shoot_with(a_worker())
    with raises_status(403, "secret", f"{NAMESPACE}/core"):
        await referring(lookups).validate(creating(shoot))
    await referring(lookups).validate(updating(shoot, shoot))

    lookups.missing_secrets = set()
    await referring(lookups).validate(creating(shoot))


async def test_a_secret_that_cannot_be_checked_closes_only_an_annotated_binding(
    lookups: FakeLookups,
) -> None:
    with patch.object(
        lookups, "secret_exists", AsyncMock(side_effect=service_unavailable("away", 1))
    ):
        lookups.bound = a_binding()
        await referring(lookups).validate(creating(shoot_with(a_worker())))

        lookups.bound = a_waiting_binding()
        with pytest.raises(StatusError, match="away"):
            await referring(lookups).validate(creating(shoot_with(a_worker())))


async def test_a_shoot_on_a_binding_whose_secret_is_gone_gets_a_warning(
    lookups: FakeLookups,
) -> None:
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
