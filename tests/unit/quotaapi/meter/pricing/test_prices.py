"""What a Meter's `spec.prices` make of an object, and the devices of a ResourceClaim."""

import pytest

from admission.plugins.metering.meter_expressions import unused_prices
from apis.meta.types.units import ZERO
from apis.meta.values import Object
from quotaapi.meter.pricing.price import Price
from quotaapi.meter.pricing.pricer import Pricer
from tests.helpers.objects.builders import a_meter, a_pod, a_shoot
from tests.helpers.objects.prices import STARTED, lookup_in, nanos, pod_price

CPU = {"metric": "requests.cpu", "perHour": "2"}
DEVICES = "gpu.deviceclass.resource.k8s.io/devices"


def test_a_priced_metric_is_counted_although_no_quota_names_it() -> None:
    prices = [{"metric": "requests.example.com/a", "perHour": "3"}]

    found = pod_price({"example.com/a": "2", "example.com/b": "1"}, STARTED, prices=prices)

    expected = nanos({"cost": 6, "requests.example.com/a": 2, "pods": 1, "count/pods": 1})
    assert found.charged(()) == found.spends(()) == expected


def test_prices_add_to_the_cost_of_expressions_also_on_a_node() -> None:
    prices = [CPU | {"perHour": "1", "nodeLabels": {"spot": ""}}, CPU]
    pricer = Pricer(a_meter(prices=prices, charges=[{"metrics": "{'cost': 10}"}]))
    admitted = pricer.price(a_pod("web", "dev", {"cpu": "1"}) | {"status": STARTED}, 0, lookup_in())

    for labels, cost in (({"spot": ""}, 11), ({"spot": None}, 12)):
        found = pricer.on_node(admitted, labels)
        assert found.usage["cost"] == found.running["cost"] == cost * 10**9


def test_a_pod_whose_expressions_fail_is_charged_its_prices() -> None:
    pricer = Pricer(a_meter(prices=[CPU], charges=[{"metrics": "fail('no')"}]))

    assert pricer.least_price(a_pod("web", "dev", {"cpu": "1"}), 0, ()).usage["cost"] == 2 * 10**9


def test_a_pod_that_waits_spends_nothing_and_a_finished_one_is_free() -> None:
    prices = [CPU, {"metric": "count/pods", "perHour": "1"}]

    waiting = pod_price({"cpu": "1"}, {}, prices=prices)
    finished = pod_price({"cpu": "1"}, STARTED | {"phase": "Failed"}, prices=prices)

    assert (waiting.usage["cost"], waiting.running) == (3 * 10**9, {})
    assert finished.usage == {}


@pytest.mark.parametrize("cpu", ["1e999", "8e18"])
def test_a_cost_that_is_too_large_is_cut_and_not_spent(cpu: str) -> None:
    found = pod_price({"cpu": cpu}, STARTED, prices=[CPU])

    assert found.usage["cost"] == (2**63 - 1) * 10**9
    assert "cost" not in found.running


def test_a_resource_claim_is_charged_the_worst_case_and_spends_what_is_allocated() -> None:
    def wanted(name: str, **more: object) -> Object:
        return {"name": name, "deviceClassName": "gpu", **more}

    requests = [
        {"name": "one", "exactly": {"deviceClassName": "gpu"}},
        {"name": "all", "exactly": {"deviceClassName": "gpu", "allocationMode": "All"}},
        {"name": "any", "firstAvailable": [wanted("a", count=4), wanted("b", count=2)]},
    ]
    claim = {"metadata": {}, "spec": {"devices": {"requests": requests}}}
    results = [{"request": name} for name in ("one", "all", "any/b", "any/b")]
    allocated = claim | {"status": {"allocation": {"devices": {"results": results}}}}
    meter = a_meter("resourceclaims.resource.k8s.io", prices=[{"metric": DEVICES, "perHour": "2"}])

    before, after = (Pricer(meter).price(obj, 0, lookup_in()) for obj in (claim, allocated))

    count = {"count/resourceclaims.resource.k8s.io": 1}
    assert before.usage == after.usage == nanos({DEVICES: 37, "cost": 74, **count})
    assert (before.running, after.running) == ({}, nanos({DEVICES: 4, "cost": 8, **count}))


@pytest.mark.parametrize(("name", "has_cost"), [("pods", False), ("nodes", False), ("services", True)])
def test_inside_a_shoot_the_machines_are_not_billed_twice(name: str, has_cost: bool) -> None:
    prices = [{"metric": f"count/{name}", "perHour": "1"}]
    meter = a_meter(name, prices=prices, charges=[{"metrics": "{'cost': 10}"}])
    obj = a_pod("web", "dev", {"cpu": "1"}) | {"status": STARTED}
    pricer = Pricer(meter, a_shoot())

    for found in (pricer.price(obj, 0, lookup_in()), pricer.least_price(obj, 0, ())):
        assert ("cost" in found.usage) == ("cost" in found.running) == has_cost
        assert f"count/{name}" in found.running
    assert Pricer(meter).price(obj, 0, lookup_in()).running["cost"] == 11 * 10**9


@pytest.mark.parametrize(
    ("device_class", "is_built_in"), [("gpu.nvidia.com", True), ("gpu.amd.com", True), ("gpu.invented.example", False)]
)
def test_the_common_gpus_of_resource_claims_are_spent_although_nothing_names_them(
    device_class: str, is_built_in: bool
) -> None:
    request = {"name": "one", "exactly": {"deviceClassName": device_class}}
    status = {"allocation": {"devices": {"results": [{"request": "one"}]}}}
    claim = {"metadata": {}, "spec": {"devices": {"requests": [request]}}, "status": status}

    found = Pricer(a_meter("resourceclaims.resource.k8s.io")).price(claim, 0, lookup_in())

    assert (f"{device_class}.deviceclass.resource.k8s.io/devices" in found.spends(())) == is_built_in


@pytest.mark.parametrize(("ordinary", "spent"), [(0, None), (1, 2 * 10**9)])
def test_devices_with_admin_access_spend_nothing(ordinary: int, spent: int | None) -> None:
    requests = [
        {"name": "watch", "exactly": {"deviceClassName": "gpu", "count": 8, "adminAccess": True}},
        {"name": "work", "exactly": {"deviceClassName": "gpu"}},
    ]
    results = [{"request": "watch", "adminAccess": True}] * 8 + [{"request": "work"}] * ordinary
    claim = {
        "metadata": {},
        "spec": {"devices": {"requests": requests[: 1 + ordinary]}},
        "status": {"allocation": {"devices": {"results": results}}},
    }
    meter = a_meter("resourceclaims.resource.k8s.io", prices=[{"metric": DEVICES, "perHour": "2"}])

    found = Pricer(meter).price(claim, 0, lookup_in())

    assert found.running.get("cost") == spent
    assert bool(found.running) == bool(ordinary)
    assert found.usage[DEVICES] == (8 + ordinary) * 10**9


def test_the_parts_of_a_cost_name_the_prices_that_applied() -> None:
    memory = {"metric": "requests.memory", "per": "1Gi", "perHour": "0.5"}
    unused = {"metric": "limits.cpu", "perHour": "9"}
    pricer = Pricer(a_meter(prices=[CPU | {"perHour": "1", "nodeLabels": {"spot": ""}}, CPU, memory, unused]))
    pod = a_pod("web", "dev", {"cpu": "3", "memory": "4Gi"}) | {"status": STARTED}

    found = pricer.on_node(pricer.price(pod, 0, lookup_in()), {"spot": "", "zone": "a"})

    parts = pricer.prices.parts(found.running, pricer.prices.on_node({"spot": ""}))
    assert [(part.metric, *part.price, part.quantity) for part in parts] == [
        ("requests.cpu", {"spot": ""}, 10**9, 10**9, 3 * 10**9),
        ("requests.memory", {}, 10**9 // 2, 2**30 * 10**9, 2**32 * 10**9),
    ]
    assert sum((part.cost for part in parts), ZERO) == found.running["cost"] == 5 * 10**9


def volume_price(storage_class: str, size: str, capacity: str, shoot: Object | None = None) -> Price:
    per_gibibyte = {
        "requests.storage": "0.00011",
        "cold.storageclass.storage.k8s.io/requests.storage": "0.00002",
        "fast.storageclass.storage.k8s.io/requests.storage": "0.0003",
        "bucket.storageclass.storage.k8s.io/requests.storage": "0",
        "pvc.fast": "1",
        "pvc.local": "0.001",
    }
    prices = [{"metric": name, "per": "1Gi", "perHour": rate} for name, rate in per_gibibyte.items()]
    claim = {
        "metadata": {},
        "spec": {"storageClassName": storage_class, "resources": {"requests": {"storage": size}}},
        "status": {"phase": "Bound", "capacity": {"storage": capacity}},
    }
    return Pricer(a_meter("persistentvolumeclaims", prices=prices), shoot).price(claim, 0, lookup_in())


@pytest.mark.parametrize(
    ("storage_class", "size", "shoot", "cents_a_month"),
    [
        ("cold", "1000Gi", None, 1460),
        ("fast", "1000Gi", None, 21900),
        ("bucket", "10Ti", None, 0),
        ("other", "1000Gi", None, 8030),
        ("fast", "1000Gi", a_shoot(), 21900),
        ("local", "1000Gi", a_shoot(), 73000),
    ],
)
def test_a_volume_pays_only_its_most_specific_price(storage_class, size, shoot, cents_a_month) -> None:
    found = volume_price(storage_class, size, size, shoot)

    assert found.usage == found.running
    assert 730 * found.running.get("cost", 0) == cents_a_month * 10**7


def test_a_limit_on_cost_counts_what_an_oversized_volume_spends() -> None:
    found = volume_price("share", "1Gi", "1Pi")

    assert found.usage.items() >= nanos({"cost": "115.34336", "requests.storage": "1Gi"}).items()
    assert found.running["cost"] == found.usage["cost"]


@pytest.mark.parametrize(
    ("name", "metrics", "priced", "warns"),
    [
        ("pods", "{'example.com/gpu.' + object.spec.type: 1}", "example.com/gpu.T4", False),
        ("pods", "{'example.com/gpu.' + object.spec.type: 1}", "nvidia.com/gpu", True),
        ("pods", "true ? null : {object.a + '.io/' + object.b: 1}", "gold.io/storage", False),
        ("pods", "true ? null : {object.a + '.io/' + object.b: 1}", "cpu", True),
        ("pods", "object.spec.amounts", "example.com/seats", False),
        ("pods", "{'example.com/seat': 1}", "example.com/seats", True),
        ("jobs.batch", "podResources(object.spec)", "cpu", True),
        ("services", "{}", "loadbalancer", False),
        ("persistentvolumeclaims", "{}", "pvc.fast", False),
    ],
)
def test_a_price_is_only_called_unused_if_nothing_can_charge_its_metric(name, metrics, priced, warns) -> None:
    meter = a_meter(name, charges=[{"metrics": metrics}], prices=[{"metric": priced, "perHour": "1"}])

    assert bool(list(unused_prices(meter))) == warns
