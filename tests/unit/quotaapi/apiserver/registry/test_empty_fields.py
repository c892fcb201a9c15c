"""A key without a value, as an unset variable leaves it, never lifts a limit or lowers a charge."""

from collections.abc import Iterator
from copy import deepcopy
from itertools import product
from typing import Any

import pytest

from admission.attributes import CreateAttributes
from apis.garden.v1beta1.register import RESOURCES
from apis.meta.encoding.codec import decode_json, encode
from apis.meta.errors import StatusError
from apis.meta.fieldmanager.apply import LAST_APPLIED
from apis.meta.schema.structural import ListOf, MapOf, Struct
from apis.meta.storage.record import encode_body
from apis.meta.storage.transaction import Put, Transaction
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry import empty_fields
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig, merging
from tests.helpers.objects.builders import a_binding, a_claim, a_request, a_shoot, an_object
from tests.helpers.pace import times_longer
from tests.helpers.status_errors import raises_status

Keys = tuple[str | int, ...]

KINDS = {resource.kind: resource for resource in RESOURCES}
PROVIDERS = KINDS["CloudProfile"].schema.declaration.fields["spec"].fields

LIST_KEYS = ("name", "type")

NO_NEW_CLUSTERS = "running Shoots keep the types that are stored with them, and new ones are refused"
STILL_CHECKED = "a worker group then gets another default or needs its own value, which is checked against the limits"
HARMLESS = {
    "Quota": {
        "spec.action": "the default, Deny, is the strictest",
        "spec.contact": "it only says whom to ask",
        "spec.notify": "it only says whom to tell",
        "spec.warnAtPercent": "it only decides about warnings",
        "spec.namespaceSelector.matchExpressions[1].values": "Exists has no values, and In is refused without them",
    },
    "ShootLimitRange": {
        "spec.defaultMachineType": STILL_CHECKED,
        "spec.defaultVolumeType": STILL_CHECKED,
        "spec.limits[0].default": STILL_CHECKED,
        "spec.limits[0].defaultRequest": STILL_CHECKED,
    },
    "CloudProfile": {
        "spec": NO_NEW_CLUSTERS,
        **{
            f"spec.{provider}{rest}": NO_NEW_CLUSTERS
            for provider in PROVIDERS
            for rest in ("", ".constraints", ".constraints.machineTypes", ".constraints.volumeTypes")
        },
    },
    "Meter": {
        "spec.action": "the default, Deny, is the strictest",
        "spec.failurePolicy": "the default, Fail, is the strictest",
        "spec.labels": "they only group the usage in reports",
        "spec.pausedIf": "without it, an object spends all the time",
        "spec.version": "the core group only has v1, and other groups are refused without it",
        "spec.namespaceSelector.matchExpressions[1].values": "Exists has no values, and In is refused without them",
        "spec.references[0].optional": "without it, an object whose reference is missing can't be priced",
    },
}
"""The fields that may be empty, each with the reason why its absence lifts nothing."""

SELECTOR = {
    "matchLabels": {"team": "blue"},
    "matchExpressions": [
        {"key": "stage", "operator": "In", "values": ["dev"]},
        {"key": "owner", "operator": "Exists", "values": []},
    ],
}
QUOTA = {
    "scope": "project",
    "metrics": {"cpu": "4"},
    "budget": {"metrics": {"cpu": "100"}, "period": "Year", "whenSpent": "Evict", "gracePeriod": "5m"},
    "action": "Warn",
    "contact": "ada@example.com",
    "notify": "team@example.com",
    "warnAtPercent": 50,
}
RANGE = {
    "type": "Worker",
    **{name: {"machines": "2"} for name in ("min", "default", "defaultRequest", "maxLimitRequestRatio")},
    "max": {"machines": "8"},
}
METER = {
    "version": "v1",
    "action": "Warn",
    "failurePolicy": "Ignore",
    "namespaceSelector": SELECTOR,
    "labels": ["team"],
    "prices": [
        {"metric": "requests.cpu", "perHour": "1", "per": "100m", "cluster": "east", "nodeLabels": {"spot": "true"}},
        {"metric": "requests.cpu", "perHour": "20"},
    ],
    "gpuWeights": {"nvidia.com/gpu.shared": "0.5"},
    "references": [
        {
            "name": "sizes",
            "resources": [{"apiVersion": "v1", "resource": "configmaps", "kind": "ConfigMap"}],
            "objectKind": "'ConfigMap'",
            "objectNamespace": "'platform'",
            "objectName": "'sizes'",
            "optional": True,
        }
    ],
    "variables": [{"name": "seats", "expression": "2"}],
    "charges": [{"forEach": "[1, 2]", "times": "3", "metrics": "{'example.com/seats': 1}"}],
    "pausedIf": "false",
}


def example(kind, **fields) -> Object:
    name = "pods" if kind == "Meter" else "a"
    return an_object(kind, name=name, namespace=NAMESPACE if KINDS[kind].namespaced else "", **deepcopy(fields))


def profile_of(provider) -> Object:
    machine = {"name": "gpu", "cpu": "2", "gpu": "1", "memory": "8Gi", "usable": False, "pricePerHour": "3"}
    machine["storage"] = {"class": "premium"}
    if provider == "openstack":
        machine |= {"volumeType": "standard", "volumeSize": "20Gi"}
    volume = {"name": "gp2", "class": "standard", "usable": False, "pricePerGiHour": "0.01"}
    constraints = {"machineTypes": [machine], "volumeTypes": [volume]}
    return example("CloudProfile", spec={provider: {"constraints": constraints}})


EXAMPLES = {
    "bound-quota": example("Quota", spec=QUOTA | {"clusterLifetimeDays": 7, "machineTypes": ["small"]}),
    "child-quota": example(
        "Quota", spec=QUOTA | {"namespaceSelector": SELECTOR, "parentRef": {"namespace": "top", "name": "all"}}
    ),
    "range": example(
        "ShootLimitRange", spec={"limits": [RANGE], "defaultMachineType": "small", "defaultVolumeType": "gp2"}
    ),
    "meter": example("Meter", spec=METER),
    **{provider: profile_of(provider) for provider in PROVIDERS},
    **{
        kind: a_binding(name="a", namespace=NAMESPACE, kind=kind, quotas=["q"], quota_namespace="sponsor")
        for kind in ("PrivateSecretBinding", "CrossSecretBinding", "SecretBinding")
    },
}
"""Valid objects that together have a value for every field of their kinds."""


def children(node, value) -> Iterator[tuple[str | int, str, object]]:
    """Yields the key, the step in a field path, and the schema of each part of a value."""
    if isinstance(node, Struct):
        yield from ((name, f".{name}", child) for name, child in node.known_fields().items() if name in value)
    elif isinstance(node, MapOf):
        yield from ((key, f"[{key}]", node.values) for key in value)
    elif isinstance(node, ListOf):
        yield from ((index, f"[{index}]", node.items) for index in range(len(value)))


def places(node, value, keys=(), path="") -> Iterator[tuple[Keys, str]]:
    """Yields the keys and the field path of every field, map value and list item in a value."""
    for key, step, child in children(node, value):
        yield (*keys, key), (path + step).removeprefix(".")
        yield from places(child, value[key], (*keys, key), path + step)


def declared(node, keys=()) -> Iterator[Keys]:
    if isinstance(node, Struct):
        for name, child in node.fields.items():
            if (*keys, name) != ("status",):
                yield (*keys, name)
                yield from declared(child, (*keys, name))
    elif isinstance(node, ListOf):
        yield from declared(node.items, keys)


def places_in(obj) -> list[tuple[Keys, str]]:
    return list(places(KINDS[obj["kind"]].schema.declaration, obj))


def emptied(obj, *keys, value=None) -> Object:
    copy = deepcopy(obj)
    parent = copy
    for key in keys[:-1]:
        parent = parent[key]
    parent[keys[-1]] = value
    return copy


def without_nulls(value) -> Any:
    if isinstance(value, dict):
        return {key: without_nulls(item) for key, item in value.items() if item is not None}
    return [without_nulls(item) for item in value] if isinstance(value, list) else value


def as_kubectl_applies(manifest) -> Object:
    """Returns what a client-side apply leaves: no empty keys, apart from those in its annotation."""
    obj = without_nulls(manifest)
    obj["metadata"]["annotations"] = {LAST_APPLIED: encode(manifest).decode()}
    return obj


async def replace(rig, obj) -> None:
    version = rig.backend.records[rig.key(obj["metadata"]["name"])].resource_version
    await rig.update(obj | {"metadata": obj["metadata"] | {"resourceVersion": str(version)}})


async def apply(rig, obj, manager="me") -> None:
    await rig.apply(obj, manager, name=obj["metadata"]["name"], force=True)


CREATES = {
    "create": Rig.create,
    "client-side apply": lambda rig, obj: rig.create(as_kubectl_applies(obj)),
    "server-side apply": apply,
}
UPDATES = {
    "replace": replace,
    "client-side apply": lambda rig, obj: replace(rig, as_kubectl_applies(obj)),
    "server-side apply": apply,
    "another manager's server-side apply": lambda rig, obj: apply(rig, obj, "other"),
}


async def outcome(request) -> tuple[int, set[str]]:
    try:
        await request
    except StatusError as error:
        return error.code, {cause["field"] for cause in (error.details or {}).get("causes", ())}
    return 200, set()


@pytest.mark.parametrize("kind", sorted({obj["kind"] for obj in EXAMPLES.values()}))
def test_the_examples_have_every_field(kind) -> None:
    """If this fails for a new field, add it to an example. Then give it `instead_of_null`, or list it in HARMLESS."""
    found = [place for obj in EXAMPLES.values() if obj["kind"] == kind for place in places_in(obj)]

    names = {tuple(key for key in keys if isinstance(key, str)) for keys, _ in found}
    assert set(declared(KINDS[kind].schema.declaration)) - names == set()
    assert HARMLESS.get(kind, {}).keys() <= {path for _, path in found}


def test_advice_below_the_fields_of_spec_needs_a_kind_that_is_searched_in_full() -> None:
    def advised(node, keys=()) -> Iterator[Keys]:
        if isinstance(node, Struct):
            for name, child in node.known_fields().items():
                if child.instead_of_null:
                    yield (*keys, name)
                yield from advised(child, (*keys, name))
        elif isinstance(node, ListOf | MapOf):
            yield from advised(node.items if isinstance(node, ListOf) else node.values, keys)

    deep = [
        (resource.kind, *keys)
        for resource in RESOURCES
        if "create" in resource.verbs and not resource.refuses_empty_fields
        for keys in advised(resource.schema.declaration)
        if keys[0] == "spec" and len(keys) > 2
    ]

    assert deep == []


@pytest.mark.parametrize("name", EXAMPLES)
async def test_an_empty_field_is_refused_unless_its_absence_lifts_nothing(name) -> None:
    full = EXAMPLES[name]
    resource = KINDS[full["kind"]]
    wrong = {}
    for code, ways in ((422, CREATES), (403, UPDATES)):
        rig = None
        for (keys, path), (way, send) in product(places_in(full), ways.items()):
            if rig is None:
                rig = Rig(resource)
                if ways is UPDATES:
                    await apply(rig, full)
            found, fields = await outcome(send(rig, emptied(full, *keys)))
            # Server-side apply can't merge an item without a key, and says so before anything is validated.
            is_malformed = found == 400 and "server-side" in way and (type(keys[-1]) is int or keys[-1] in LIST_KEYS)
            is_refused = (found == code and path in fields) or is_malformed
            if not (found == 200 if path in HARMLESS.get(resource.kind, ()) else is_refused):
                wrong[path, code, way] = found, fields
            if found == 200:
                rig = None

    assert wrong == {}


@pytest.mark.parametrize("name", EXAMPLES)
async def test_an_update_with_an_empty_string_never_gets_422(name) -> None:
    full = EXAMPLES[name]
    wrong = {}
    rig = None
    for (keys, path), (way, send) in product(places_in(full), UPDATES.items()):
        if rig is None:
            rig = Rig(KINDS[full["kind"]])
            await apply(rig, full)
        code, fields = await outcome(send(rig, emptied(full, *keys, value="")))
        if code == 200:
            rig = None
        elif code not in (400, 403):
            wrong[path, way] = code, fields

    assert wrong == {}


async def test_an_empty_string_gets_422_in_a_create_and_so_does_any_other_slip() -> None:
    rig = Rig()
    full = EXAMPLES["bound-quota"]
    empty = emptied(full, "spec", "clusterLifetimeDays", value="")
    field = "spec.clusterLifetimeDays"

    assert await outcome(rig.create(deepcopy(empty))) == (422, {field})
    await rig.create(deepcopy(full))
    assert await outcome(replace(rig, deepcopy(empty))) == (403, {field})
    wrong = emptied(full, "spec", "clusterLifetimeDays", value="week")
    assert await outcome(replace(rig, wrong)) == (422, {field})


async def test_only_a_stored_price_may_have_an_empty_metric() -> None:
    rig = Rig(KINDS["Meter"])
    named = example("Meter", spec={"namespaceSelector": {}, "prices": [{"metric": "pods", "perHour": "1"}]})
    unnamed = emptied(named, "spec", "prices", 0, "metric", value="")
    assert await outcome(rig.create(deepcopy(unnamed))) == (422, {"spec.prices[0].metric"})
    await rig.create(named)
    [record] = rig.backend.records.values()
    stored = emptied(record.object(), "spec", "prices", 0, "metric", value="")
    await rig.storage.transactor.commit(Transaction({}, [Put(record.key, encode_body(stored))]))

    await rig.patch("pods", merging({"spec": {"action": "Warn"}}))

    assert rig.stored("pods")["spec"]["action"] == "Warn"


async def test_a_shoots_update_with_an_empty_string_gets_403() -> None:
    rig = Rig(KINDS["Shoot"])
    shoot = a_shoot("a", namespace=NAMESPACE)
    await rig.create(deepcopy(shoot))
    empty = emptied(shoot, "spec", "cloud", "aws", "workers", 0, "autoScalerMax", value="")

    assert await outcome(replace(rig, empty)) == (403, {"spec.cloud.aws.workers[0].autoScalerMax"})


@pytest.mark.parametrize(
    ("metadata", "code"),
    [
        pytest.param({"labels": {"velero.io/restore-name": "monday"}}, 200, id="restored"),
        pytest.param({"name": "b"}, 200, id="renamed"),
        pytest.param({"uid": "of-the-original"}, 200, id="exported"),
        pytest.param({}, 422, id="applied"),
    ],
)
async def test_a_copy_is_not_refused_for_the_annotation_of_its_original(metadata, code) -> None:
    copy = as_kubectl_applies(emptied(EXAMPLES["bound-quota"], "spec", "clusterLifetimeDays"))
    copy["metadata"] |= metadata

    assert (await outcome(Rig().create(copy)))[0] == code


async def test_a_list_that_is_too_long_is_not_searched_for_empty_entries() -> None:
    binding = EXAMPLES["SecretBinding"] | {"quotas": [{"name": "q"}] * 5000 + [None]}

    assert await outcome(Rig(KINDS["SecretBinding"]).create(deepcopy(binding))) == (422, {"quotas"})


async def stored_earlier(manifest) -> Rig:
    """Returns a registry with what a server stored that dropped the manifest's empty fields."""
    rig = Rig(KINDS[manifest["kind"]])
    await rig.create(without_nulls(manifest))
    [record] = rig.backend.records.values()
    obj = record.object()
    obj["metadata"]["annotations"] = as_kubectl_applies(manifest)["metadata"]["annotations"]
    await rig.storage.transactor.commit(Transaction({}, [Put(record.key, encode_body(obj))]))
    return rig


@pytest.mark.parametrize("name", ["bound-quota", "child-quota", "range", "meter", "aws", "PrivateSecretBinding"])
async def test_an_update_may_repeat_an_empty_field_that_is_already_missing(name) -> None:
    wrong = {}
    for keys, path in places_in(EXAMPLES[name]):
        manifest = emptied(EXAMPLES[name], *keys)
        is_valid = await outcome(Rig(KINDS[manifest["kind"]]).create(without_nulls(manifest))) == (200, set())
        if not is_valid or path.endswith("]"):
            continue
        rig = await stored_earlier(manifest)
        for number, (way, send) in enumerate(UPDATES.items()):
            labelled = manifest | {"metadata": manifest["metadata"] | {"labels": {"update": str(number)}}}
            if (found := await outcome(send(rig, labelled))) != (200, set()):
                wrong[path, way] = found

    assert wrong == {}


async def test_a_budget_may_keep_its_empty_limits() -> None:
    manifest = example("Quota", spec={"scope": "project", "metrics": None, "budget": {"metrics": {"cpu": "1"}}})
    rig = await stored_earlier(manifest)
    manifest["spec"]["contact"] = "ada@example.com"

    await apply(rig, manifest)

    assert rig.stored("a")["spec"]["contact"] == "ada@example.com"


async def test_only_the_price_that_lacks_a_value_may_repeat_it() -> None:
    def meter(*prices) -> Object:
        return example("Meter", spec={"namespaceSelector": {}, "prices": list(prices)})

    cpu = {"metric": "requests.cpu", "perHour": "1", "nodeLabels": None}
    spot = cpu | {"perHour": "0.1"}
    pods = {"metric": "pods", "perHour": "1"}
    rig = await stored_earlier(meter(cpu))

    with raises_status(403, causes=[("spec.prices[0].nodeLabels", "FieldValueRequired")]):
        await apply(rig, meter(spot, cpu))
    await apply(rig, meter(pods, cpu))
    await apply(rig, meter(pods, cpu | {"perHour": "2"}))

    assert [price["perHour"] for price in rig.stored("pods")["spec"]["prices"]] == ["1", "2"]


async def test_a_new_machine_type_needs_its_values() -> None:
    rig = Rig(KINDS["CloudProfile"])
    profile = profile_of("aws")
    await rig.create(profile)
    added = {"name": "large", "cpu": "8", "memory": "32Gi", "gpu": None}
    profile["spec"]["aws"]["constraints"]["machineTypes"].insert(0, added)

    with raises_status(403, 0, causes=[("spec.aws.constraints.machineTypes[0].gpu", "FieldValueRequired")]):
        await replace(rig, profile)


async def test_empty_lists_and_maps_are_values() -> None:
    rig = Rig()
    selector = {"matchLabels": {}, "matchExpressions": []}

    await rig.create(example("Quota", spec={"scope": "shared", "metrics": {}, "namespaceSelector": selector}))

    assert rig.stored("a")["spec"]["namespaceSelector"] == selector


END = "2099-01-01T00:00:00Z"
EXPIRING = {
    "QuotaClaim": a_claim("a", namespace=NAMESPACE, binding=None, expirationTime=END),
    "QuotaRequest": a_request(name="a", namespace=NAMESPACE, metrics={"cpu": "1"}, until=END),
}


@pytest.mark.parametrize("kind", EXPIRING)
@pytest.mark.parametrize("value", [None, ""])
async def test_an_empty_expiration_time_is_refused(kind, value) -> None:
    empty = emptied(EXPIRING[kind], "spec", "expirationTime", value=value)
    rig = Rig(KINDS[kind])

    for way, send in CREATES.items():
        assert await outcome(send(rig, empty)) == (422, {"spec.expirationTime"}), way
    await apply(rig, EXPIRING[kind])
    for way, send in UPDATES.items():
        code, fields = await outcome(send(rig, empty))
        assert (code, "spec.expirationTime" in fields) == (403, True), way

    assert rig.stored("a")["spec"]["expirationTime"] == END


@pytest.mark.parametrize("kind", EXPIRING)
async def test_an_object_without_an_end_may_repeat_its_empty_expiration_time(kind) -> None:
    manifest = emptied(EXPIRING[kind], "spec", "expirationTime")
    rig = await stored_earlier(manifest)

    for number, (way, send) in enumerate(UPDATES.items()):
        labelled = manifest | {"metadata": manifest["metadata"] | {"labels": {"update": str(number)}}}
        assert await outcome(send(rig, labelled)) == (200, set()), way


async def test_a_merge_patch_removes_the_end_of_a_claim() -> None:
    rig = Rig(KINDS["QuotaClaim"])
    await rig.create(as_kubectl_applies(EXPIRING["QuotaClaim"]))

    await rig.patch("a", merging({"spec": {"expirationTime": None}}))

    assert "expirationTime" not in rig.stored("a")["spec"]


@pytest.mark.parametrize("condition", [{"nodeLabels": {"pool": "spot"}}, {"cluster": "east"}])
@pytest.mark.parametrize("metric", [{}, {"metric": ""}])
async def test_a_price_without_a_metric_is_only_refused_for_that(metric, condition) -> None:
    meter = example("Meter", spec={"namespaceSelector": {}, "prices": [{"perHour": "1", **metric, **condition}]})

    assert await outcome(Rig(KINDS["Meter"]).create(meter)) == (422, {"spec.prices[0].metric"})


@pytest.mark.parametrize(
    ("aws", "status"),
    [({"workers": [{}] * 830_000}, 422), ({"zones": ["a"] * 600_000}, 422), ({"workers": [{}] * 80_000}, 200)],
    ids=["groups", "zones", "groups within the size limit"],
)
async def test_a_huge_manifest_in_the_annotation_costs_about_as_much_as_parsing_it(aws, status) -> None:
    resource = KINDS["Shoot"]
    text = encode({"kind": None, "spec": {"cloud": {"aws": aws}}})
    annotated = a_shoot("a", namespace=NAMESPACE)
    annotated["metadata"]["annotations"] = {LAST_APPLIED: text.decode()}
    attributes = CreateAttributes(resource, NAMESPACE, "a", UserInfo("alice"), annotated)

    assert times_longer(lambda: empty_fields.check(attributes), lambda: decode_json(text)) < 8
    assert await outcome(Rig(resource).create(annotated)) == (
        status,
        {"metadata.annotations"} if status == 422 else set(),
    )


async def test_in_a_merge_patch_null_removes_a_field() -> None:
    rig = Rig()
    await rig.create(as_kubectl_applies(EXAMPLES["bound-quota"]))

    await rig.patch("a", merging({"spec": dict.fromkeys(("budget", "machineTypes", "clusterLifetimeDays"))}))

    assert rig.stored("a")["spec"].keys().isdisjoint({"budget", "machineTypes", "clusterLifetimeDays"})
