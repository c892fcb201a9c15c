"""Updates of finalizers, and of objects that are being deleted."""

import pytest

from admission.attributes import DeleteAttributes
from apis.meta.errors import StatusError
from tests.helpers.in_process.registry_rig import merging
from tests.helpers.in_process.updating import a_rig, causes, shown


async def test_a_client_cannot_mark_an_object_as_being_deleted() -> None:
    rig, _ = await a_rig()

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}}))

    assert [field for field, _ in causes(caught.value)] == 2 * ["metadata.deletionTimestamp"]


async def test_removing_the_last_finalizer_removes_a_terminating_object() -> None:
    rig, _ = await a_rig(finalizers=["example.com/hold"])
    marked = await rig.delete("a")

    written = await rig.patch("a", merging({"metadata": {"finalizers": []}}))

    last = shown(written)
    assert written.removed
    assert "finalizers" not in last["metadata"]
    assert last["metadata"]["resourceVersion"] == str(marked.resource_version)
    assert rig.backend.records == {}
    assert isinstance(rig.final_admission.admitted[-1], DeleteAttributes)


async def test_a_terminating_object_may_be_updated() -> None:
    rig, _ = await a_rig(finalizers=["example.com/hold"])
    await rig.delete("a")

    new = shown(await rig.patch("a", merging({"spec": {"metrics": {"cpu": "77"}}})))

    assert (new["metadata"]["generation"], new["spec"]["metrics"]["cpu"]) == (3, "77")


async def test_a_terminating_object_stays_terminating() -> None:
    rig, _ = await a_rig(finalizers=["example.com/hold"])
    marked = shown(await rig.delete("a"))

    new = shown(await rig.patch("a", merging({"metadata": {"deletionTimestamp": None}})))

    assert new == marked


async def test_a_terminating_object_takes_no_new_finalizer() -> None:
    rig, _ = await a_rig(finalizers=["example.com/hold"])
    await rig.delete("a")

    with pytest.raises(StatusError) as caught:
        await rig.patch("a", merging({"metadata": {"finalizers": ["example.com/hold", "example.com/more"]}}))

    assert caught.value.message == (
        'Quota.garden.sapcloud.io "a" is invalid: metadata.finalizers: Forbidden: no new finalizers '
        "can be added if the object is being deleted, found new finalizers "
        '[]string{"example.com/more"}'
    )


async def test_only_new_finalizers_cause_warnings() -> None:
    rig, _ = await a_rig(finalizers=["old"])

    written = await rig.patch("a", merging({"metadata": {"finalizers": ["old", "new"]}}))

    assert [text.split(":")[1] for text in written.warnings] == [' "new"']
