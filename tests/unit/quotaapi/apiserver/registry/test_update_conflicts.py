"""Updates with an outdated resourceVersion, an outdated cache or a concurrent writer."""

import pytest

from admission.attributes import Attributes
from apis.meta.errors import StatusError
from tests.helpers.in_process.registry_rig import Rig, merging
from tests.helpers.in_process.updating import a_rig, quota, shown

MODIFIED = (
    'Operation cannot be fulfilled on quotas.garden.sapcloud.io "a": the object has been modified; '
    "please apply your changes to the latest version and try again"
)


async def test_an_outdated_version_conflicts() -> None:
    rig, obj = await a_rig()
    await rig.patch("a", merging({"spec": {"metrics": {"cpu": "11"}}}))

    with pytest.raises(StatusError) as caught:
        await rig.update(obj)

    assert (caught.value.code, caught.value.reason) == (409, "Conflict")
    assert caught.value.message == MODIFIED


async def test_an_update_with_a_version_newer_than_the_cache_reads_etcd() -> None:
    rig, _ = await a_rig()
    fresh = rig.change_on_other_replica("a", lambda obj: obj["metadata"].update(labels={"x": "1"})).object()
    fresh["spec"]["metrics"]["cpu"] = "11"

    new = shown(await rig.update(fresh))

    assert (new["spec"]["metrics"]["cpu"], new["metadata"]["labels"]) == ("11", {"x": "1"})


@pytest.mark.parametrize("version", [None, ""])
async def test_a_patch_that_removes_the_version_applies_to_the_newest_object(version: str | None) -> None:
    rig, _ = await a_rig()
    rig.change_on_other_replica("a", lambda obj: obj["metadata"].update(labels={"x": "1"}))

    new = shown(await rig.patch("a", merging({"metadata": {"resourceVersion": version, "labels": {"y": "2"}}})))

    assert new["metadata"]["labels"] == {"x": "1", "y": "2"}


async def test_a_version_from_the_future_conflicts() -> None:
    rig, obj = await a_rig()
    obj["metadata"]["resourceVersion"] = "999999999"

    with pytest.raises(StatusError, match="has been modified"):
        await rig.update(obj)


async def test_an_object_that_the_cache_does_not_know_yet_is_found() -> None:
    rig = Rig()
    obj = shown(await (await rig.other_replica()).create(quota()))

    new = shown(await rig.patch("a", merging({"metadata": {"labels": {"x": "y"}}})))

    assert new["metadata"]["uid"] == obj["metadata"]["uid"]


async def test_a_put_of_another_uid_conflicts() -> None:
    rig, obj = await a_rig()
    obj["metadata"]["uid"] = "other"

    with pytest.raises(StatusError) as caught:
        await rig.update(obj)

    assert caught.value.reason == "Conflict"
    assert "UID in precondition: other, UID in object meta: uid-1" in caught.value.message


async def test_a_patch_is_not_a_no_op_only_because_the_cache_lags() -> None:
    """The label is what the cache still shows; another replica has changed it meanwhile."""
    rig, _ = await a_rig(labels={"x": "1"})
    rig.change_on_other_replica("a", lambda obj: obj["metadata"].update(labels={"x": "2"}))

    new = shown(await rig.patch("a", merging({"metadata": {"labels": {"x": "1"}}})))

    assert new["metadata"]["labels"] == {"x": "1"}
    assert (rig.stored("a") or {})["metadata"]["labels"] == {"x": "1"}


async def test_a_refusal_does_not_rest_on_an_outdated_object() -> None:
    rig, _ = await a_rig(labels={"locked": "yes"})
    rig.change_on_other_replica("a", lambda obj: obj["metadata"].pop("labels"))

    def locked(attributes: Attributes) -> None:
        if attributes.old and "labels" in attributes.old["metadata"]:
            raise StatusError(403, "Forbidden", "locked")

    rig.validating.append(locked)

    new = shown(await rig.patch("a", merging({"spec": {"metrics": {"cpu": "11"}}})))

    assert new["spec"]["metrics"]["cpu"] == "11"


async def test_a_patch_runs_again_on_an_object_that_has_changed() -> None:
    rig, _ = await a_rig()
    rig.final_admission.before_commit.append(
        lambda: rig.change_on_other_replica("a", lambda obj: obj["metadata"].update(labels={"x": "1"}))
    )

    new = shown(await rig.patch("a", merging({"spec": {"metrics": {"cpu": "11"}}})))

    assert (new["spec"]["metrics"]["cpu"], new["metadata"]["labels"]) == ("11", {"x": "1"})


async def test_a_patch_gives_up_when_its_object_changes_all_the_time() -> None:
    rig, _ = await a_rig()
    values = iter("12345")
    rig.final_admission.before_commit += [
        lambda: rig.change_on_other_replica("a", lambda obj: obj["metadata"].update(labels={"x": next(values)}))
    ] * 5

    with pytest.raises(StatusError, match="has been modified"):
        await rig.patch("a", merging({"spec": {"metrics": {"cpu": "11"}}}))


async def test_a_patch_of_a_quota_outlasts_another_replica_that_keeps_charging_it() -> None:
    rig, _ = await a_rig()
    amounts = iter(range(20))
    rig.final_admission.before_commit += [
        lambda: rig.change_on_other_replica(
            "a", lambda obj: obj.setdefault("status", {}).update(used={"cpu": str(next(amounts))})
        )
    ] * 20

    new = shown(await rig.patch("a", merging({"spec": {"metrics": {"cpu": "11"}}})))

    assert new["spec"]["metrics"]["cpu"] == "11"


async def test_a_put_conflicts_when_its_object_changes() -> None:
    rig, obj = await a_rig()
    obj["spec"]["metrics"]["cpu"] = "11"
    rig.final_admission.before_commit.append(
        lambda: rig.change_on_other_replica("a", lambda obj: obj["metadata"].update(labels={"x": "1"}))
    )

    with pytest.raises(StatusError) as caught:
        await rig.update(obj)

    assert caught.value.message == MODIFIED
