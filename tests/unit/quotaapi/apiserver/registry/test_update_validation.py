"""How PUT and PATCH refuse invalid objects, and warn about unknown fields."""

import pytest

from apis.garden.v1beta1.register import QUOTA_USAGE
from apis.meta.errors import StatusError
from tests.helpers.in_process.registry_rig import Rig, merging
from tests.helpers.in_process.updating import a_rig, causes, quota, shown


@pytest.mark.parametrize("version", [None, "", "0"])
async def test_a_put_without_a_version_is_invalid(version: str | None) -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.update(quota() if version is None else quota(resourceVersion=version))

    assert (caught.value.code, caught.value.message) == (
        422,
        'quotas.garden.sapcloud.io "a" is invalid: metadata.resourceVersion: '
        "Invalid value: 0: must be specified for an update",
    )


@pytest.mark.parametrize("version", ["abc", "-1", "1.5", "²", "18446744073709551616", "9" * 5000])
async def test_a_resource_version_that_is_not_a_number_is_invalid(version: str) -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.update(quota(resourceVersion=version))

    assert (caught.value.code, caught.value.reason) == (422, "Invalid")
    (cause,) = (caught.value.details or {})["causes"]
    assert cause["field"] == "metadata.resourceVersion"
    assert "strconv.ParseUint" in cause["message"]


async def test_another_name_than_the_paths_is_a_bad_request() -> None:
    rig, obj = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.update({**obj, "metadata": {**obj["metadata"], "name": "b"}}, name="a")

    assert (caught.value.code, caught.value.message) == (
        400,
        "the name of the object (b) does not match the name on the URL (a)",
    )


async def test_a_patch_cannot_rename() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError, match=r"\(other\) does not match the name on the URL \(a\)"):
        await rig.patch("a", merging({"metadata": {"name": "other"}}))


async def test_an_object_without_a_name_is_a_bad_request() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError, match="undeterminable: name must be provided") as caught:
        await rig.patch("a", merging({"metadata": {"name": None}}))

    assert caught.value.code == 400


async def test_another_namespace_than_the_paths_is_a_bad_request() -> None:
    rig, obj = await a_rig()
    obj["metadata"]["namespace"] = "elsewhere"

    with pytest.raises(StatusError, match="does not match the namespace on the request"):
        await rig.update(obj)


async def test_a_patch_of_the_uid_is_invalid() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"metadata": {"uid": "other"}}))

    assert causes(caught.value) == 2 * [("metadata.uid", 'Invalid value: "other": field is immutable')]


async def test_another_kind_is_invalid() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"kind": "Shoot"}))

    assert caught.value.message == (
        'Shoot.garden.sapcloud.io "a" is invalid: kind: Invalid value: "Shoot": must be Quota'
    )


@pytest.mark.parametrize("patched", [[], None, "x", {"kind": 5}, {"kind": ""}, {"kind": "Quota", "metadata": 5}])
async def test_a_patch_that_leaves_no_object_is_invalid(patched: object) -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", lambda _obj: patched)  # type: ignore[arg-type,return-value]

    assert caught.value.code == 422
    assert causes(caught.value)[0][0] == "patch"


async def test_an_immutable_field_stays() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"spec": {"scope": "project"}}))

    assert [field for field, _ in causes(caught.value)] == ["spec.scope"]


async def test_an_invalid_update_is_refused() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"spec": {"clusterLifetimeDays": 0}}))

    assert [field for field, _ in causes(caught.value)] == ["spec.clusterLifetimeDays"]


async def test_an_unknown_field_of_a_patch_is_a_warning() -> None:
    rig, obj = await a_rig()

    written = await rig.patch("a", merging({"spec": {"nope": 1}}))

    assert written.warnings == ('unknown field "spec.nope"',)
    assert shown(written) == obj


async def test_an_unknown_field_of_a_strict_patch_is_invalid() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"spec": {"nope": 1}}), field_validation="Strict")

    assert caught.value.code == 422
    assert caught.value.message.startswith(' "" is invalid: patch: Invalid value: ')
    assert caught.value.message.endswith('strict decoding error: unknown field "spec.nope"')


async def test_a_read_only_kind_takes_no_update() -> None:
    with pytest.raises(StatusError) as caught:
        await Rig(QUOTA_USAGE).patch("a", merging({}))

    assert caught.value.code == 405


async def test_another_version_of_the_kind_is_invalid() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"apiVersion": "garden.sapcloud.io/v2"}))

    assert [field for field, _ in causes(caught.value)] == ["apiVersion"]
