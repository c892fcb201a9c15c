"""Warnings from decoding, the kind and the plugins, in this order."""

from dataclasses import replace

import pytest

from admission.attributes import Attributes
from apis.garden.v1beta1.register import QUOTA
from apis.meta.errors import StatusError
from apis.meta.values import Object
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig, merging
from tests.helpers.objects.builders import a_quota


def of_kind(new: Object, old: Object | None) -> list[str]:
    cpu = new["spec"]["metrics"].get("cpu")
    before = None if old is None else old["spec"]["metrics"].get("cpu")
    return [f"cpu {before} -> {cpu}"] if cpu != before else []


def mutating(attributes: Attributes) -> None:
    attributes.warnings.append("mutating")


def validating(attributes: Attributes) -> None:
    attributes.warnings.append("validating")


def a_rig() -> Rig:
    return Rig(replace(QUOTA, warnings=of_kind), [mutating], [validating])


def quota(cpu: str = "1", **more: object) -> Object:
    return a_quota(name="a", namespace=NAMESPACE, metrics={"cpu": cpu}) | more


@pytest.mark.parametrize("dry_run", [False, True])
async def test_a_create_returns_the_warnings_of_decoding_kind_and_plugins(dry_run: bool) -> None:
    written = await a_rig().create(quota(extra=1), dry_run=dry_run)

    assert written.warnings == ('unknown field "extra"', "mutating", "cpu None -> 1", "validating")


@pytest.mark.parametrize("dry_run", [False, True])
async def test_updates_of_every_form_see_the_old_object(dry_run: bool) -> None:
    rig = a_rig()
    await rig.create(quota())
    change = {"spec": {"metrics": {"cpu": "2"}}}
    whole = quota("2")
    expected = ("mutating", "cpu 1 -> 2", "validating")
    config = {"apiVersion": whole["apiVersion"], "kind": "Quota", "metadata": {"name": "a"}}

    patched = await rig.patch("a", merging(change), dry_run=dry_run)
    assert patched.warnings == expected
    await rig.patch("a", merging({"spec": {"metrics": {"cpu": "1"}}}))
    whole["metadata"]["resourceVersion"] = str(rig.backend.records[rig.key("a")].resource_version)
    assert (await rig.update(whole, dry_run=dry_run)).warnings == expected
    await rig.patch("a", merging({"spec": {"metrics": {"cpu": "1"}}}))
    applied = await rig.apply({**config, **change}, "me", force=True, dry_run=dry_run)
    assert applied.warnings == expected


async def test_an_update_that_changes_nothing_returns_only_warnings_of_plugins() -> None:
    rig = a_rig()
    await rig.create(quota())

    assert (await rig.patch("a", lambda obj: obj)).warnings == ("mutating", "validating")


async def test_an_apply_that_creates_returns_warnings_too() -> None:
    config = quota()
    del config["metadata"]["namespace"]

    written = await a_rig().apply(config, "me")

    assert written.created
    assert written.warnings == ("mutating", "cpu None -> 1", "validating")


async def test_a_delete_returns_the_warnings_of_plugins() -> None:
    rig = a_rig()
    await rig.create(quota())

    assert (await rig.delete("a")).warnings == ("validating",)


async def test_a_write_that_is_evaluated_twice_returns_each_warning_once() -> None:
    rig = a_rig()
    await rig.create(quota())
    rig.change_on_other_replica("a", lambda obj: obj["metadata"].setdefault("labels", {}).update(a="b"))

    written = await rig.patch("a", merging({"spec": {"metrics": {"cpu": "2"}}}))

    assert written.warnings == ("mutating", "cpu 1 -> 2", "validating")


async def test_duplicate_warnings_are_returned_once() -> None:
    rig = a_rig()
    rig.validating.append(validating)

    assert (await rig.create(quota())).warnings.count("validating") == 1


async def test_a_refused_object_causes_no_warnings_of_its_kind() -> None:
    asked: list[Object] = []

    def asking(new: Object, _old: Object | None) -> list[str]:
        asked.append(new)
        return []

    with pytest.raises(StatusError):
        await Rig(replace(QUOTA, warnings=asking)).create(quota("-1"))

    assert asked == []
