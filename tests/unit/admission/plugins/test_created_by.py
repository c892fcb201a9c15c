"""The CreatedBy plugin records who created an object."""

import pytest

from admission.plugins.created_by import CREATED_BY, CreatedBy
from apis.meta.user import UserInfo
from tests.helpers.in_process.plugins import annotations_of
from tests.helpers.objects.admission_examples import a_binding, creating, shoot_with, updating
from tests.helpers.objects.builders import a_claim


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
