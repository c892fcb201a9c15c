"""The ExpirationAnnotation plugin sets and limits a Shoot's expiration time."""

from datetime import timedelta

import pytest

from admission.plugins.gardener.expiration_annotation import ExpirationAnnotation
from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION
from apis.meta.errors import StatusError
from apis.meta.values import Object
from tests.helpers.in_process.plugins import annotations_of, deleting
from tests.helpers.objects.admission_examples import NOW, FakeLookups, a_quota, creating, shoot_with, updating
from tests.helpers.objects.builders import a_claim
from tests.helpers.status_errors import raises_status

LATEST = "2019-04-15T12:00:00Z"
INVALID_EXPIRATION = [(f"metadata.annotations[{EXPIRATION}]", "FieldValueInvalid")]


def lending(lookups: FakeLookups) -> ExpirationAnnotation:
    return ExpirationAnnotation(lookups, lookups, lambda: NOW + timedelta(days=365))


async def test_a_new_shoot_gets_the_time_at_which_it_expires(lookups: FakeLookups) -> None:
    lookups.quotas = [a_quota("a", days=30), a_quota("b", days=14)]
    attributes = creating(shoot_with())
    await lending(lookups).admit(attributes)
    assert annotations_of(attributes) == {EXPIRATION: LATEST}


async def test_the_annotation_is_not_checked_on_other_kinds(lookups: FakeLookups) -> None:
    claim = a_claim()
    claim["metadata"]["annotations"] = {EXPIRATION: "never"}
    attributes = creating(claim)
    await lending(lookups).admit(attributes)
    assert annotations_of(attributes) == {EXPIRATION: "never"}


async def test_an_expiration_beyond_the_lifetime_is_a_422_at_the_annotation(lookups: FakeLookups) -> None:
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


async def test_moving_the_creation_time_along_with_the_expiration_extends_nothing(lookups: FakeLookups) -> None:
    lookups.quotas = [a_quota("a", days=14)]
    moved = shoot_with(annotations={CREATION_TIME: "2019-05-01T12:00:00Z", EXPIRATION: "2019-05-15T12:00:00Z"})
    with raises_status(422, LATEST, causes=INVALID_EXPIRATION):
        await lending(lookups).admit(updating(moved, shoot_with(annotations={EXPIRATION: LATEST})))


@pytest.mark.parametrize("old", [None, shoot_with(annotations={EXPIRATION: LATEST})])
async def test_the_owner_of_every_quota_that_is_exceeded_may_extend(lookups: FakeLookups, old: Object | None) -> None:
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
async def test_a_terminating_shoot_gets_no_later_expiration(lookups: FakeLookups, wanted: str) -> None:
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
