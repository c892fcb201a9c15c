"""How a create passes admission and stores the new object."""

from admission.attributes import Attributes, CreateAttributes
from apis.garden.v1beta1.register import CLOUD_PROFILE
from apis.meta.encoding.codec import decode_json
from quotaapi.apiserver.registry.metadata import new_uid
from tests.helpers.in_process.creating import quota
from tests.helpers.in_process.registry_rig import NAMESPACE, NOW_TEXT, Rig
from tests.helpers.objects.builders import a_profile


async def test_a_new_object_gets_its_system_metadata() -> None:
    written = await Rig().create(quota())

    found = decode_json(written.json()).value["metadata"]
    del found["managedFields"]
    assert found == {
        "name": "a",
        "namespace": NAMESPACE,
        "uid": "uid-1",
        "creationTimestamp": NOW_TEXT,
        "generation": 1,
        "resourceVersion": str(written.resource_version),
    }
    assert written.created


async def test_system_metadata_from_the_client_is_ignored() -> None:
    rig = Rig()

    await rig.create(
        quota(
            uid="mine",
            generation=9,
            creationTimestamp="2001-01-01T00:00:00Z",
            deletionTimestamp="2001-01-01T00:00:00Z",
            deletionGracePeriodSeconds=7,
            selfLink="/x",
            managedFields=[{}],
        )
    )

    stored = rig.stored("a")
    assert stored is not None
    assert stored["metadata"].keys() == {
        "name",
        "namespace",
        "uid",
        "creationTimestamp",
        "generation",
        "resourceVersion",
        "managedFields",
    }
    assert (stored["metadata"]["uid"], stored["metadata"]["generation"]) == ("uid-1", 1)


async def test_an_absent_namespace_is_taken_from_the_path() -> None:
    rig = Rig()
    obj = quota()
    del obj["metadata"]["namespace"]

    await rig.create(obj)

    assert rig.stored("a") is not None


async def test_a_namespace_on_a_cluster_scoped_object_is_dropped() -> None:
    rig = Rig(CLOUD_PROFILE)
    obj = a_profile(name="aws")
    obj["metadata"]["namespace"] = "somewhere"

    await rig.create(obj)

    stored = rig.stored("aws")
    assert stored is not None
    assert "namespace" not in stored["metadata"]


async def test_status_is_dropped_where_it_is_a_subresource() -> None:
    rig = Rig()

    await rig.create({**quota(), "status": {"used": {"cpu": "1"}}})

    assert "status" not in (rig.stored("a") or {})


async def test_a_dry_run_stores_nothing_and_has_no_version() -> None:
    rig = Rig()

    written = await rig.create(quota(), dry_run=True)

    assert written.created
    assert "resourceVersion" not in decode_json(written.json()).value["metadata"]
    assert rig.backend.records == {}


async def test_the_chain_sees_the_object_in_its_order() -> None:
    rig = Rig()
    seen = []
    for step, plugins in (("mutate", rig.mutating), ("validate", rig.validating)):
        plugins.append(lambda attributes, step=step: seen.append((step, attributes)))  # type: ignore[misc]
    rig.final_admission.check = lambda attributes: seen.append(("admit", attributes))

    await rig.create(quota())

    assert [step for step, _ in seen] == ["mutate", "validate", "admit"]
    assert all(isinstance(attributes, CreateAttributes) for _, attributes in seen)


async def test_values_set_by_a_plugin_are_defaulted() -> None:
    rig = Rig()

    def fill(attributes: Attributes) -> None:
        assert attributes.obj is not None
        attributes.obj["spec"]["metrics"]["gpu"] = 4

    rig.mutating.append(fill)

    await rig.create(quota())

    assert (rig.stored("a") or {})["spec"]["metrics"]["gpu"] == "4"


async def test_empty_metadata_fields_are_the_same_as_none() -> None:
    rig = Rig()

    await rig.create(quota(labels={}, annotations={"a": None}, finalizers=[], deletionGracePeriodSeconds=None))

    stored = rig.stored("a")
    assert stored is not None
    assert stored["metadata"]["annotations"] == {"a": ""}
    assert stored["metadata"].keys().isdisjoint({"labels", "finalizers"})


def test_uids_differ() -> None:
    assert new_uid() != new_uid()
