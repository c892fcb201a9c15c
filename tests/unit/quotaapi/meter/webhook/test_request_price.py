"""What a create or an update has to reserve, and in which metrics it counts as new spending."""

from typing import cast
from unittest.mock import AsyncMock, Mock

import pytest

from admission.quota.model.usage import decode
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.kube.keys import Key
from quotaapi.meter.claims.claim_format import parse_claim
from quotaapi.meter.claims.rule import AdmittedRequest, Version
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.evaluator import PricedObject
from quotaapi.meter.pricing.extended_resources import SCHEDULER
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.webhook.request_price import price_request
from tests.helpers.objects.builders import a_core, a_meter, a_pod

COUNT = "count/configmaps"
GPU = "requests.nvidia.com/gpu"
CPU = "requests.cpu"
UNPRICEABLE = "many"


def an_inventory(meter: Object) -> Inventory:
    """Returns the inventory of an empty cluster, in which only GPUs have a limit."""
    context = Mock(settings=MeterSettings("east"), shoot=None, limited=frozenset([GPU]))
    context.cluster.request = AsyncMock(side_effect=AssertionError("pricing must not send a request"))
    inventory = Inventory(cast("RawMeter", meter), context)
    inventory.objects = Mock(fault="")
    return inventory


def machines(last_charge: Object) -> Inventory:
    """Returns an inventory that charges ConfigMaps as machines, and has a claim for one of them."""
    charges = [{"metrics": f"{{'{GPU}': int(object.gpus), '{CPU}': 1}}"}]
    inventory = an_inventory(a_meter("configmaps", charges=charges, pausedIf="object.paused"))
    claim = {"metadata": {"namespace": "team", "resourceVersion": "1"}, "spec": {"metrics": last_charge}}
    inventory.claims.values[Key("team", "vm")] = parse_claim(claim)
    return inventory


def a_machine(gpus: str, *, paused: bool = False) -> Object:
    machine = a_core("ConfigMap", "vm", "team", gpus=gpus, paused=paused)
    machine["metadata"] |= {"uid": "uid", "resourceVersion": "7"}
    return machine


def charge(gpus: str) -> Object:
    return {COUNT: "1", CPU: "1", GPU: gpus}


async def price(inventory: Inventory, new: Object, old: Object | None = None, user: str = "ada") -> AdmittedRequest:
    admitted = await price_request(inventory, inventory.config, new, old, user, shrinks=False)
    assert admitted is not None
    return admitted


async def test_a_create_reserves_and_increases_all_of_its_metrics() -> None:
    admitted = await price(machines({}), a_machine("2"))

    assert admitted.base == Version("uid", "")
    assert admitted.amounts == decode(charge("2"))
    assert admitted.increased == {COUNT, CPU, GPU}


@pytest.mark.parametrize(
    ("old", "new", "increased"),
    [
        pytest.param(a_machine("2"), a_machine("3"), {GPU}, id="grows"),
        pytest.param(a_machine("2", paused=True), a_machine("2"), {COUNT, CPU, GPU}, id="resumes"),
        pytest.param(a_machine(UNPRICEABLE), a_machine("2"), set(), id="is repaired"),
        pytest.param(a_machine(UNPRICEABLE), a_machine("3"), {GPU}, id="is repaired and grows"),
    ],
)
async def test_an_update_reserves_the_whole_new_price(old: Object, new: Object, increased: set[str]) -> None:
    admitted = await price(machines(charge("2")), new, old)

    assert admitted.base == Version("uid", "7")
    assert admitted.amounts == decode(charge(new["gpus"]))
    assert admitted.increased == increased


@pytest.mark.parametrize(
    ("old", "new"),
    [
        pytest.param(a_machine("2"), a_machine("1"), id="shrinks"),
        pytest.param(a_machine("2"), a_machine("2", paused=True), id="pauses"),
        pytest.param(a_machine("2", paused=True), a_machine("2", paused=True), id="stays paused"),
        pytest.param(a_machine(UNPRICEABLE), a_machine(UNPRICEABLE), id="stays unpriceable"),
    ],
)
async def test_an_update_that_adds_nothing_needs_no_reservation(old: Object, new: Object) -> None:
    inventory = machines(charge("2"))
    assert await price_request(inventory, inventory.config, new, old, "ada", shrinks=False) is None


@pytest.mark.parametrize("old", [None, a_machine("2"), a_machine("few")])
async def test_a_request_that_could_grow_by_an_unknown_amount_is_refused(old: Object | None) -> None:
    with pytest.raises(StatusError, match="cannot be priced"):
        await price(machines({}), a_machine(UNPRICEABLE), old)


async def test_an_object_that_was_never_priced_resumes_as_if_it_used_every_limited_metric() -> None:
    admitted = await price(machines({}), a_machine(UNPRICEABLE), a_machine(UNPRICEABLE, paused=True))

    assert admitted.amounts == decode({COUNT: "1"})
    assert admitted.increased == {COUNT, GPU}


async def test_only_a_new_pod_spends_the_limited_metrics_of_the_devices_that_it_shares(monkeypatch) -> None:
    monkeypatch.setattr(
        "quotaapi.meter.webhook.request_price.shared_device_metrics", lambda *_: {GPU, "requests.example.com/fpga"}
    )
    inventory = an_inventory(a_meter())
    pod = a_pod("web", "team", {"cpu": "1"})

    created = await price(inventory, pod)
    resized = await price(inventory, a_pod("web", "team", {"cpu": "2"}), pod)

    assert created.increased - created.amounts.keys() == {GPU}
    assert GPU not in resized.increased


@pytest.mark.parametrize(
    ("user", "old", "for_pod"), [(SCHEDULER, None, "pod"), (SCHEDULER, a_machine("1"), ""), ("ada", None, "")]
)
async def test_a_pod_only_covers_what_the_scheduler_creates(monkeypatch, user, old, for_pod) -> None:
    inventory = machines({})
    without_gpus = inventory.config.evaluator.cached(a_machine("0"), 0)
    monkeypatch.setattr(PricedObject, "covering_pod", "pod")
    monkeypatch.setattr(PricedObject, "covered", lambda _self: without_gpus)

    admitted = await price(inventory, a_machine("2"), old, user)

    assert admitted.for_pod == for_pod
    assert (GPU in admitted.amounts) == (not for_pod)


async def test_a_referenced_object_is_taken_from_the_cache() -> None:
    original = {"name": "original", "resources": [{"apiVersion": "v1", "resource": "configmaps"}], "objectName": "'vm'"}
    charges = [{"metrics": f"{{'{GPU}': int(references.original.gpus)}}"}]
    inventory = an_inventory(a_meter("configmaps", references=[original], charges=charges))
    (informer,) = inventory.config.evaluator.informers.values()
    informer.put(a_machine("4"))

    admitted = await price(inventory, a_core("ConfigMap", "copy", "team"))

    assert admitted.amounts == decode({COUNT: "1", GPU: "4"})


async def test_an_edit_of_the_meter_does_not_reach_a_review_that_has_begun(monkeypatch: pytest.MonkeyPatch) -> None:
    inventory = machines({})
    inventory.objects = Mock(fault="not listed yet", values={})

    async def edit_during_the_read(*_what: object) -> None:
        assert inventory.update(cast("RawMeter", a_meter("configmaps")), None)

    monkeypatch.setattr("quotaapi.meter.webhook.request_price.read", edit_during_the_read)

    assert GPU in (await price(inventory, a_machine("2"))).amounts
    assert GPU not in (await price(inventory, a_machine("2"))).amounts
