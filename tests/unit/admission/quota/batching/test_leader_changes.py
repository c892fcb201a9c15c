"""Which of the leader's changes share a transaction."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from admission.quota.model.spending import millis_of
from admission.quota.write_rules.change import Change
from admission.quota.write_rules.day_recording import DayRecording
from admission.quota.write_rules.namespace_change import NamespaceChange
from apis.garden.storage_keys import namespace_ledger_key
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_quota


@pytest.fixture
async def world() -> AsyncIterator[World]:
    """Two namespaces have been spending for a day, and a new quota is about to select them."""
    async with a_world() as made:
        await made.create_namespace("shop", "1")
        await made.create_namespace("lab", "1")
        made.wait(days=1)
        await made.have(a_quota(scope="shared", selects={}))
        yield made


async def selection(world: World, namespace: str) -> NamespaceChange:
    return NamespaceChange(await world.registry.resolver.resolve(namespace))


async def transactions_for(world: World, *changes: Change) -> int:
    before = world.registry.backend.commits
    await asyncio.gather(*map(world.leader().write_ledgers, changes))
    return world.registry.backend.commits - before


async def test_namespaces_join_a_quota_together(world: World) -> None:
    assert await transactions_for(world, await selection(world, "shop"), await selection(world, "lab")) == 1


async def test_days_are_recorded_alone_because_they_can_fill_a_transaction(world: World) -> None:
    recording = DayRecording(namespace_ledger_key("shop"), millis_of(world.now))

    assert await transactions_for(world, recording, await selection(world, "shop")) == 2
