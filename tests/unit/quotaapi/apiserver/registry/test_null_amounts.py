"""A null in a map of amounts is neither "none" nor "no limit": refused by every way that can say it."""

from collections.abc import Iterator
from typing import Any

import pytest

from apis.garden.v1beta1.register import METER, QUOTA, QUOTA_CLAIM, RESOURCES, SHOOT_LIMIT_RANGE
from apis.meta.encoding.codec import encode
from apis.meta.errors import StatusError
from apis.meta.fieldmanager.apply import LAST_APPLIED
from apis.meta.patch.patches import parse_json_patch, parse_merge_patch
from apis.meta.patch.strategic_merge import parse_strategic_merge_patch
from apis.meta.resource import Resource
from apis.meta.schema.structural import ListOf, MapOf, QuantityText, SchemaNode, Struct
from apis.meta.values import Object
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig, merging
from tests.helpers.objects.builders import a_claim, a_meter, a_quota, an_object
from tests.helpers.status_errors import raises_status

TOLD = "null is not a valid amount: use 0 to allow none, or omit the metric to leave it unlimited"


def quota(**metrics: Any) -> Object:
    return a_quota(name="a", namespace=NAMESPACE) | {"spec": {"scope": "secret", "metrics": metrics}}


async def a_rig() -> Rig:
    rig = Rig()
    await rig.create(quota(cpu="1", gpu="1"))
    return rig


def metrics(rig: Rig) -> Object:
    stored = rig.stored("a")
    assert stored is not None
    found: Object = stored["spec"]["metrics"]
    return found


async def test_a_create_refuses_it() -> None:
    with pytest.raises(StatusError) as caught:
        await Rig().create(quota(cpu=None, gpu="1"))

    assert caught.value.code == 422
    assert caught.value.message.endswith(f'spec.metrics[cpu]: Invalid value: "null": {TOLD}')


async def test_a_replace_refuses_it() -> None:
    rig = await a_rig()
    new = quota(cpu=None)
    new["metadata"]["resourceVersion"] = str(rig.backend.records[rig.key("a")].resource_version)

    with pytest.raises(StatusError, match=TOLD):
        await rig.update(new)


@pytest.mark.parametrize("exists", [False, True])
async def test_an_apply_refuses_it(exists: bool) -> None:
    rig = await a_rig() if exists else Rig()

    with pytest.raises(StatusError, match=TOLD):
        await rig.apply(quota(cpu=None), "me", force=True)


@pytest.mark.parametrize(
    "patch",
    [
        b'[{"op": "add", "path": "/spec/metrics/cpu", "value": null}]',
        b'[{"op": "replace", "path": "/spec/metrics", "value": {"cpu": null}}]',
    ],
)
async def test_a_json_patch_that_leaves_one_is_refused(patch: bytes) -> None:
    rig = await a_rig()

    with pytest.raises(StatusError, match=TOLD):
        await rig.patch("a", parse_json_patch(patch).apply)

    assert metrics(rig) == {"cpu": "1", "gpu": "1"}


@pytest.mark.parametrize("strategic", [False, True])
async def test_in_a_merge_patch_it_removes_the_metric(strategic: bool) -> None:
    """RFC 7386: what arrives cannot be told from the wish to have no limit."""
    rig = await a_rig()
    data = b'{"spec": {"metrics": {"cpu": null}}}'
    parsed = parse_strategic_merge_patch(data, QUOTA) if strategic else parse_merge_patch(data)

    await rig.patch("a", parsed.apply)

    assert metrics(rig) == {"gpu": "1"}


@pytest.mark.parametrize("field", ["min", "max", "default", "defaultRequest", "maxLimitRequestRatio"])
async def test_a_limit_range_refuses_null_amounts_too(field: str) -> None:
    spec = {"limits": [{"type": "Worker", field: {"machines": None}}]}
    limits = an_object("ShootLimitRange", name="a", namespace=NAMESPACE, spec=spec)

    with pytest.raises(StatusError, match=TOLD):
        await Rig(SHOOT_LIMIT_RANGE).create(limits)


def applied(obj: Object, manifest: str) -> Object:
    return obj | {"metadata": obj["metadata"] | {"annotations": {LAST_APPLIED: manifest}}}


async def test_a_null_in_an_applied_manifest_is_refused_unless_that_is_stored_already() -> None:
    rig = Rig(SHOOT_LIMIT_RANGE)
    limits = an_object("ShootLimitRange", name="a", namespace=NAMESPACE, spec={"limits": [{"type": "Shoot"}]})
    manifest = encode({"spec": {"limits": [{"type": "Shoot", "min": None, "max": {"cpu": None}}]}}).decode()
    await rig.create(limits)

    with raises_status(403, LAST_APPLIED, causes=[("spec.limits[0].max[cpu]", "FieldValueTypeInvalid")]):
        await rig.patch("a", lambda stored: applied(stored, manifest))
    rig.change_on_other_replica("a", lambda stored: stored.update(applied(stored, manifest)))
    await rig.patch("a", merging({"spec": {"defaultMachineType": "small"}}))

    assert rig.stored("a")["spec"]["defaultMachineType"] == "small"


@pytest.mark.parametrize(
    ("resource", "obj", "spec", "field"),
    [
        (QUOTA, quota(), {"namespaceSelector": {"matchLabels": {"team": None}}}, "namespaceSelector.matchLabels[team]"),
        (METER, a_meter(), {"namespaceSelector": {"matchLabels": {"a": None}}}, "namespaceSelector.matchLabels[a]"),
        (METER, a_meter(), {"prices": [{"nodeLabels": {"spot": None, "zone": ""}}]}, "prices[0].nodeLabels[spot]"),
        (QUOTA_CLAIM, a_claim(namespace=NAMESPACE), {"metrics": {"cpu": None}}, "metrics[cpu]"),
    ],
)
async def test_a_null_map_value_in_an_applied_manifest_is_refused(
    resource: Resource, obj: Object, spec: Object, field: str
) -> None:
    with raises_status(422, causes=[(f"spec.{field}", "FieldValueTypeInvalid")]):
        await Rig(resource).create(applied(obj, encode({"spec": spec}).decode()))


@pytest.mark.parametrize("manifest", ["null", "{null", "[null]", '{"spec":{"metrics":[null]}}'])
async def test_a_malformed_applied_manifest_is_ignored(manifest: str) -> None:
    assert (await Rig().create(applied(quota(cpu="1"), manifest))).created


def quantity_maps(node: SchemaNode) -> Iterator[QuantityText]:
    if isinstance(node, MapOf) and isinstance(node.values, QuantityText):
        yield node.values
    inner = node.fields.values() if isinstance(node, Struct) else ()
    for child in (*inner, *([node.items] if isinstance(node, ListOf) else ())):
        yield from quantity_maps(child)


def test_every_refusal_of_a_null_amount_says_what_to_write_instead() -> None:
    sent = [resource for resource in RESOURCES if "create" in resource.verbs]
    found = [amount for resource in sent for amount in quantity_maps(resource.schema.declaration)]

    assert len(found) >= 9
    assert all(amount.instead_of_null for amount in found)
