"""The release of claims whose Meter or Shoot is gone, on a registry whose etcd is in memory."""

from collections.abc import AsyncIterator, Coroutine, Mapping
from contextlib import suppress
from typing import Any

import pytest

from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.metering.claim_owners import RESERVATIONS
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.encoding.codec import Decoded, decode_json
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.apiserver.registry.store import Store
from quotaapi.controllers.metering.claim_release import claim_release, cluster_retirement
from quotaapi.controllers.runtime.context import WriteRunner
from storage.interface import ListOptions
from tests.helpers.in_process.controllers import context_of, directly, reconcile_all, start
from tests.helpers.in_process.stored_registry import a_registry
from tests.helpers.objects.builders import (
    a_binding,
    a_claim,
    a_meter,
    a_metered_claim,
    a_metered_cluster,
    a_profile,
    a_shoot,
)
from tests.helpers.waiting import until

USER = UserInfo("someone", ())


class Garden:
    """A registry without admission plugins, so that it takes the claims that would slip through them."""

    def __init__(self, served: Mapping[str, Rest]) -> None:
        self.served = served
        store = served["meters"]
        assert isinstance(store, Store)
        self.reader = store.options.reader

    async def create(self, obj: Object) -> Object:
        rest, namespace = self._place(obj)
        written = await rest.create(USER, namespace, Decoded(obj), WriteOptions())
        created: Object = decode_json(written.body).value
        return created

    async def delete(self, obj: Object) -> None:
        rest, namespace = self._place(obj)
        await rest.delete(USER, namespace, obj["metadata"]["name"], DeleteOptions())

    async def claims_after_round(self, run_write: WriteRunner = directly) -> dict[str, Object]:
        with suppress(StatusError):
            await reconcile_all(claim_release, context_of(self.served, run_write=run_write))
        return await self.claims()

    async def claims(self) -> dict[str, Object]:
        page = await self.reader.list(resource_prefix("quotaclaims"), ListOptions())
        found = (record.object()["metadata"] for record in page.records)
        return {metadata["name"]: metadata for metadata in found}

    def _place(self, obj: Object) -> tuple[Rest, str]:
        return self.served[BY_KIND[obj["kind"]].plural], obj["metadata"].get("namespace", "")


@pytest.fixture
async def garden() -> AsyncIterator[Garden]:
    async with a_registry() as (served, _):
        garden = Garden(served)
        for obj in (a_profile(), a_binding(), a_meter("services")):
            await garden.create(obj)
        yield garden


async def test_only_metered_claims_without_a_meter_are_released(garden: Garden) -> None:
    await garden.create(a_metered_claim("orphan"))
    await garden.delete(await garden.create(a_metered_claim("half-released")))
    await garden.create(a_metered_claim("metered", resource="services"))
    await garden.create(a_claim("by-hand", objectRef={"cluster": "east", "resource": "pods"}))

    assert set(await garden.claims_after_round()) == {"metered", "by-hand"}


async def test_a_new_shoot_of_the_same_name_does_not_keep_the_claims_of_the_old(garden: Garden) -> None:
    async def only_new_is_left() -> bool:
        return set(await garden.claims()) == {"new"}

    old = await garden.create(a_shoot())
    await garden.create(a_metered_claim("old", resource="services", shoot=old))
    await start(claim_release, context_of(garden.served))

    await garden.delete(old)
    new = await garden.create(a_shoot())
    await garden.create(a_metered_claim("new", resource="services", shoot=new))

    await until(only_new_is_left)
    await garden.create(a_metered_claim("late", resource="services", shoot=old))
    await until(only_new_is_left)


async def test_a_terminating_shoot_keeps_its_claims(garden: Garden) -> None:
    shoot = a_shoot()
    shoot["metadata"]["finalizers"] = ["example.com/provisioner"]
    shoot = await garden.create(shoot)
    await garden.create(a_metered_claim(resource="services", shoot=shoot))
    await garden.delete(shoot)

    assert set(await garden.claims_after_round()) == {"claim"}


async def test_the_finalizers_of_others_stay(garden: Garden, counted) -> None:
    claim = a_metered_claim()
    claim["metadata"]["finalizers"].append("example.com/billing")
    await garden.create(claim)

    await garden.claims_after_round()
    left = await garden.claims_after_round()

    assert left["claim"]["finalizers"] == ["example.com/billing"]
    assert counted("quotaapi_claims_released_total") == 1


@pytest.mark.parametrize("finalizers", [[], ["example.com/billing"]])
async def test_a_claim_stays_if_a_new_meter_raises_it_during_the_release(garden: Garden, finalizers) -> None:
    claim = a_metered_claim()
    claim["metadata"]["finalizers"] += finalizers
    claim["spec"]["metrics"] = {"count/pods": "1"}
    await garden.create(claim)
    writes: list[object] = []

    async def run_write(write: Coroutine[Any, Any, Any]) -> Any:
        if not writes:
            await garden.create(a_meter())
            await garden.served["quotaclaims"].patch(USER, "garden-dev", "claim", _raised, WriteOptions())
        writes.append(write)
        return await write

    await garden.claims_after_round(run_write)

    assert set(await garden.claims_after_round()) == {"claim"}
    stored = await garden.served["quotaclaims"].get("garden-dev", "claim")
    assert stored.object()["status"]["charged"] == {"pods": "1"}


def _raised(claim: Object) -> Object:
    claim["spec"]["metrics"] = {"pods": "1"}
    return claim


async def test_only_the_deletion_of_a_cluster_releases_its_claims(garden: Garden) -> None:
    for name in ("east", "west", "without-an-object"):
        claim = a_metered_claim(name)
        claim["spec"]["objectRef"]["cluster"] = name
        await garden.create(claim)
    await garden.create(a_metered_cluster("west"))
    await garden.delete(await garden.create(a_metered_cluster("east")))

    # Each round has a new leader, none of which has seen the deletion.
    for _ in range(2):
        await reconcile_all(cluster_retirement, context_of(garden.served))

    assert (await garden.claims()).keys() == {"west", "without-an-object"}
    assert len(garden.reader.cached(resource_prefix("meteredclusters")) or ()) == 1


@pytest.mark.parametrize("running", [{}, {"pods": "1"}])
@pytest.mark.parametrize(
    ("controller", "is_released"), [(cluster_retirement, False), (cluster_retirement, True), (claim_release, False)]
)
async def test_a_finalizer_does_not_keep_an_orphaned_claim_counting(
    garden: Garden, controller, is_released, running
) -> None:
    def started(claim: Object) -> Object:
        return {**claim, "status": {**claim["status"], "running": running, "observed": {"pods": "2"}}}

    claims = garden.served["quotaclaims"]
    claim = _raised(a_metered_claim())
    claim["metadata"]["annotations"] = {RESERVATIONS: "[]"}
    claim["metadata"]["finalizers"].append("example.com/billing")
    await garden.create(claim)
    await claims.patch(USER, "garden-dev", "claim", started, WriteOptions(), subresource="status")
    if is_released:
        await claims.delete(USER, "garden-dev", "claim", DeleteOptions(release_finalizer=True))
    assert (await claims.get("garden-dev", "claim")).object()["status"]["charged"] == {"pods": "2"}
    await garden.delete(await garden.create(a_metered_cluster("east")))

    for _ in range(3):
        await reconcile_all(controller, context_of(garden.served))

    left = (await claims.get("garden-dev", "claim")).object()
    assert left["metadata"]["finalizers"] == ["example.com/billing"]
    assert not left["status"].get("running")
    assert not left["status"].get("charged")
    assert RESERVATIONS not in left["metadata"].get("annotations", {})
