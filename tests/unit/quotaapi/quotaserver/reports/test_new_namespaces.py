"""A gap that ended before a namespace was created is only on its bill if the name was in use earlier."""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from admission.enforcement.heartbeats import Progress, Sender
from apis.garden.storage_keys import namespace_ledgers_prefix
from quotaapi.cli.join.member import Member
from quotaapi.quotaserver.heartbeat_store import HeartbeatStore
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_quota


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as made:
        yield made


async def beat(world: World, *only: str) -> None:
    store = HeartbeatStore(world.leader().transactor, world.registry.reader, lambda: world.now)
    cluster = Member("west", "quotaapi").metered_cluster(only) | {"status": {"clusterUID": "1"}}
    await store.renew(cluster, {Sender("pods", "west"): Progress()})


async def outage(world: World, *only: str) -> None:
    await beat(world, *only)
    world.wait(hours=1)
    await beat(world, *only)


async def warns(world: World, parameters: str = "", **scope: str) -> bool:
    """Reports whether a bill lists a gap that has ended, and warns about it."""
    bill = await world.bill(parameters, **scope)
    is_listed = any("endTime" in gap for gap in bill.get("gaps", ()))
    assert is_listed == any("were not metered" in warning for warning in bill["warnings"])
    return is_listed


@pytest.mark.parametrize("days_later", [0, 2])
@pytest.mark.parametrize("cost", ["1", ""])
async def test_a_new_name_gets_no_warning(world: World, cost: str, days_later: int) -> None:
    await world.have(a_quota(name="team", namespace="platform", scope="shared", metrics={}, selects={}))
    await outage(world)
    world.wait(days=days_later, hours=1)
    await world.create_namespace("lab", cost)
    await world.follow("lab")
    world.wait(days=1)
    await world.record_days()

    assert not await warns(world, within="lab")
    assert not await warns(world, "namespace=lab")
    assert not await warns(world, "namespace=lab", quota="platform/team")
    assert await warns(world, quota="platform/team")
    assert await warns(world)


async def test_a_namespace_that_is_created_during_a_gap_gets_the_warning(world: World) -> None:
    await beat(world)
    world.wait(hours=1)
    await world.create_namespace("lab", "1")
    assert (await world.bill(within="lab"))["gaps"]
    world.wait(hours=1)
    await beat(world)

    assert await warns(world, within="lab")


async def test_a_gap_that_names_the_namespace_stays_on_its_bill(world: World) -> None:
    await outage(world, "lab")
    world.wait(hours=1)
    await world.create_namespace("lab", "1")

    assert await warns(world, within="lab")


@pytest.mark.parametrize("cost", ["1", ""])
async def test_a_name_that_is_reused_on_the_same_day_keeps_the_warning(world: World, cost: str) -> None:
    await world.create_namespace("lab", "1")
    await outage(world)
    await world.delete("quotaclaims", "lab", "claim")
    world.wait(hours=1)
    await world.create_namespace("lab", cost)
    assert await warns(world, "namespace=lab")

    await world.relabel("lab", team="other")
    world.wait(days=1)
    await world.record_days()

    assert await warns(world, within="lab")
    assert await warns(world, "namespace=lab")


async def test_a_name_that_only_the_history_remembers_keeps_the_warning(world: World) -> None:
    await world.create_namespace("lab", "1")
    await outage(world)
    await world.delete("quotaclaims", "lab", "claim")
    world.wait(days=40)
    await world.record_days()
    assert await warns(world, "namespace=lab")
    assert not world.registry.sources.cached(namespace_ledgers_prefix("lab"))

    await world.create_namespace("lab", "1")

    assert await warns(world, "namespace=lab")
