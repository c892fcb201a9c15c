"""How a create refuses invalid objects, and warns about unknown fields."""

from typing import Any

import pytest

from apis.garden.v1beta1.register import QUOTA_USAGE
from apis.meta.encoding.codec import decode_json
from apis.meta.errors import StatusError
from quotaapi.apiserver.registry.request_options import WriteOptions
from tests.helpers.in_process.creating import quota, refused
from tests.helpers.in_process.registry_rig import NAMESPACE, USER, Rig


async def test_another_namespace_than_the_paths_is_a_bad_request() -> None:
    error = await refused(Rig(), quota(namespace="elsewhere"))

    assert (error.code, error.message) == (
        400,
        "the namespace of the provided object does not match the namespace sent on the request",
    )


@pytest.mark.parametrize(
    ("value", "message"),
    [
        (None, "Object 'Kind' is missing in 'null'"),
        ([], "couldn't get version/kind; json parse error: json: cannot unmarshal array"),
        ("text", "couldn't get version/kind; json parse error: json: cannot unmarshal string"),
        ({}, "Object 'Kind' is missing in '{}'"),
        ({"kind": 5}, "couldn't get version/kind; json parse error: json: cannot unmarshal number"),
    ],
)
async def test_a_body_that_is_not_an_object_is_a_bad_request(value: object, message: str) -> None:
    error = await refused(Rig(), value)

    assert error.code == 400
    assert error.message.startswith(f"the object provided is unrecognized (must be of type Quota): {message}")


@pytest.mark.parametrize("version", [None, "other/v1", "garden.sapcloud.io/v2"])
async def test_another_version_is_a_bad_request(version: str | None) -> None:
    obj = quota()
    del obj["apiVersion"]

    error = await refused(Rig(), obj if version is None else {**obj, "apiVersion": version})

    assert (error.code, error.message) == (
        400,
        f"the API version in the data ({version or ''}) does not match the expected API version "
        "(garden.sapcloud.io/v1beta1)",
    )


async def test_another_kind_is_invalid() -> None:
    error = await refused(Rig(), {**quota(), "kind": "Wrong"})

    assert (error.code, error.message) == (
        422,
        'Wrong.garden.sapcloud.io "a" is invalid: kind: Invalid value: "Wrong": must be Quota',
    )


async def test_a_resource_version_is_a_bad_request() -> None:
    error = await refused(Rig(), quota(resourceVersion="7"))

    assert error.code == 400
    assert error.message == "resourceVersion should not be set on objects to be created"


@pytest.mark.parametrize(
    ("metadata", "message"),
    [
        ({"labels": {"a": 1}}, "cannot unmarshal number into Go struct field ObjectMeta.labels"),
        ({"labels": []}, "cannot unmarshal array into Go struct field ObjectMeta.labels"),
        ({"name": 5}, "cannot unmarshal number into Go struct field ObjectMeta.name of type string"),
        ({"finalizers": "x"}, "cannot unmarshal string into Go struct field ObjectMeta.finalizers"),
        ({"finalizers": [1]}, "cannot unmarshal number into Go struct field ObjectMeta.finalizers"),
        ({"generation": "1"}, "cannot unmarshal string into Go struct field ObjectMeta.generation"),
        ({"ownerReferences": {}}, "ObjectMeta.ownerReferences of type []v1.OwnerReference"),
        ({"ownerReferences": [5]}, "ObjectMeta.ownerReferences of type v1.OwnerReference"),
        ({"ownerReferences": [{"uid": 5}]}, "ObjectMeta.ownerReferences.uid of type string"),
        ({"creationTimestamp": 5}, "ObjectMeta.creationTimestamp of type Time"),
        ({"creationTimestamp": "soon"}, "soon"),
    ],
)
async def test_mistyped_metadata_is_a_bad_request(metadata: dict[str, Any], message: str) -> None:
    error = await refused(Rig(), quota(**metadata))

    assert error.code == 400
    assert error.message.startswith('Quota in version "v1beta1" cannot be handled as a Quota: ')
    assert message in error.message


async def test_metadata_that_is_not_an_object_is_a_bad_request() -> None:
    assert (await refused(Rig(), {**quota(), "metadata": []})).code == 400


async def test_a_wrong_type_is_refused_before_a_plugin_sees_it() -> None:
    rig = Rig()
    rig.mutating.append(lambda attributes: pytest.fail("a plugin was asked"))

    error = await refused(rig, {**quota(), "spec": []})

    assert error.status()["details"]["causes"][0]["field"] == "spec"


async def test_one_refusal_lists_every_fault() -> None:
    obj = quota("UPPER", labels={"-bad": "x"})
    obj["spec"] = {"scope": "galaxy", "metrics": {"bogus": "1"}, "clusterLifetimeDays": 0}

    error = await refused(Rig(), obj)

    assert [cause["field"] for cause in error.status()["details"]["causes"]] == [
        "metadata.name",
        "metadata.labels",
        "spec.scope",
        "spec.clusterLifetimeDays",
        "spec.metrics[bogus]",
    ]


async def test_the_warning_about_a_misspelled_field_of_the_metadata_names_the_right_one() -> None:
    written = await Rig().create(quota(anotations={"a": "b"}))

    assert written.warnings == ('unknown field "metadata.anotations" (did you mean "annotations"?)',)


async def test_unknown_fields_are_dropped_with_a_warning() -> None:
    rig = Rig()

    written = await rig.create({**quota(nope=1), "extra": 1})

    assert written.warnings == ('unknown field "extra"', 'unknown field "metadata.nope"')
    stored = rig.stored("a")
    assert stored is not None
    assert "extra" not in stored
    assert "nope" not in stored["metadata"]


async def test_unknown_fields_are_dropped_silently_when_ignored() -> None:
    written = await Rig().create({**quota(), "extra": 1}, field_validation="Ignore")

    assert written.warnings == ()


async def test_unknown_and_duplicate_fields_are_refused_when_strict() -> None:
    body = decode_json(
        b'{"apiVersion":"garden.sapcloud.io/v1beta1","kind":"Quota","extra":1,'
        b'"metadata":{"name":"e","name":"f"},"spec":{"scope":"project","metrics":{}}}'
    )
    with pytest.raises(StatusError) as caught:
        await Rig().store.create(USER, NAMESPACE, body, WriteOptions(field_validation="Strict"))

    assert (caught.value.code, caught.value.message) == (
        400,
        'Quota in version "v1beta1" cannot be handled as a Quota: strict decoding error: '
        'duplicate field "metadata.name", unknown field "extra"',
    )


async def test_a_finalizer_without_a_domain_causes_a_warning() -> None:
    written = await Rig().create(quota(finalizers=["nodomain", "x.y/z", "orphan"]))

    assert written.warnings == (
        'metadata.finalizers: "nodomain": prefer a domain-qualified finalizer name to avoid '
        "accidental conflicts with other finalizer writers",
    )


async def test_a_read_only_kind_cannot_be_created() -> None:
    rig = Rig(QUOTA_USAGE)

    error = await refused(rig, {"kind": "QuotaUsage"})

    assert (error.code, error.reason) == (405, "MethodNotAllowed")


async def test_null_metadata_has_no_name() -> None:
    assert (await refused(Rig(), {**quota(), "metadata": None})).code == 422


async def test_an_owner_is_kept_without_its_unknown_fields() -> None:
    rig = Rig()
    owner = {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u", "controller": True}

    written = await rig.create(quota(ownerReferences=[{**owner, "nope": 1, "x": None}]))

    assert written.warnings == ('unknown field "metadata.ownerReferences[0].nope"',)
    assert (rig.stored("a") or {})["metadata"]["ownerReferences"] == [owner]
