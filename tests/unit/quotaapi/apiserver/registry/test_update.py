"""How PUT and PATCH change an object and its metadata, and when they store nothing."""

import pytest

from admission.attributes import Attributes, UpdateAttributes
from apis.garden.v1beta1.register import CLOUD_PROFILE
from apis.meta.errors import StatusError
from tests.helpers.in_process.registry_rig import Rig, merging
from tests.helpers.in_process.updating import a_rig, quota, shown
from tests.helpers.objects.builders import a_profile


async def test_an_update_replaces_the_object_and_raises_its_generation() -> None:
    rig, obj = await a_rig(labels={"x": "y"})
    obj["spec"]["metrics"]["cpu"] = "11"
    del obj["metadata"]["labels"]

    new = shown(await rig.update(obj))

    assert new["spec"]["metrics"] == {"cpu": "11"}
    assert "labels" not in new["metadata"]
    assert new["metadata"]["generation"] == 2
    assert int(new["metadata"]["resourceVersion"]) > int(obj["metadata"]["resourceVersion"])


async def test_a_label_leaves_the_generation_alone() -> None:
    rig, _ = await a_rig()

    new = shown(await rig.patch("a", merging({"metadata": {"labels": {"x": "y"}}})))

    assert (new["metadata"]["labels"], new["metadata"]["generation"]) == ({"x": "y"}, 1)


async def test_a_client_cannot_set_the_generation() -> None:
    rig, obj = await a_rig()
    obj["metadata"] |= {"generation": 9, "labels": {"x": "y"}}

    assert shown(await rig.update(obj))["metadata"]["generation"] == 1


async def test_what_a_put_leaves_out_of_system_metadata_stays() -> None:
    rig, obj = await a_rig()
    version = obj["metadata"]["resourceVersion"]

    new = shown(await rig.update(quota(cpu="11", resourceVersion=version)))

    assert new["metadata"]["uid"] == obj["metadata"]["uid"]
    assert new["metadata"]["creationTimestamp"] == obj["metadata"]["creationTimestamp"]


async def test_a_creation_time_that_a_client_changes_stays() -> None:
    rig, obj = await a_rig()
    obj["metadata"] |= {"creationTimestamp": "2001-01-01T00:00:00Z", "labels": {"x": "y"}}

    new = shown(await rig.update(obj))

    assert new["metadata"]["creationTimestamp"] != "2001-01-01T00:00:00Z"


async def test_a_put_does_not_create() -> None:
    with pytest.raises(StatusError) as caught:
        await Rig().update(quota("missing", resourceVersion="1"))

    assert (caught.value.code, caught.value.reason) == (404, "NotFound")


async def test_an_update_that_changes_nothing_writes_nothing() -> None:
    rig, obj = await a_rig()

    written = await rig.update(obj)

    assert shown(written) == obj
    assert rig.backend.commits == 1


async def test_an_update_of_the_order_of_fields_alone_writes_nothing() -> None:
    rig, obj = await a_rig()
    reordered = {key: obj[key] for key in reversed(obj)}
    reordered["metadata"] = {key: obj["metadata"][key] for key in reversed(obj["metadata"])}

    await rig.update(reordered)

    assert rig.backend.commits == 1


async def test_a_dry_run_shows_the_change_with_the_version_that_is_stored() -> None:
    rig, obj = await a_rig()

    new = shown(await rig.patch("a", merging({"spec": {"metrics": {"cpu": "1"}}}), dry_run=True))

    assert new["metadata"]["generation"] == 2
    assert new["metadata"]["resourceVersion"] == obj["metadata"]["resourceVersion"]
    assert rig.stored("a") == obj


async def test_the_chain_sees_both_objects() -> None:
    rig, obj = await a_rig()
    seen: list[Attributes] = []
    rig.validating.append(seen.append)

    await rig.patch("a", merging({"spec": {"metrics": {"cpu": "11"}}}))

    (attributes,) = seen
    assert isinstance(attributes, UpdateAttributes)
    assert attributes.old == obj
    assert attributes.obj["spec"]["metrics"] == {"cpu": "11"}


async def test_a_kind_without_status_is_updated_whole() -> None:
    rig = Rig(CLOUD_PROFILE)
    written = await rig.create(a_profile(name="aws"))
    machines = [{"name": "small", "cpu": "4", "gpu": "0", "memory": "8Gi"}]

    new = await rig.patch("aws", merging({"spec": {"aws": {"constraints": {"machineTypes": machines}}}}))

    assert new.resource_version > written.resource_version
