"""Compaction by one of several replicas."""

import asyncio
import logging
from unittest.mock import AsyncMock

import pytest

from storage.etcd.compaction import COMPACTION_KEY, Compaction
from storage.interface import Expired
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import EtcdStack, etcd_stack
from tests.helpers.etcd.transactions import create, update

pytestmark = pytest.mark.integration


def compaction(stack: EtcdStack) -> Compaction:
    return Compaction(stack.store, stack.commits.commit)


def compactions(stack: EtcdStack) -> AsyncMock:
    """Returns a record of the stack's calls to compact etcd, which still take effect."""
    stack.store.compact = AsyncMock(wraps=stack.store.compact)
    return stack.store.compact


async def test_compaction_goes_to_the_revision_of_an_interval_ago(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint) as stack:
        compactor = compaction(stack)
        await compactor.compact_if_due()
        await compactor.compact_if_due()
        first = await stack.commits.commit(create("a"))
        between = (await stack.store.current_revision()) - 1
        assert (await stack.store.range("", revision=between)).records
        await compactor.compact_if_due()
        assert (await stack.store.range("", revision=between)).records
        with pytest.raises(Expired):
            await stack.store.range("", revision=between - 1)
        found = (await stack.store.range("", revision=first.revision)).records
        assert {"a", COMPACTION_KEY} <= {record.key for record in found}


async def test_of_two_replicas_one_compacts(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint) as one, etcd_stack(own_etcd.endpoint) as two:
        replicas = [compaction(one), compaction(two)]
        by_one = compactions(one)
        by_two = compactions(two)
        for _ in range(4):
            for replica in replicas:
                await replica.compact_if_due()
            await one.commits.commit(create(f"k{await one.store.current_revision()}"))
        by_one.assert_awaited()
        by_two.assert_not_awaited()


async def test_another_replica_takes_over_when_the_first_is_gone(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint) as one, etcd_stack(own_etcd.endpoint) as two:
        first = compaction(one)
        second = compaction(two)
        by_second = compactions(two)
        for _ in range(3):
            await first.compact_if_due()
            await second.compact_if_due()
        left_at = (await one.store.read([".internal/compaction"]))[1]
        await second.compact_if_due()
        by_second.assert_awaited_with(left_at[".internal/compaction"].mod_revision)


async def test_nothing_younger_than_an_interval_is_compacted(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint) as stack:
        compactor = compaction(stack)
        for _ in range(3):
            await compactor.compact_if_due()
        first = await stack.commits.commit(create("a"))
        await stack.commits.commit(update("a", first.revision))
        await compactor.compact_if_due()
        page = await stack.store.range("a", revision=first.revision)
        assert list(page.records) == [first.records["a"]]


async def test_compaction_is_postponed_while_etcd_is_away(
    own_etcd: EtcdProcess, caplog: pytest.LogCaptureFixture
) -> None:
    rounds: asyncio.Queue[None] = asyncio.Queue()
    go_on = asyncio.Semaphore(0)

    async def sleep(_: float) -> None:
        rounds.put_nowait(None)
        await go_on.acquire()

    async with etcd_stack(own_etcd.endpoint) as stack:
        compactor = Compaction(stack.store, stack.commits.commit, sleep=sleep)
        own_etcd.kill()
        with caplog.at_level(logging.WARNING):
            running = asyncio.ensure_future(compactor.run())
            await rounds.get()
        logged = [record.levelno for record in caplog.records if record.name == Compaction.__module__]
        assert logged == [logging.WARNING]
        await asyncio.to_thread(own_etcd.start)
        for _ in range(3):
            go_on.release()
            await rounds.get()
        with pytest.raises(Expired):
            await stack.store.range("", revision=1)
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
