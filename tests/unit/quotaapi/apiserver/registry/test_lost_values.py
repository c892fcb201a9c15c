"""An update that drops a stored value is refused if that is never meant, and gets a warning if it may be."""

import pytest

from apis.garden.v1beta1.register import CLOUD_PROFILE, METER, RESOURCES, SHOOT_LIMIT_RANGE
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig, merging
from tests.helpers.objects.builders import a_binding, a_meter, a_quota, an_object
from tests.helpers.status_errors import raises_status

BINDINGS = [resource for resource in RESOURCES if resource.kind.endswith("SecretBinding")]
GPU = {"name": "gpu", "cpu": "2", "memory": "8Gi", "gpu": 1, "pricePerHour": "3.00"}
SMALL = {"name": "small", "cpu": "2", "memory": "8Gi", "gpu": "0", "pricePerHour": "0"}
DISK = {"name": "gp2", "class": "standard", "pricePerGiHour": "0.01"}
STAGE = {"key": "stage", "operator": "In", "values": ["dev"]}


def types(**lists) -> Object:
    return {"spec": {"aws": {"constraints": lists}}}


def without(item, *fields) -> Object:
    return {name: value for name, value in item.items() if name not in fields}


async def with_profile() -> Rig:
    rig = Rig(CLOUD_PROFILE)
    await rig.create(an_object("CloudProfile", name="a", **types(machineTypes=[SMALL, GPU], volumeTypes=[DISK])))
    return rig


@pytest.mark.parametrize(
    ("name", "item", "field"),
    [("machineTypes", GPU, "gpu"), ("machineTypes", GPU, "pricePerHour"), ("volumeTypes", DISK, "pricePerGiHour")],
)
async def test_a_type_that_stays_keeps_its_gpus_and_its_price(name, item, field) -> None:
    rig = await with_profile()

    causes = [(f"spec.aws.constraints.{name}[0].{field}", "FieldValueRequired")]
    with raises_status(403, item[field], 0, causes=causes):
        await rig.patch("a", merging(types(**{name: [without(item, field)]})))
    await rig.patch("a", merging(types(**{name: [item | {field: 0}]})))


async def test_a_whole_type_and_an_amount_of_zero_can_be_removed() -> None:
    rig = await with_profile()
    remaining = types(machineTypes=[without(SMALL, "gpu", "pricePerHour")], volumeTypes=[])

    await rig.patch("a", merging(remaining))

    assert rig.stored("a")["spec"] == remaining["spec"]


@pytest.mark.parametrize("rest", [{}, {"storage": {"size": "500Gi"}}], ids=["storage", "class"])
async def test_only_an_empty_storage_takes_the_class_from_a_type_that_stays(rest) -> None:
    rig = await with_profile()
    await rig.patch("a", merging(types(machineTypes=[GPU | {"storage": {"class": "premium", "size": "500Gi"}}])))

    causes = [("spec.aws.constraints.machineTypes[0].storage.class", "FieldValueRequired")]
    with raises_status(403, "premium", "{}", causes=causes):
        await rig.patch("a", merging(types(machineTypes=[GPU | rest])))
    [warning] = (await rig.patch("a", merging(types(machineTypes=[GPU | {"storage": {}}])))).warnings

    assert mentions(warning, "storage.premium", "removed")


@pytest.mark.parametrize("resource", BINDINGS, ids=lambda resource: resource.kind)
async def test_only_an_empty_list_takes_all_quotas_from_a_binding(resource) -> None:
    rig = Rig(resource)
    binding = a_binding(name="a", namespace=NAMESPACE, kind=resource.kind, quotas=["q"])
    await rig.apply(binding, "me")

    with raises_status(403, "[]", causes=[("quotas", "FieldValueRequired")]):
        await rig.apply(without(binding, "quotas"), "me")
    with raises_status(403, "[]"):
        await rig.patch("a", merging({"quotas": None}))
    await rig.apply(binding | {"quotas": []}, "me")
    await rig.apply(without(binding, "quotas"), "me")

    assert not rig.stored("a").get("quotas")


async def with_quota(parent=None, **spec) -> Rig:
    rig = Rig()
    quota = a_quota(name="a", scope="project", parent=parent)
    await rig.create(quota | {"spec": quota["spec"] | spec})
    return rig


@pytest.mark.parametrize(
    ("parent", "selector", "patch"),
    [
        (None, {"matchLabels": {"team": "a"}}, {"namespaceSelector": {"matchLabels": None}}),
        (None, {"matchLabels": {"team": "a"}}, {"namespaceSelector": {"matchLabels": {"team": None}}}),
        (None, {"matchExpressions": [STAGE]}, {"namespaceSelector": {"matchExpressions": []}}),
        ("top/all", {}, {"parentRef": None}),
        ("top/all", {"matchLabels": {"team": "a"}}, {"parentRef": None, "namespaceSelector": {"matchLabels": None}}),
    ],
)
async def test_an_update_cannot_make_a_quota_select_every_namespace(parent, selector, patch) -> None:
    rig = await with_quota(parent, namespaceSelector=selector)

    with raises_status(403, "kubernetes.io/metadata.name", causes=[("spec.namespaceSelector", "FieldValueForbidden")]):
        await rig.patch("a", merging({"spec": patch}))


async def test_a_quota_that_selects_every_namespace_can_be_changed() -> None:
    rig = await with_quota(namespaceSelector={})

    written = await rig.patch("a", merging({"spec": {"contact": "ada", "namespaceSelector": {"matchLabels": {}}}}))

    assert not written.warnings


@pytest.mark.parametrize(
    ("parent", "selector", "removed"),
    [
        (None, {"matchLabels": None}, ["team"]),
        (None, {"matchExpressions": None}, ["stage"]),
        ("top/all", {"matchLabels": None, "matchExpressions": None}, ["stage", "team"]),
        (None, {"matchLabels": {"team": "b", "site": "east"}}, []),
        (None, {"matchLabels": {"stage": "dev"}, "matchExpressions": None}, []),
    ],
)
async def test_a_warning_names_each_label_that_a_selector_loses(parent, selector, removed) -> None:
    rig = await with_quota(parent, namespaceSelector={"matchLabels": {"team": "a"}, "matchExpressions": [STAGE]})

    written = await rig.patch("a", merging({"spec": {"namespaceSelector": selector}}))

    for warning, label in zip(written.warnings, removed, strict=True):
        assert mentions(warning, "spec.namespaceSelector", label, "removed")


@pytest.mark.parametrize("allowed", [["small"], []])
async def test_removing_the_machine_types_gets_a_warning(allowed) -> None:
    rig = await with_quota(machineTypes=allowed)

    [warning] = (await rig.patch("a", merging({"spec": {"machineTypes": None}}))).warnings

    assert mentions(warning, "spec.machineTypes", "removed")
    assert not (await rig.patch("a", merging({"spec": {"contact": "ada"}}))).warnings


async def test_a_warning_names_each_bound_that_a_limit_range_loses() -> None:
    rig = Rig(SHOOT_LIMIT_RANGE)
    limits = [{"type": "Shoot", "max": {"cpu": "8", "gpu": "0"}}, {"type": "Worker", "min": {"machines": "1"}}]
    await rig.create(an_object("ShootLimitRange", name="a", namespace=NAMESPACE, spec={"limits": limits}))

    written = await rig.patch("a", merging({"spec": {"limits": [{"type": "Shoot", "max": {"cpu": "9"}}]}}))

    gpus, machines = written.warnings
    assert mentions(gpus, "max", "gpu", "Shoot", "removed")
    assert mentions(machines, "min", "machines", "Worker", "removed")


async def test_a_warning_names_the_prices_and_charges_that_a_meter_loses() -> None:
    rig = Rig(METER)
    prices = [{"metric": metric, "perHour": "1"} for metric in ("requests.cpu", "pods")]
    await rig.create(a_meter(action="Warn", prices=prices, charges=[{"metrics": "{'example.com/seats': 1}"}]))

    written = await rig.patch("pods", merging({"spec": {"prices": prices[1:], "charges": None}}))

    price, charges = written.warnings
    assert mentions(price, "price", "requests.cpu", "removed")
    assert mentions(charges, "spec.charges", "removed")


async def test_a_warning_names_the_weights_that_a_meter_loses() -> None:
    rig = Rig(METER)
    await rig.create(a_meter(action="Warn", gpuWeights={"nvidia.com/gpu.shared": "0.5"}))

    [warning] = (await rig.patch("pods", merging({"spec": {"gpuWeights": None}}))).warnings

    assert mentions(warning, "spec.gpuWeights", "nvidia.com/gpu.shared", "removed")


async def test_removing_the_lifetime_gets_a_warning_even_without_shoots() -> None:
    rig = await with_quota(clusterLifetimeDays=7)

    [warning] = (await rig.patch("a", merging({"spec": {"clusterLifetimeDays": None}}))).warnings

    assert mentions(warning, "spec.clusterLifetimeDays", "removed")


@pytest.mark.parametrize(("action", "effect"), [("Evict", "evicts pods"), ("Expire", "deletes clusters")])
async def test_a_budget_that_falls_back_to_deny_gets_a_warning(action, effect) -> None:
    budget = {"metrics": {"cpu": "100"}, "whenSpent": action}
    rig = await with_quota(namespaceSelector={"matchLabels": {"team": "a"}}, metrics={"cpu": "4"}, budget=budget)

    written = await rig.patch("a", merging({"spec": {"budget": {"whenSpent": None, "gracePeriod": None}}}))

    [warning] = written.warnings
    assert mentions(warning, "spec.budget.whenSpent", effect, "only refuses")
    assert not (await rig.patch("a", merging({"spec": {"contact": "ada"}}))).warnings


async def test_a_selectors_label_that_becomes_an_empty_string_gets_a_warning() -> None:
    rig = await with_quota(namespaceSelector={"matchLabels": {"team": "a", "paid": ""}})

    written = await rig.patch("a", merging({"spec": {"namespaceSelector": {"matchLabels": {"team": ""}}}}))

    [warning] = written.warnings
    assert mentions(warning, "spec.namespaceSelector.matchLabels[team]", "empty")


@pytest.mark.parametrize(("name", "item"), [("machineTypes", GPU), ("volumeTypes", DISK)])
async def test_a_retired_type_that_loses_its_flag_gets_a_warning(name, item) -> None:
    rig = await with_profile()

    async def warnings(**flag) -> list[str]:
        return list((await rig.patch("a", merging(types(**{name: [item | flag]})))).warnings)

    assert await warnings(usable=False) == []
    [warning] = await warnings()
    assert mentions(warning, f"spec.aws.constraints.{name}[0].usable", item["name"], "removed")
    assert await warnings(usable=False) == await warnings(usable=True) == await warnings() == []


async def test_a_price_that_loses_its_unit_gets_a_warning() -> None:
    rig = Rig(METER)
    price = {"metric": "requests.cpu", "perHour": "1"}
    await rig.create(a_meter(action="Warn", prices=[price | {"per": "100m"}]))

    async def warnings(**fields) -> list[str]:
        return list((await rig.patch("pods", merging({"spec": {"prices": [price | fields]}}))).warnings)

    [warning] = await warnings()
    assert mentions(warning, "spec.prices[0].per", "removed", "1/100m")
    assert await warnings(per="1") == await warnings() == await warnings(perHour="0.5") == []
