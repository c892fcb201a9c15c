"""Settings that could never have their effect are refused: with 422 in a create, and with 403 in an update."""

from unittest.mock import AsyncMock, Mock

import pytest

from admission.chain import Chain
from admission.plugins.budget_period import BudgetPeriod
from admission.plugins.metering.meter_expressions import MeterExpressions
from admission.plugins.safeguards import Safeguards
from tests.helpers.clients.api import path_of
from tests.helpers.facts import mentions
from tests.helpers.objects.admission_examples import creating, updating
from tests.helpers.objects.builders import (
    a_binding,
    a_meter,
    a_metered_cluster,
    a_profile,
    a_quota,
    a_request,
    a_shoot,
    an_object,
)
from tests.helpers.status_errors import raises_status

MERGE = {"Content-Type": "application/merge-patch+json"}


def plugins(grace_seconds):
    clusters = AsyncMock(**{"metering.return_value": Mock(meters={}, clusters=())})
    return Chain(validating=[MeterExpressions(clusters), BudgetPeriod(AsyncMock(), grace_seconds), Safeguards()])


def a_budget(**budget):
    quota = a_quota(scope="project")
    quota["spec"]["budget"] = {"metrics": {"cpu": "3000"}, "period": "Month", **budget}
    return quota


def a_range(limit_type, setting, metric):
    limits = [{"type": limit_type, setting: {metric: "4"}}]
    return an_object("ShootLimitRange", name="range", namespace="garden-dev", spec={"limits": limits})


def a_price(metric, per):
    return a_meter(prices=[{"metric": metric, "perHour": "0.04", "per": per}])


def hibernating(enabled):
    shoot = a_shoot()
    shoot["spec"]["hibernation"] = {"enabled": enabled}
    return shoot


def with_storage(storage):
    return a_profile(name="other", machines={"big": {"cpu": "2", "memory": "8Gi", "storage": storage}})


def range_case(limit_type, setting, metric):
    return a_range(limit_type, setting, metric), a_range("Shoot", "max", "cpu"), f"spec.limits[0].{setting}[{metric}]"


def price_case(metric, per):
    return a_price(metric, per), a_meter(), "spec.prices[0].per"


def charge_case(key):
    wrong, right = (a_meter(charges=[{"metrics": "{'example.com/seats': 1}", **extra}]) for extra in ({key: ""}, {}))
    return wrong, right, f"spec.charges[0].{key}"


def a_reference(namespace):
    resources = [{"apiVersion": "v1", "resource": "configmaps"}]
    reference = {"name": "sizes", "resources": resources, "objectName": "'sizes'", "objectNamespace": namespace}
    return a_meter(references=[reference], charges=[{"metrics": "{'example.com/seats': 1}"}])


STORAGE = "spec.aws.constraints.machineTypes[0].storage"
REFUSED = {
    "daily-expire": (a_budget(period="Day", whenSpent="Expire"), a_budget(whenSpent="Expire"), "spec.budget.whenSpent"),
    "machines-of-a-machine": range_case("Machine", "max", "machines"),
    "least-machines-of-a-machine": range_case("Machine", "min", "machines"),
    "balancers-of-a-machine": range_case("Machine", "max", "loadbalancer"),
    "balancers-of-a-group": range_case("Worker", "max", "loadbalancer"),
    "ratio-of-a-machine": range_case("Machine", "maxLimitRequestRatio", "cpu"),
    "ratio-of-balancers": range_case("Shoot", "maxLimitRequestRatio", "loadbalancer"),
    "cpu-per-gi": price_case("requests.cpu", "1Gi"),
    "cpu-per-g": price_case("limits.cpu", "1G"),
    "gpu-per-ki": price_case("requests.nvidia.com/gpu", "1Ki"),
    "slice-per-gi": price_case("requests.nvidia.com/mig-1g.5gb", "1Gi"),
    "count-per-gi": price_case("count/deployments.apps", "1Gi"),
    "empty-times": charge_case("times"),
    "empty-for-each": charge_case("forEach"),
    "empty-namespace": (a_reference(""), a_reference("'platform'"), "spec.references[0].objectNamespace"),
    "quoted-hibernation": (hibernating("true"), hibernating(False), "spec.hibernation.enabled"),
    "numeric-hibernation": (hibernating(1), hibernating(False), "spec.hibernation.enabled"),
    "class-with-a-space": (with_storage({"class": "fast disk"}), with_storage({"class": "a"}), f"{STORAGE}.class"),
    "storage-as-text": (with_storage("premium"), with_storage({"class": "a"}), STORAGE),
}


@pytest.mark.parametrize(("wrong", "right", "field"), REFUSED.values(), ids=REFUSED)
async def test_a_setting_without_effect_is_refused(api, wrong, right, field):
    await api.have(a_profile(), a_binding())

    created = await api.create(wrong)
    await api.have(right)
    path = f"{path_of(right)}/{right['metadata']['name']}"
    updated = await api.request("PATCH", path, {"spec": wrong["spec"]}, headers=MERGE)

    assert (created.status, updated.status) == (422, 403)
    assert [cause[0] for cause in created.causes] == [cause[0] for cause in updated.causes] == [field]


@pytest.mark.parametrize(("wrong", "right", "field"), REFUSED.values(), ids=REFUSED)
async def test_a_stored_setting_without_effect_may_stay(wrong, right, field):
    plugin = plugins(24 * 3600)
    labelled = wrong | {"metadata": wrong["metadata"] | {"labels": {"team": "blue"}}}

    await plugin.validate(updating(labelled, wrong))
    with raises_status(403, field):
        await plugin.validate(updating(labelled, right))


async def test_the_servers_grace_decides_which_periods_can_expire_clusters():
    await plugins(23 * 3600).validate(creating(a_budget(period="Day", whenSpent="Expire")))
    with raises_status(422, "--lifetime-grace", 168):
        await plugins(168 * 3600).validate(creating(a_budget(period="Week", whenSpent="Expire")))


@pytest.mark.parametrize(
    "obj",
    [
        a_budget(period="Week", whenSpent="Expire"),
        a_budget(period="Once", whenSpent="Expire"),
        a_budget(period="Day"),
        a_range("Worker", "maxLimitRequestRatio", "machines"),
        a_range("Shoot", "max", "loadbalancer"),
        a_range("Machine", "min", "memory"),
        a_price("requests.cpu", "1000"),
        a_price("requests.memory", "1Gi"),
        a_price("example.com/traffic", "1Gi"),
        a_price("requests.sgx.intel.com/epc", "1Mi"),
        hibernating(True),
        with_storage({"size": "20Gi", "type": "default"}),
    ],
)
async def test_a_similar_setting_with_an_effect_is_stored(api, obj):
    await api.have(a_profile(), a_binding())

    assert (await api.create(obj)).status == 201


async def test_a_provisioner_cannot_report_a_hibernation_as_text(api):
    await api.have(a_profile(), a_binding(), hibernating(True))

    path = "namespaces/garden-dev/shoots/shoot/status"
    answer = await api.request("PATCH", path, {"status": {"hibernated": "true"}}, headers=MERGE)

    assert (answer.status, answer.causes) == (403, [("status.hibernated", "FieldValueTypeInvalid")])


async def test_a_period_cannot_change_under_a_grant_of_budget(api):
    await api.have(a_budget(), a_binding(quotas=["quota"]))
    await api.have(a_request(name="money", budget={"cpu": "600"}), a_request(name="cores", metrics={"cpu": "1"}))
    for name in ("money", "cores"):
        path = f"namespaces/garden-dev/quotarequests/{name}/approval"
        assert (await api.request("PATCH", path, {"decision": "Grant"}, headers=MERGE)).status == 200

    async def change(budget):
        return await api.patch("Quota", "garden-trial", "quota", {"spec": {"budget": budget}})

    daily = {"metrics": {"cpu": "100"}, "period": "Day"}
    refused = await change(daily)
    assert (refused.status, refused.causes) == (403, [("spec.budget.period", "FieldValueForbidden")])
    assert mentions(refused.message, "garden-dev/money")
    assert "cores" not in refused.message
    assert (await change({"metrics": {"cpu": "2000"}})).status == 200

    # A budget that got lost can always be put back, although nobody knows any more what its period was.
    assert (await change(None)).status == 200
    restored = await change({"metrics": {"cpu": "3000"}})
    assert restored.status == 200
    assert any(mentions(warning, "garden-dev/money") for warning in restored.warnings)

    await api.delete("QuotaRequest", "garden-dev", "money")
    assert (await change(daily)).status == 200


async def test_deleting_a_cluster_names_the_prices_for_it(api):
    price = {"metric": "requests.cpu", "perHour": "1"}
    await api.have(a_metered_cluster("east"), a_metered_cluster("west"))
    await api.have(a_meter(prices=[price | {"cluster": "east"}, price]))

    priced = await api.request("DELETE", "meteredclusters/east")
    other = await api.request("DELETE", "meteredclusters/west")

    assert any(mentions(warning, "pods", "requests.cpu", "east") for warning in priced.warnings)
    assert not any("price" in warning for warning in other.warnings)


async def test_emptying_a_label_in_a_meters_selector_causes_a_warning(api):
    await api.have(a_meter(namespaceSelector={"matchLabels": {"metered": "true"}}))

    patch = {"spec": {"namespaceSelector": {"matchLabels": {"metered": ""}}}}
    answer = await api.request("PATCH", "meters/pods", patch, headers=MERGE)

    assert mentions(" ".join(answer.warnings), "spec.namespaceSelector.matchLabels[metered]", "metered=true")
