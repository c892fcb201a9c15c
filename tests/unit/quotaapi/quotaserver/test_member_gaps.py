"""Which bills list the gaps of a member that is restricted to some namespaces, or that is renamed."""

from collections.abc import AsyncIterator
from datetime import timedelta

import pytest
import pytest_asyncio

from admission.enforcement.heartbeats import Progress, Sender
from apis.garden.v1beta1.metering.heartbeat import ALL_NAMESPACES
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.cli.join.member import Member
from quotaapi.quotaserver.heartbeat_store import HeartbeatStore
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_claim, a_meter, a_metered_cluster

TOTAL = ""
NAMESPACES = ("maps", "shop")


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as made:
        for name in NAMESPACES:
            await made.create_namespace(name, "1")
        yield made


def store_of(world: World) -> HeartbeatStore:
    return HeartbeatStore(world.leader().transactor, world.registry.reader, lambda: world.now)


async def beat(world: World, *allowed: str, name: str = "west", uid: str = "1", delayed: str | None = None) -> None:
    cluster = Member(name, "quotaapi").metered_cluster(allowed) | {"status": {"clusterUID": uid}}
    progress = Progress(delays={} if delayed is None else {delayed: 0})
    await store_of(world).renew(cluster, {Sender("pods", name): progress})


async def bills_with_a_gap(world: World) -> set[str]:
    return {name for name in (TOTAL, *NAMESPACES) if (await world.bill(within=name)).get("gaps")}


@pytest.mark.parametrize("delayed", ["maps", "shop", ALL_NAMESPACES])
async def test_a_delay_stays_off_the_bills_that_the_member_may_not_charge(world: World, delayed: str) -> None:
    for _ in range(3):
        world.now += timedelta(minutes=1)
        await beat(world, "maps", delayed=delayed)

    assert await bills_with_a_gap(world) == {TOTAL, "maps"}
    await beat(world, "maps")
    assert await bills_with_a_gap(world) == {TOTAL, "maps"}


async def test_silence_stays_off_those_bills_even_after_the_member_is_retired(world: World) -> None:
    await beat(world, "maps")
    world.wait(hours=1)

    assert await bills_with_a_gap(world) == {TOTAL, "maps"}
    await store_of(world).retire(Sender("pods", "west"))
    assert await bills_with_a_gap(world) == {TOTAL, "maps"}


@pytest.mark.parametrize(("before", "after"), [(["maps"], ["shop"]), ([], ["maps"]), (["maps"], [])])
async def test_changing_the_restriction_hides_no_gap(world: World, before, after) -> None:
    await beat(world, *before)
    world.wait(hours=1)
    await beat(world, *after)

    assert await bills_with_a_gap(world) == {TOTAL, *NAMESPACES}


async def test_a_namespace_with_claims_has_the_gap_although_it_is_not_listed(world: World) -> None:
    pod = {"cluster": "west", "resource": "pods", "name": "web"}
    await world.have(
        a_meter(), a_metered_cluster("west"), a_claim("web", namespace="shop", binding=None, objectRef=pod)
    )
    await beat(world, "maps")
    world.wait(hours=1)

    assert await bills_with_a_gap(world) == {TOTAL, *NAMESPACES}


@pytest.mark.parametrize(("uid", "minutes", "bills"), [("1", 5, {TOTAL, "maps"}), ("1", 1, set()), ("2", 5, set())])
async def test_the_time_between_two_names_of_one_cluster_is_a_gap(world: World, uid, minutes, bills) -> None:
    await beat(world, name="old")
    await store_of(world).retire(Sender("pods", "old"))
    world.now += timedelta(minutes=minutes)
    assert await bills_with_a_gap(world) == set()

    await beat(world, "maps", name="new", uid=uid)

    assert await bills_with_a_gap(world) == bills


async def test_hibernating_under_the_new_name_is_no_gap(world: World) -> None:
    await beat(world, name="old")
    await store_of(world).retire(Sender("pods", "old"))
    await beat(world, name="new")
    await world.registry.reader.current_version()
    await store_of(world).forget(Sender("pods", "new"))
    await world.registry.reader.current_version()
    world.wait(hours=8)

    await beat(world, name="new")

    assert await bills_with_a_gap(world) == set()


@pytest.mark.parametrize(("uid", "bills"), [("1", {TOTAL, *NAMESPACES}), ("2", set())])
async def test_the_time_since_a_retirement_is_only_a_gap_for_the_same_cluster(world: World, uid, bills) -> None:
    await beat(world, uid="1")
    await store_of(world).retire(Sender("pods", "west"))
    world.wait(days=90)

    await world.have(a_meter(), a_metered_cluster("west"))
    assert await bills_with_a_gap(world) == set()

    await world.registry.served["meteredclusters"].patch(
        USER, "", "west", lambda stored: stored | {"status": {"clusterUID": uid}}, WriteOptions(), subresource="status"
    )
    assert await bills_with_a_gap(world) == bills

    await beat(world, uid=uid)
    assert await bills_with_a_gap(world) == bills


@pytest.mark.parametrize(("uid", "is_kept"), [("1", False), ("2", True)])
async def test_a_retired_heartbeat_is_kept_until_the_same_cluster_returns(world: World, uid, is_kept) -> None:
    sender = Sender("pods", "west")
    await beat(world, uid="1")
    await store_of(world).retire(sender)

    await beat(world, uid=uid)

    assert (sender.retired_key in world.registry.backend.records) == is_kept


async def test_a_renamed_cluster_has_its_gap_although_another_took_its_old_name(world: World) -> None:
    await beat(world, name="old")
    await store_of(world).retire(Sender("pods", "old"))
    world.wait(hours=1)
    await beat(world, name="old", uid="2")
    await beat(world, name="new")

    assert [gap["cluster"] for gap in (await world.bill())["gaps"]] == ["new"]
