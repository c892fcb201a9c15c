"""Which deletions of Shoots are to be confirmed, and by what."""

import pytest

from admission.plugins.gardener.deletion_confirmation import CONFIRMS_DELETION, EXEMPT, DeletionConfirmation
from apis.garden.v1beta1.gardener.shoot import CONFIRMATION
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from tests.helpers.objects.admission_examples import (
    NAMESPACE,
    USER,
    FakeLookups,
    a_binding,
    removing,
    shoot_with,
    updating,
)


async def refused(old: Object, *, required: bool = True, asked: str | None = None, user: UserInfo = USER) -> bool:
    lookups = FakeLookups()
    if asked is not None:
        lookups.namespace_annotations[NAMESPACE, CONFIRMS_DELETION] = asked
    try:
        await DeletionConfirmation(lookups, required=required).validate(removing(old, user=user))
    except StatusError:
        return True
    return False


async def test_a_refusal_is_in_the_predecessor_s_words() -> None:
    with pytest.raises(StatusError) as caught:
        await DeletionConfirmation(FakeLookups(), required=True).validate(removing(shoot_with()))
    assert caught.value.code == 403
    assert caught.value.message == (
        'shoots.garden.sapcloud.io "demo" is forbidden: '
        'must have a "confirmation.garden.sapcloud.io/deletion" annotation to delete (value "true")'
    )


@pytest.mark.parametrize(
    ("required", "asked", "is_refused"),
    [
        (False, None, False),
        (True, None, True),
        (False, "true", True),
        (False, "1", True),
        (False, "yes!", True),
        (True, "false", False),
        (True, "F", False),
    ],
)
async def test_a_namespace_s_word_counts_before_the_server_s(
    required: bool, asked: str | None, is_refused: bool
) -> None:
    assert await refused(shoot_with(), required=required, asked=asked) == is_refused


@pytest.mark.parametrize(
    ("value", "is_refused"), [("true", False), ("1", False), ("T", False), ("false", True), ("", True), ("yes", True)]
)
async def test_the_annotation_is_read_as_the_predecessor_reads_it(value: str, is_refused: bool) -> None:
    assert await refused(shoot_with(annotations={CONFIRMATION: value})) == is_refused


@pytest.mark.parametrize("name", sorted(EXEMPT))
async def test_who_deletes_because_something_else_was_deleted_is_exempt(name: str) -> None:
    assert not await refused(shoot_with(), user=UserInfo(name))


async def test_what_is_being_deleted_was_judged_before() -> None:
    shoot = shoot_with()
    shoot["metadata"]["deletionTimestamp"] = "2019-04-02T00:00:00Z"
    assert not await refused(shoot)


async def test_bindings_and_updates_need_no_confirmation() -> None:
    assert not await refused(a_binding())
    plugin = DeletionConfirmation(FakeLookups(), required=True)
    await plugin.validate(updating(shoot_with(), shoot_with()))
