"""The names of new objects: conflicts with existing objects, and generated names."""

from admission.attributes import Attributes
from apis.meta.encoding.codec import decode_json
from apis.meta.storage.transaction import TransactionConflict
from quotaapi.apiserver.registry.metadata import random_suffix
from tests.helpers.in_process.creating import quota, refused
from tests.helpers.in_process.registry_rig import Rig


async def test_an_existing_name_conflicts() -> None:
    rig = Rig()
    await rig.create(quota())

    error = await refused(rig, quota())

    assert error.status() == {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": 'quotas.garden.sapcloud.io "a" already exists',
        "reason": "AlreadyExists",
        "details": {"name": "a", "group": "garden.sapcloud.io", "kind": "quotas"},
        "code": 409,
    }


async def test_an_existing_name_conflicts_before_quotas_are_checked() -> None:
    rig = Rig()
    await rig.create(quota())

    def full(_attributes: Attributes) -> None:
        raise AssertionError("a full quota must not be asked")

    rig.final_admission.check = full

    assert (await refused(rig, quota())).reason == "AlreadyExists"


async def test_the_conflict_says_that_the_existing_object_is_being_deleted() -> None:
    rig = Rig()
    await rig.create(quota(finalizers=["example.com/hold"]))
    await rig.delete("a")

    error = await refused(rig, quota())

    assert error.message == ('object is being deleted: quotas.garden.sapcloud.io "a" already exists')


async def test_a_name_that_only_an_outdated_cache_knows_is_free() -> None:
    rig = Rig()
    await rig.create(quota())
    await (await rig.other_replica()).delete("a")

    written = await rig.create(quota())

    assert written.created


async def test_a_name_taken_at_the_last_moment_conflicts() -> None:
    rig = Rig()
    await (await rig.other_replica()).create(quota())

    assert (await refused(rig, quota())).reason == "AlreadyExists"


async def test_a_generated_name_is_the_prefix_and_five_letters() -> None:
    rig = Rig()
    obj = quota(generateName="gen-")
    del obj["metadata"]["name"]

    written = await rig.create(obj)

    metadata = decode_json(written.json()).value["metadata"]
    assert (metadata["name"], metadata["generateName"]) == ("gen-00001", "gen-")


async def test_a_long_prefix_is_cut_so_that_the_name_fits_a_label() -> None:
    rig = Rig()
    obj = quota(generateName="g" * 100)
    del obj["metadata"]["name"]

    written = await rig.create(obj)

    assert decode_json(written.json()).value["metadata"]["name"] == "g" * 58 + "00001"


async def test_a_generated_name_that_is_taken_is_tried_again() -> None:
    rig = Rig()
    await rig.create(quota("gen-00001"))
    obj = quota(generateName="gen-")
    del obj["metadata"]["name"]

    await rig.create(obj)

    assert rig.stored("gen-00002") is not None


async def test_the_conflict_says_that_all_generated_names_were_taken() -> None:
    rig = Rig()
    for n in range(1, 9):
        await rig.create(quota(f"gen-{n:05d}"))
    obj = quota(generateName="gen-")
    del obj["metadata"]["name"]

    error = await refused(rig, obj)

    assert (error.reason, error.retry_after_seconds) == ("AlreadyExists", 1)
    assert error.message.endswith("already exists, the server was not able to generate a unique name for the object")


async def test_neither_name_nor_prefix_is_invalid() -> None:
    obj = quota()
    del obj["metadata"]["name"]

    error = await refused(Rig(), obj)

    assert error.status()["details"]["causes"] == [
        {
            "field": "metadata.name",
            "message": "Required value: name or generateName is required",
            "reason": "FieldValueRequired",
        }
    ]


async def test_a_name_that_keeps_appearing_and_disappearing_ends_in_a_timeout() -> None:
    rig = Rig()

    def flicker() -> None:
        raise TransactionConflict({}, rig.backend.revision)

    rig.final_admission.before_commit += [flicker] * 5

    assert (await refused(rig, quota())).code == 504


def test_a_random_suffix_has_five_characters_and_no_vowels() -> None:
    suffix = random_suffix()

    assert len(suffix) == 5
    assert set(suffix).isdisjoint("aeiou013")
