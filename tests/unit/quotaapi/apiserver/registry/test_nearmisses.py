"""Every kind of write reports unknown fields that look like a misspelt field that quotas count."""

from typing import Any

import pytest

from apis.garden.v1beta1.register import CLOUD_PROFILE, SHOOT
from apis.meta.encoding.codec import deep_copy
from apis.meta.errors import StatusError
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig, merging
from tests.helpers.objects.builders import a_profile, a_shoot, a_worker

PATH = "spec.aws.constraints.machineTypes[0].gpus"
TOLD = f'unknown field "{PATH}" (it is ignored; did you mean "gpu"?)'
REFUSED = f'CloudProfile in version "v1beta1" cannot be handled as a CloudProfile: strict decoding error: {TOLD}'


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
async def test_without_strict_validation_a_near_miss_is_kept(validation: str, warnings: tuple[str, ...]) -> None:
    rig = Rig(CLOUD_PROFILE)

    written = await rig.create(misspelt(), field_validation=validation)

    assert written.warnings == warnings
    assert machine(rig)["gpus"] == "8"


async def test_a_put_warns_about_its_near_misses_even_if_they_are_stored() -> None:
    rig = Rig(CLOUD_PROFILE)
    await rig.create(misspelt(), field_validation="Ignore")
    version = str(rig.backend.records[rig.key("a")].resource_version)

    with pytest.raises(StatusError) as caught:
        await rig.update(misspelt(resourceVersion=version), field_validation="Strict")

    assert caught.value.code == 400
    assert mentions(caught.value.message, PATH, '"gpu"')


async def test_a_patch_warns_only_about_near_misses_that_it_adds() -> None:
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
    for transform, meant in ((more, '"gpu"'), (other, '"usable"')):
        with pytest.raises(StatusError, match=meant) as caught:
            await rig.patch("a", transform, field_validation="Strict")
        assert caught.value.code == 422
    assert (await rig.patch("a", rename, field_validation="Strict")).warnings == ()
    assert mentions((await rig.patch("a", other)).warnings[0], '"usable"')


@pytest.mark.parametrize("exists", [False, True])
async def test_an_apply_warns_about_near_misses_in_its_configuration(exists: bool) -> None:
    rig = Rig(CLOUD_PROFILE)
    if exists:
        await rig.create(a_profile(name="a"))

    with pytest.raises(StatusError) as caught:
        await rig.apply(misspelt(), "me", force=True, field_validation="Strict")
    written = await rig.apply(misspelt(), "me", force=True)
    silent = await rig.apply(misspelt(), "me", force=True, field_validation="Ignore")

    assert (caught.value.code, caught.value.message) == (400, REFUSED)
    assert written.warnings == (TOLD,)
    assert silent.warnings == ()
    assert machine(rig)["gpus"] == "8"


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


async def test_other_fields_of_a_shoot_are_not_near_misses() -> None:
    more = {"maxSurge": 1, "labels": {}, "taints": [], "zones": [], "kubelet": {}, "volumes": []}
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

    # Strict decoding comes first, and refuses the variant of a charged field as a near miss.
    refusal = 'Forbidden: .*case-sensitive|"maxSurge"'
    with pytest.raises(StatusError, match=refusal):
        await Rig(SHOOT).create(shoot, field_validation=validation)


async def test_a_stored_case_variant_may_stay_but_not_change() -> None:
    rig = Rig(SHOOT)
    await rig.create(a_shoot(name="a", namespace=NAMESPACE))
    rig.change_on_other_replica("a", lambda shoot: shoot["spec"]["cloud"].update(AWS={}))

    await rig.patch("a", merging({"metadata": {"labels": {"a": "b"}}}))
    with pytest.raises(StatusError, match=r"spec\.cloud\.AWS: Forbidden"):
        await rig.patch("a", merging({"spec": {"cloud": {"AWS": {"workers": []}}}}))


async def test_data_volumes_get_one_warning_that_they_count_for_nothing() -> None:
    rig = Rig(SHOOT)
    worker = a_worker() | {"dataVolumes": [{"name": "data", "size": "16Ti"}]}

    created = await rig.create(a_shoot(name="a", namespace=NAMESPACE, workers=[worker]))
    labelled = await rig.patch("a", merging({"metadata": {"labels": {"a": "b"}}}))

    [warning] = created.warnings
    assert mentions(warning, f"{WORKER}.dataVolumes", "ignored")
    assert labelled.warnings == ()
