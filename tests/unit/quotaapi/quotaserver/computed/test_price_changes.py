"""The estimate of what running objects would cost at other prices."""

from urllib.parse import urlencode

import pytest

from admission.meter_pricing.price_change import PriceChange
from apis.meta.encoding.codec import encode
from apis.meta.errors import StatusError
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from tests.builders import a_claim, a_meter
from tests.unit.quotaapi.quotaserver.computed.world import a_world

GPU = "requests.nvidia.com/gpu"


def a_price(per_hour: str, metric: str = GPU, **node_labels: str) -> Object:
    return {"metric": metric, "perHour": per_hour, "nodeLabels": node_labels}


def a_pod(running: dict[str, str], resource: str = "pods", **node_labels: str | None) -> Object:
    reference = {"cluster": "east", "resource": resource, "name": "train"}
    claim = a_claim(metrics={GPU: "8", "cost": "99"}, binding=None, objectRef=reference)
    labels = [
        {"key": key} | ({"value": value} if value else {}) for key, value in node_labels.items()
    ]
    return claim | {"status": {"running": running, "node": {"labels": labels}}}


def change_of(meter: Object, prices: list[Object], *claims: Object) -> PriceChange:
    change = PriceChange(meter, prices)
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
    ("prices", "after"),
    [([a_price("9", type="h100"), a_price("2")], 9), ([a_price("9", "example.com/seats")], 0)],
)
def test_an_estimate_from_incomplete_claims_has_a_warning(prices: list[Object], after: int) -> None:
    change = change_of(a_meter(), prices, a_pod({GPU: "1"}))

    assert change.after == after * NANOS
    assert len(list(change.warnings())) == 1


@pytest.mark.parametrize(
    ("meter", "prices", "parameter"),
    [
        ("", "[]", "meter"),
        ("services", "[]", "meter"),
        ("pods", "", "prices"),
        ("pods", "null", "prices"),
        ("pods", "[3]", "prices"),
        ("pods", '[{"metric": "cpu", "perHour": "1", "labels": {}}]', "prices"),
        ("pods", encode([a_price("a lot")]).decode(), "prices"),
        ("pods", encode([a_price("1", type="h100")]).decode(), "prices"),
    ],
)
async def test_invalid_prices_are_refused(meter: str, prices: str, parameter: str) -> None:
    async with a_world() as world:
        await world.have(a_meter())
        with pytest.raises(StatusError, match=f"invalid {parameter} ") as raised:
            await world.bill(urlencode({"meter": meter, "prices": prices}))

    assert raised.value.code == 400
