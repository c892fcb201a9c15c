"""The transactor: newest values, and values learned from commits, conflicts and reads."""

import asyncio

import pytest

from apis.meta.storage.transaction import Committed, Snapshot, Transaction, TransactionConflict, Unavailable
from storage.cached_transactor import CachedTransactor
from tests.helpers.etcd.storage_kit import a_put, a_stack, creating, deleting, running, shoot_key
from tests.helpers.fakes.memory_backend import MemoryBackend

KEY = shoot_key("x")
OTHER = shoot_key("y")


def _unsynced(backend: MemoryBackend) -> CachedTransactor:
    stack = a_stack(backend, backend.commit)
    assert isinstance(stack.transactor, CachedTransactor)
    return stack.transactor


async def test_newest_sends_no_request_if_the_cache_is_loaded() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    async with running(backend, backend.commit) as stack:
        found = await stack.transactor.newest([KEY, OTHER])
        assert found[KEY].mod_revision == 2
        assert found[OTHER] == Snapshot(OTHER, None)
        assert backend.reads == 0


async def test_a_commit_is_the_newest_value_before_the_cache_has_it() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        committed = await stack.transactor.commit(creating(KEY))
        assert stack.cache.revision < committed.revision
        found = await stack.transactor.newest([KEY])
        assert found[KEY].record == committed.records[KEY]


async def test_a_delete_is_the_newest_value_before_the_cache_has_it() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    async with running(backend, backend.commit) as stack:
        await stack.transactor.commit(deleting(KEY, 2))
        assert stack.cache.record(KEY) is not None
        assert await stack.transactor.newest([KEY]) == {KEY: Snapshot(KEY, None)}


async def test_after_a_conflict_its_values_are_the_newest() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY, OTHER))
    async with running(backend, backend.commit) as stack:
        await backend.commit(deleting(KEY, 2))
        await backend.commit(Transaction({OTHER: 2}, [a_put(OTHER)]))
        stale = Transaction({KEY: 2, OTHER: 2}, [a_put(KEY), a_put(OTHER)])
        with pytest.raises(TransactionConflict):
            await stack.transactor.commit(stale)
        assert backend.reads == 0
        found = await stack.transactor.newest([KEY, OTHER])
        assert found[KEY].mod_revision == 0
        assert found[OTHER].mod_revision == 4


async def test_a_conflict_with_a_deleted_key_replaces_an_earlier_write() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        await backend.move_on(5)
        committed = await stack.transactor.commit(creating(KEY))
        await backend.commit(deleting(KEY, committed.revision))
        update = Transaction({KEY: committed.revision}, [a_put(KEY)])
        with pytest.raises(TransactionConflict):
            await stack.transactor.commit(update)
        assert await stack.transactor.newest([KEY]) == {KEY: Snapshot(KEY, None)}


async def test_a_conflict_does_not_hide_a_later_event() -> None:
    """The key was absent at the failed compare, but is back in the cache before the answer is read."""
    backend = MemoryBackend()
    first = await backend.commit(creating(KEY))

    async def commit(transaction: Transaction) -> Committed:
        try:
            return await backend.commit(transaction)
        except TransactionConflict:
            back = await backend.commit(creating(KEY))
            await stack.reflector.wait_for_revision(back.revision, 5)
            raise

    async with running(backend, commit) as stack:
        await backend.commit(deleting(KEY, first.revision))
        with pytest.raises(TransactionConflict):
            await stack.transactor.commit(Transaction({KEY: first.revision}, [a_put(KEY)]))
        found = await stack.transactor.newest([KEY])
        assert found[KEY].record is not None
        assert await stack.transactor.confirm({KEY: found[KEY].mod_revision})


async def test_confirm_detects_stale_values_and_learns_the_current_ones() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    async with running(backend, backend.commit) as stack:
        assert await stack.transactor.confirm({KEY: 2, OTHER: 0})
        await backend.commit(Transaction({KEY: 2}, [a_put(KEY)]))
        assert not await stack.transactor.confirm({KEY: 2, OTHER: 0})
        found = await stack.transactor.newest([KEY])
        assert found[KEY].mod_revision == 3


async def test_a_read_is_answered_by_a_cache_that_has_etcds_revision() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    async with running(backend, backend.commit) as stack:
        revision, found = await stack.transactor.read([KEY, OTHER])

        assert (revision, found[KEY].mod_revision, found[OTHER].record) == (2, 2, None)
        assert backend.reads == 0


async def test_a_read_never_misses_what_the_cache_has_not_received() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    async with running(backend, backend.commit) as stack:
        await backend.commit(Transaction({KEY: 2}, [a_put(KEY)]))
        assert stack.cache.revision == 2

        revision, found = await stack.transactor.read([KEY])

        assert (revision, found[KEY].mod_revision) == (3, 3)


async def test_confirmations_asked_together_share_one_request() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        answers = await asyncio.gather(*(stack.transactor.confirm({shoot_key(str(n)): 0}) for n in range(20)))
        assert all(answers)
        assert backend.reads <= 2


async def test_a_cancelled_confirmation_does_not_fail_those_that_share_its_request() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        first = asyncio.ensure_future(stack.transactor.confirm({KEY: 0}))
        second = asyncio.ensure_future(stack.transactor.confirm({OTHER: 0}))
        await asyncio.sleep(0)
        first.cancel()
        with pytest.raises(asyncio.CancelledError):
            await first
        assert await second


async def test_newest_without_a_loaded_cache_is_a_live_read_that_is_kept() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    transactor = _unsynced(backend)
    await transactor.newest([KEY])
    found = await transactor.newest([KEY])
    assert found[KEY].mod_revision == 2
    assert backend.reads == 1


async def test_a_commit_replaces_a_live_read() -> None:
    backend = MemoryBackend()
    transactor = _unsynced(backend)
    await transactor.newest([KEY])
    await transactor.commit(creating(KEY))
    found = await transactor.newest([KEY])
    assert found[KEY].mod_revision == 2


async def test_a_conflict_replaces_a_live_read() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    transactor = _unsynced(backend)
    await transactor.newest([KEY])
    await backend.commit(deleting(KEY, 2))
    with pytest.raises(TransactionConflict):
        await transactor.commit(Transaction({KEY: 2}, [a_put(KEY)]))
    assert await transactor.newest([KEY]) == {KEY: Snapshot(KEY, None)}


async def test_newest_without_cache_and_etcd_is_unavailable() -> None:
    backend = MemoryBackend()
    backend.down = True
    with pytest.raises(Unavailable):
        await _unsynced(backend).newest([KEY])
