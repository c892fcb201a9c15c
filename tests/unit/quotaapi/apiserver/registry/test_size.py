"""How large a Shoot may be, and what becomes of one that is larger already."""

from typing import Any

import pytest

from apis.garden.v1beta1.gardener.shoot import MAX_CONTENT_BYTES
from apis.garden.v1beta1.register import SHOOT
from apis.meta.errors import StatusError
from apis.meta.storage.record import encode_body
from apis.meta.storage.transaction import Put
from apis.meta.values import Object
from tests.helpers.facts import numbers_in
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig
from tests.helpers.objects.builders import a_shoot

PADDED = MAX_CONTENT_BYTES + 1_000


def padded(size: int, **more: Any) -> Object:
    shoot = a_shoot(name="large", namespace=NAMESPACE)
    shoot["spec"] |= {"padding": "x" * size, **more}
    return shoot


async def with_a_large_one() -> Rig:
    """Stored when there was no bound."""
    rig = Rig(SHOOT)
    await rig.create(padded(10))
    seen = rig.backend.records[rig.key("large")]
    larger = _with_padding(seen.object(), PADDED)
    rig.storage.write_unseen(Put(seen.key, encode_body(larger), seen.header))
    return rig


async def test_a_shoot_of_more_than_its_bound_is_refused_with_both_numbers() -> None:
    with pytest.raises(StatusError) as refused:
        await Rig(SHOOT).create(padded(PADDED))

    assert refused.value.code == 422
    [cause] = refused.value.status()["details"]["causes"]
    assert (cause["field"], cause["reason"]) == ("spec", "FieldValueTooLong")
    maximum, size = sorted(map(int, numbers_in(cause["message"])))
    assert maximum == MAX_CONTENT_BYTES < size


async def test_annotations_do_not_count_towards_the_size_limit() -> None:
    shoot = padded(MAX_CONTENT_BYTES - 5_000)
    shoot["metadata"]["annotations"] = {"note": "y" * 200_000}

    await Rig(SHOOT).create(shoot)


@pytest.mark.parametrize("size", [PADDED, PADDED - 1, 10])
async def test_an_oversized_shoot_may_keep_its_size_or_shrink(size: int) -> None:
    rig = await with_a_large_one()

    await rig.patch("large", lambda obj: _with_padding(obj, size))

    stored = rig.stored("large")
    assert stored is not None
    assert len(stored["spec"]["padding"]) == size


async def test_an_oversized_shoot_may_not_grow() -> None:
    rig = await with_a_large_one()

    with pytest.raises(StatusError) as refused:
        await rig.patch("large", lambda obj: _with_padding(obj, PADDED + 1))

    assert refused.value.code == 422


async def test_an_oversized_shoot_can_be_labelled_and_deleted() -> None:
    rig = await with_a_large_one()

    await rig.patch("large", _labelled)
    await rig.delete("large")

    assert rig.stored("large") is None


def _with_padding(obj: Object, size: int) -> Object:
    obj["spec"]["padding"] = "x" * size
    return obj


def _labelled(obj: Object) -> Object:
    obj["metadata"]["labels"] = {"a": "b"}
    return obj
