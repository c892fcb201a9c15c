"""Every kind of write reports the unknown fields in the spec of a Shoot or CloudProfile."""

from collections.abc import Iterator
from typing import Any

import pytest

from apis.garden.v1beta1.register import CLOUD_PROFILE, QUOTA, SHOOT
from apis.meta.encoding.codec import deep_copy, encode
from apis.meta.errors import StatusError
from apis.meta.resource import Resource
from apis.meta.schema.structural import ListOf, SchemaNode, Struct
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig, merging
from tests.helpers.objects.builders import a_profile, a_quota, a_shoot, a_worker
from tests.helpers.status_errors import raises_status

PATH = "spec.aws.constraints.machineTypes[0].gpus"
TOLD = f'unknown field "{PATH}" (it is ignored; did you mean "gpu"?)'
REFUSED = (
    'CloudProfile in version "v1beta1" cannot be handled as a CloudProfile: '
    f'strict decoding error: unknown field "{PATH}" (did you mean "gpu"?)'
)


def misspelt(**metadata: object) -> Object:
    profile: Object = deep_copy(a_profile(name="a"))
    profile["spec"]["aws"]["constraints"]["machineTypes"][0]["gpus"] = "8"
    profile["metadata"] |= metadata
    return profile


def machine(rig: Rig) -> Object:
    stored = rig.stored("a")
    assert stored is not None
    found: Object = stored["spec"]["aws"]["constraints"]["machineTypes"][0]
    return found


async def test_a_create_refuses_it_when_strict() -> None:
    with pytest.raises(StatusError) as caught:
        await Rig(CLOUD_PROFILE).create(misspelt(), field_validation="Strict")

    assert (caught.value.code, caught.value.message) == (400, REFUSED)


@pytest.mark.parametrize(("validation", "warnings"), [("Warn", (TOLD,)), ("Ignore", ())])
async def test_without_strict_validation_an_unknown_field_is_kept(validation: str, warnings: tuple[str, ...]) -> None:
    rig = Rig(CLOUD_PROFILE)

    written = await rig.create(misspelt(), field_validation=validation)

    assert written.warnings == warnings
    assert machine(rig)["gpus"] == "8"


async def test_a_put_may_keep_a_stored_unknown_field() -> None:
    rig = Rig(CLOUD_PROFILE)
    await rig.create(misspelt(), field_validation="Ignore")
    version = str(rig.backend.records[rig.key("a")].resource_version)

    assert (await rig.update(misspelt(resourceVersion=version), field_validation="Strict")).warnings == ()


async def test_a_patch_reports_only_the_unknown_fields_that_it_adds() -> None:
    rig = Rig(CLOUD_PROFILE)
    await rig.create(misspelt(), field_validation="Ignore")
    label = merging({"metadata": {"labels": {"a": "b"}}})

    def rename(obj: Object) -> Object:
        types = obj["spec"]["aws"]["constraints"]["machineTypes"]
        types.insert(0, {**types[1], "name": "new"})
        return obj

    def more(obj: Object) -> Object:
        obj["spec"]["aws"]["constraints"]["machineTypes"][0]["gpus"] = "9"
        return obj

    def other(obj: Object) -> Object:
        obj["spec"]["aws"]["constraints"]["machineTypes"][0]["useable"] = False
        return obj

    assert (await rig.patch("a", label, field_validation="Strict")).warnings == ()
    with pytest.raises(StatusError, match='"usable"') as caught:
        await rig.patch("a", other, field_validation="Strict")
    assert caught.value.code == 400
    for transform in (more, rename):
        assert (await rig.patch("a", transform, field_validation="Strict")).warnings == ()
    assert mentions((await rig.patch("a", other)).warnings[0], '"usable"')


@pytest.mark.parametrize("exists", [False, True])
async def test_an_apply_refuses_unknown_fields_unless_they_are_stored(exists: bool) -> None:
    rig = Rig(CLOUD_PROFILE)
    if exists:
        await rig.create(a_profile(name="a"))

    with pytest.raises(StatusError) as caught:
        await rig.apply(misspelt(), "me", force=True)
    silent = await rig.apply(misspelt(), "me", force=True, field_validation="Ignore")
    again = await rig.apply(misspelt(), "me", force=True, field_validation="Strict")

    assert (caught.value.code, caught.value.message) == (400, REFUSED)
    assert silent.warnings == again.warnings == ()
    assert machine(rig)["gpus"] == "8"


async def test_only_a_warning_says_that_the_field_is_ignored() -> None:
    rig = Rig(SHOOT)
    await rig.create(with_worker())
    changed = rig.objects["a"] | {"spec": with_worker(maxSurg=2)["spec"]}
    patch = merging({"spec": changed["spec"]})

    with pytest.raises(StatusError, match="maxSurge") as updated:
        await rig.update(changed, field_validation="Strict")
    with pytest.raises(StatusError, match="maxSurge") as patched:
        await rig.patch("a", patch, field_validation="Strict")
    [warning] = (await rig.patch("a", patch)).warnings

    assert "ignored" not in updated.value.message + patched.value.message
    assert "ignored" in warning


async def test_a_misspelled_required_field_is_reported_under_both_names() -> None:
    profile = misspelt()
    types = profile["spec"]["aws"]["constraints"]["machineTypes"]
    types[0]["cpus"] = types[0].pop("cpu")

    with pytest.raises(StatusError) as caught:
        await Rig(CLOUD_PROFILE).create(profile)

    [cause] = caught.value.status()["details"]["causes"]
    assert cause["field"] == "spec.aws.constraints.machineTypes[0].cpu"
    assert cause["reason"] == "FieldValueRequired"
    assert mentions(cause["message"], "cpus", "cpu")


WORKER = "spec.cloud.aws.workers[0]"


@pytest.mark.parametrize(
    ("change", "path", "meant"),
    [
        ({"auto_scaler_max": 9}, f"{WORKER}.auto_scaler_max", "autoScalerMax"),
        ({"diskSize": "9Gi"}, f"{WORKER}.diskSize", "volumeSize"),
        ({"machineTypes": "x"}, f"{WORKER}.machineTypes", "machineType"),
        ({"maxSurg": 30}, f"{WORKER}.maxSurg", "maxSurge"),
    ],
)
async def test_workers_of_shoots(change: dict[str, Any], path: str, meant: str) -> None:
    shoot = a_shoot(name="a", namespace=NAMESPACE, workers=[{**a_worker(), **change}])

    written = await Rig(SHOOT).create(shoot)

    [warning] = written.warnings
    assert mentions(warning, path, meant)


async def test_gardeners_other_fields_are_not_reported() -> None:
    more = {"maxSurge": 1, "labels": {}, "taints": [], "kubelet": {}}
    shoot = a_shoot(name="a", namespace=NAMESPACE, workers=[{**a_worker(), **more}])

    assert (await Rig(SHOOT).create(shoot, field_validation="Strict")).warnings == ()


@pytest.mark.parametrize("addon", ["nginxIngress", "nginx_ingress", "nginx-ingres", "nginx"])
async def test_the_addon_that_takes_a_load_balancer(addon: str) -> None:
    shoot = a_shoot(name="a", namespace=NAMESPACE)
    shoot["spec"]["addons"] = {addon: {"enabled": True}, "kube-lego": {"enabled": True}}

    [warning] = (await Rig(SHOOT).create(shoot)).warnings

    assert mentions(warning, f"spec.addons.{addon}", "nginx-ingress")


@pytest.mark.parametrize("validation", ["Ignore", "Warn", "Strict"])
@pytest.mark.parametrize(
    "cloud",
    [
        {"AWS": {"workers": [a_worker(maximum=500)]}},
        {"aw\N{LATIN SMALL LETTER LONG S}": {}},
        {"SecretBindingRef": {"name": "other"}},
        {"aws": {"workers": [a_worker() | {"maxsurge": 500}]}},
    ],
)
async def test_a_case_variant_of_a_declared_field_is_always_refused(cloud: Object, validation: str) -> None:
    shoot = a_shoot(name="a", namespace=NAMESPACE)
    shoot["spec"]["cloud"] |= cloud

    # Strict decoding comes first, and refuses the variant as an unknown field.
    refusal = "Forbidden: .*case-sensitive|strict decoding error"
    with pytest.raises(StatusError, match=refusal):
        await Rig(SHOOT).create(shoot, field_validation=validation)


async def test_a_stored_case_variant_may_stay_but_not_change() -> None:
    rig = Rig(SHOOT)
    await rig.create(a_shoot(name="a", namespace=NAMESPACE))
    rig.change_on_other_replica("a", lambda shoot: shoot["spec"]["cloud"].update(AWS={}))

    await rig.patch("a", merging({"metadata": {"labels": {"a": "b"}}}))
    with pytest.raises(StatusError, match=r"spec\.cloud\.AWS: Forbidden"):
        await rig.patch("a", merging({"spec": {"cloud": {"AWS": {"workers": []}}}}))


async def test_data_volumes_get_one_warning() -> None:
    rig = Rig(SHOOT)
    worker = a_worker() | {"dataVolumes": [{"name": "data", "size": "16Ti"}]}

    created = await rig.create(a_shoot(name="a", namespace=NAMESPACE, workers=[worker]))
    labelled = await rig.patch("a", merging({"metadata": {"labels": {"a": "b"}}}))

    [warning] = created.warnings
    assert mentions(warning, f"{WORKER}.dataVolumes", "unknown")
    assert labelled.warnings == ()


def with_worker(**more: object) -> Object:
    return a_shoot(name="a", namespace=NAMESPACE, workers=[a_worker() | more])


async def test_the_error_says_once_what_to_do_about_names_that_resemble_no_field() -> None:
    with pytest.raises(StatusError) as caught:
        await Rig(SHOOT).create(with_worker(replicas=9, colour="red"), field_validation="Strict")

    message = caught.value.message
    assert mentions(message, f"{WORKER}.replicas", f"{WORKER}.colour")
    assert (message.count("indentation"), message.count("annotations")) == (1, 1)


def misplaced(node: SchemaNode, path: str) -> Iterator[tuple[str, object]]:
    """Yields a value with one unknown field for each object in the schema, together with that field's path."""
    if isinstance(node, ListOf):
        yield from ((inner, [value]) for inner, value in misplaced(node.items, f"{path}[0]"))
    elif isinstance(node, Struct):
        yield f"{path}.stray", {"stray": 1}
        for name, child in node.known_fields().items():
            yield from ((inner, {name: value}) for inner, value in misplaced(child, f"{path}.{name}"))


@pytest.mark.parametrize("resource", [SHOOT, CLOUD_PROFILE], ids=lambda resource: resource.kind)
async def test_a_patch_gets_a_400_for_an_unknown_field_anywhere_in_the_spec(resource: Resource) -> None:
    rig = Rig(resource)
    await rig.create(with_worker() if resource is SHOOT else a_profile(name="a"))

    for path, spec in misplaced(resource.schema.declaration.fields["spec"], "spec"):
        with raises_status(400, path):
            await rig.patch("a", merging({"spec": spec}), field_validation="Strict")


async def test_a_shoot_with_a_field_of_its_own_can_be_updated_in_every_way() -> None:
    rig = Rig(SHOOT)
    await rig.create(with_worker(colour="red"), field_validation="Ignore")
    strict = {"field_validation": "Strict"}

    written = [
        await rig.apply(with_worker(colour="red", autoScalerMax=2), "me", force=True, **strict),
        await rig.patch("a", merging({"metadata": {"labels": {"a": "b"}}}), **strict),
        await rig.update(rig.objects["a"] | {"status": {"seed": "east"}}, subresource="status", **strict),
        await rig.update(rig.objects["a"], **strict),
    ]

    assert [each.warnings for each in written] == [()] * 4
    assert rig.objects["a"]["spec"] == with_worker(colour="red", autoScalerMax=2)["spec"]


async def test_a_status_update_ignores_the_spec() -> None:
    rig = Rig(SHOOT)
    await rig.create(with_worker())
    outdated = with_worker(colour="red") | {"status": {"seed": "east"}}

    await rig.apply(outdated, "provisioner", subresource="status", field_validation="Strict")

    assert (rig.objects["a"]["spec"], rig.objects["a"]["status"]["seed"]) == (with_worker()["spec"], "east")


async def test_a_stored_field_only_excuses_the_same_name_in_the_same_place() -> None:
    rig = Rig(SHOOT)
    await rig.create(with_worker(machineImage={"name": "coreos", "arch": "arm"}))
    renamed = with_worker(machineImage={"name": "ubuntu", "arch": "arm"})

    assert (await rig.patch("a", merging({"spec": renamed["spec"]}))).warnings == ()
    with raises_status(400, "spec.arch"):
        await rig.patch("a", merging({"spec": {"arch": "arm"}}), field_validation="Strict")


@pytest.mark.parametrize("verb", ["apply", "create"])
@pytest.mark.parametrize(
    ("resource", "path"),
    [
        (QUOTA, ()),
        (QUOTA, ("metadata",)),
        (QUOTA, ("metadata", "labels")),
        (QUOTA, ("spec",)),
        (QUOTA, ("spec", "metrics")),
        (CLOUD_PROFILE, ("spec",)),
        (CLOUD_PROFILE, ("spec", "aws", "constraints")),
    ],
    ids=lambda value: ".".join(value) if isinstance(value, tuple) else value.kind,
)
async def test_an_error_abridges_a_very_long_key(resource: Resource, path: tuple[str, ...], verb: str) -> None:
    obj = deep_copy(a_quota(name="a", namespace=NAMESPACE) if resource is QUOTA else a_profile(name="a"))
    parent = obj
    for name in path:
        parent = parent.setdefault(name, {})
    parent["k" * 2_000_000] = [1]
    rig = Rig(resource)

    with pytest.raises(StatusError) as caught:
        await (rig.apply(obj, "tool") if verb == "apply" else rig.create(obj, field_validation="Strict"))

    assert caught.value.code in (400, 422)
    assert len(encode(caught.value.status())) < 50_000
    assert (path[-1] if path else "kkk") in caught.value.message
