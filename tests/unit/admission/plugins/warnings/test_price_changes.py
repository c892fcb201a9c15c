"""The estimate of what running objects would cost at other prices."""

from collections.abc import AsyncIterator
from unittest.mock import AsyncMock

import pytest

from admission.attributes import UpdateAttributes
from admission.chain import Chain
from admission.meter_pricing.price_change import PriceChange
from admission.plugins.warnings.price_changes import PriceChangeWarnings
from apis.garden.v1beta1.metering.meter import METER, RESOURCE_CLAIMS
from apis.meta.types.quantity import NANOS
from apis.meta.user import UserInfo
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_meter

GPU = "requests.nvidia.com/gpu"
DEVICES = "gpu.nvidia.com.deviceclass.resource.k8s.io/devices"


def a_price(per_hour: str, metric: str = GPU, **node_labels: str) -> Object:
    return {"metric": metric, "perHour": per_hour, "nodeLabels": node_labels}


def a_pod(running: dict[str, str], resource: str = "pods", **node_labels: str | None) -> Object:
    reference = {"cluster": "east", "resource": resource, "name": "train"}
    claim = a_claim(metrics={GPU: "8", "cost": "99"}, binding=None, objectRef=reference)
    labels = [{"key": key} | ({"value": value} if value else {}) for key, value in node_labels.items()]
    return claim | {"status": {"running": running, "node": {"labels": labels}}}


def change_of(meter: Object, prices: list[Object], *claims: Object) -> PriceChange:
    change = PriceChange(meter, prices, {})
    for claim in claims:
        change.add(claim)
    return change


def test_only_the_running_objects_of_the_meter_count_at_the_prices_of_their_nodes() -> None:
    change = change_of(
        a_meter(prices=[a_price("5", type="h100"), a_price("1")]),
        [a_price("7", type="h100"), a_price("2")],
        a_pod({GPU: "2", "cost": "10"}, type="h100"),
        a_pod({GPU: "1", "cost": "1"}, type=None),
        a_pod({}),
        a_pod({GPU: "1", "cost": "100"}, "services"),
    )

    assert (change.objects, change.before, change.after) == (2, 11 * NANOS, 16 * NANOS)
    assert not list(change.warnings())


def test_the_cost_that_expressions_charge_stays() -> None:
    meter = a_meter(prices=[a_price("1")], charges=[{"metrics": "{'cost': 3}"}])

    assert change_of(meter, [a_price("2")], a_pod({GPU: "1", "cost": "4"})).after == 5 * NANOS


def test_pods_of_a_shoot_have_no_price() -> None:
    pod = a_pod({GPU: "1"})
    pod["spec"]["shootRef"] = {"name": "trial", "uid": "1"}

    assert change_of(a_meter(), [a_price("2")], pod).after == 0


@pytest.mark.parametrize(
    ("prices", "after"), [([a_price("9", type="h100"), a_price("2")], 9), ([a_price("9", "example.com/seats")], 0)]
)
def test_an_estimate_from_incomplete_claims_has_a_warning(prices: list[Object], after: int) -> None:
    change = change_of(a_meter(), prices, a_pod({GPU: "1"}))

    assert change.after == after * NANOS
    assert len(list(change.warnings())) == 1


@pytest.mark.parametrize(
    ("name", "metric", "after"), [("pods", GPU, 12), (RESOURCE_CLAIMS, DEVICES, 12), (RESOURCE_CLAIMS, "a.io/b", 8)]
)
def test_the_gpus_of_resource_claims_count_once_at_the_most_specific_price(name, metric, after) -> None:
    specs: Object = {"pods": {"prices": [a_price("2")]}, RESOURCE_CLAIMS: {}}
    change = PriceChange(a_meter(name, **specs[name]), [a_price("3", metric)], specs)

    for running in ({DEVICES: "4", GPU: "4", "cost": "8"}, {DEVICES: "4"}):
        claim = a_pod(running, "resourceclaims")
        claim["spec"]["objectRef"]["group"] = "resource.k8s.io"
        change.add(claim)

    assert (change.objects, change.before, change.after) == (1, 8 * NANOS, after * NANOS)


@pytest.mark.parametrize("name", ["pods", RESOURCE_CLAIMS])
def test_a_device_of_a_class_with_an_extended_resource_is_estimated_once(name: str) -> None:
    metrics = {"pods": "requests.example.com/fpga", RESOURCE_CLAIMS: "fpga.deviceclass.resource.k8s.io/devices"}
    specs: Object = {"pods": {"prices": [a_price("2", metrics["pods"])]}, RESOURCE_CLAIMS: {}}
    change = PriceChange(a_meter(name, **specs[name]), [a_price("3", metrics[name])], specs)
    claim = a_pod(dict.fromkeys(metrics.values(), "4") | {"cost": "8"}, "resourceclaims")
    claim["spec"]["objectRef"]["group"] = "resource.k8s.io"

    change.add(claim)

    assert (change.before, change.after) == (8 * NANOS, 12 * NANOS)


class OnePod:
    """Has the claim of one running pod. Only the operator may list the bills of all namespaces."""

    async def claims(self) -> AsyncIterator[Object]:
        yield a_pod({GPU: "2", "cost": "2"})

    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        return user.name == "operator" or (verb, group, resource, namespace, name) != (
            "list",
            METER.group,
            "bills",
            "",
            "",
        )


async def warnings_for(user: str, price: str, *, dry_run: bool = True) -> list[str]:
    new = a_meter(prices=[a_price(price)])
    attributes = UpdateAttributes(
        METER, "", "pods", UserInfo(user), new, a_meter(prices=[a_price("1")]), dry_run=dry_run
    )
    clusters = AsyncMock()
    clusters.metering.return_value.meters = {}
    await Chain(validating=[PriceChangeWarnings(OnePod(), clusters, OnePod(), "EUR")]).validate(attributes)
    return attributes.warnings


async def test_a_dry_run_shows_the_effect_of_new_prices_to_those_who_may_read_the_bill() -> None:
    assert await warnings_for("operator", "3") == [
        "at these prices, 1 running object would cost 6.00 EUR per hour instead of 2.00 EUR"
    ]
    assert await warnings_for("stranger", "3") == []
    assert await warnings_for("operator", "1") == []
    assert await warnings_for("operator", "3", dry_run=False) == []


@pytest.mark.parametrize(("cluster", "after"), [("east", 7), ("west", 2)])
def test_a_clusters_price_changes_only_the_objects_in_that_cluster(cluster: str, after: int) -> None:
    prices = [a_price("7") | {"cluster": cluster}, a_price("2")]

    assert change_of(a_meter(), prices, a_pod({GPU: "1"})).after == after * NANOS


class PodsOnNodes(OnePod):
    """Has a pod on a spot node with an A100, and one on another node with a T4."""

    async def claims(self) -> AsyncIterator[Object]:
        yield a_pod({GPU: "1", "cost": "5"}, type="a100", spot="true")
        yield a_pod({GPU: "1", "cost": "1"}, type="t4", spot=None)


async def warnings_for_added(price: Object) -> list[str]:
    old = [a_price("5", type="a100"), a_price("1")]
    new = a_meter(prices=[old[0], price, old[1]])
    attributes = UpdateAttributes(METER, "", "pods", UserInfo("operator"), new, a_meter(prices=old), dry_run=True)
    clusters = AsyncMock()
    clusters.metering.return_value.meters = {}
    await Chain(validating=[PriceChangeWarnings(PodsOnNodes(), clusters, OnePod(), "EUR")]).validate(attributes)
    return attributes.warnings


@pytest.mark.parametrize(
    ("labels", "facts"), [({"type": "T4"}, ["type=a100", "type=t4"]), ({"spot": "true"}, ["1st price", "first"])]
)
async def test_a_price_that_no_running_pod_would_pay_gets_the_reason(labels: dict[str, str], facts: list[str]) -> None:
    estimate, reason = await warnings_for_added(a_price("2", GPU, **labels))

    assert mentions(estimate, "still", "6.00 EUR")
    assert mentions(reason, "spec.prices[1]", *facts)


@pytest.mark.parametrize("labels", [{"type": "t4"}, {"unrecorded": "true"}])
async def test_a_price_that_a_running_pod_may_pay_is_not_questioned(labels: dict[str, str]) -> None:
    warnings = await warnings_for_added(a_price("2", GPU, **labels))

    assert mentions(warnings[0], "7.00 EUR", "6.00 EUR")
    assert not any(mentions(warning, "spec.prices[1]") for warning in warnings)
