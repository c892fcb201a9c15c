"""Clients must leave enough space in a stored object for the fields that the server writes."""

import pytest

from admission.attributes import Attributes
from admission.interface import ObjectWrite
from admission.quota.write_rules.change import check_size
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TooLarge
from tests.helpers.objects.admission_examples import creating, removing, shoot_with, updating

MAX = 1600
SHOOT = shoot_with()
TERMINATING = SHOOT | {"metadata": SHOOT["metadata"] | {"deletionTimestamp": "2019-04-02T12:00:00Z"}}


def fits(attributes: Attributes, size: int, before: int = 0) -> bool:
    stored = Record("key", 5, 0, b"x" * before) if before else None
    try:
        check_size(ObjectWrite(attributes, "key", stored), size, MAX)
    except TooLarge:
        return False
    return True


@pytest.mark.parametrize(("size", "allowed"), [(1500, True), (1501, False)])
def test_a_client_cannot_fill_an_object(size: int, allowed: bool) -> None:
    assert fits(creating(SHOOT), size) == allowed
    assert fits(updating(SHOOT, SHOOT), size, before=100) == allowed


def test_a_full_object_can_be_deleted_and_marked_for_deletion() -> None:
    assert fits(updating(TERMINATING, SHOOT), MAX, before=1550)
    assert fits(removing(SHOOT), MAX, before=MAX)
    assert not fits(updating(TERMINATING, SHOOT), MAX + 1, before=1550)


def test_an_object_that_is_too_large_already_may_keep_its_size() -> None:
    assert fits(updating(SHOOT, SHOOT), 1550, before=1550)
    assert not fits(updating(SHOOT, SHOOT), 1551, before=1550)
    assert not fits(updating(SHOOT, SHOOT), MAX + 1, before=MAX + 5)
