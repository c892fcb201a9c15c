"""Updates of objects that have a status subresource."""

import pytest

from apis.meta.errors import StatusError
from tests.helpers.in_process.registry_rig import merging
from tests.helpers.in_process.updating import a_rig, causes, shown

READY = {
    "conditions": [
        {"type": "Ready", "status": "True", "reason": "R", "message": "m", "lastTransitionTime": "2020-01-01T00:00:00Z"}
    ]
}


async def test_an_update_of_the_object_keeps_its_status() -> None:
    rig, _ = await a_rig()
    await rig.patch("a", merging({"status": READY}), subresource="status")

    new = shown(await rig.patch("a", merging({"status": {"conditions": []}, "spec": {"metrics": {"cpu": "11"}}})))

    assert new["status"] == READY


async def test_a_status_write_changes_nothing_but_the_status() -> None:
    rig, obj = await a_rig()
    change = {"metadata": {"labels": {"x": "y"}}, "spec": {"metrics": {"cpu": "99"}}, "status": READY}

    new = shown(await rig.patch("a", merging(change), subresource="status"))

    for key in ("resourceVersion", "managedFields"):
        assert new["metadata"].pop(key) != obj["metadata"].pop(key)
    assert new == {**obj, "status": READY}


async def test_the_servers_own_status_survives_every_write_of_it() -> None:
    rig, _ = await a_rig()
    rig.change_on_other_replica("a", lambda obj: obj.update(status={"used": {"cpu": "3"}, **READY}))
    change = {"status": {"used": {"cpu": "0"}, "hard": {"cpu": "1"}, "conditions": None}}

    new = shown(await rig.patch("a", merging(change), subresource="status"))

    assert new["status"] == {"used": {"cpu": "3"}}


async def test_a_status_that_is_removed_leaves_the_servers_part() -> None:
    rig, _ = await a_rig()
    rig.change_on_other_replica("a", lambda obj: obj.update(status={"used": {"cpu": "3"}, **READY}))

    new = shown(await rig.patch("a", merging({"status": None}), subresource="status"))

    assert new["status"] == {"used": {"cpu": "3"}}


async def test_a_status_of_a_wrong_type_is_invalid() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"status": "fine"}), subresource="status")

    assert causes(caught.value)[0][0] == "status"
