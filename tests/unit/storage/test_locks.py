"""Locks: exclusive, shared, in order of arrival, and released after cancellation."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from storage.locks import Locks
from tests.helpers.waiting import idle


async def test_exclusive_lock_refuses_every_other_lock_of_the_key() -> None:
    locks = Locks()
    lock = locks.try_lock(["a"], [])
    assert lock is not None
    assert locks.try_lock(["a"], []) is None
    assert locks.try_lock([], ["a"]) is None
    lock.release()
    assert locks.try_lock(["a"], []) is not None


async def test_shared_locks_exclude_exclusive_ones_only() -> None:
    locks = Locks()
    first = locks.try_lock([], ["a"])
    second = locks.try_lock([], ["a"])
    assert first is not None
    assert second is not None
    assert locks.try_lock(["a"], []) is None
    first.release()
    assert locks.try_lock(["a"], []) is None
    second.release()
    assert locks.try_lock(["a"], []) is not None


async def test_a_failed_lock_leaves_no_key_locked() -> None:
    locks = Locks()
    held = locks.try_lock(["b"], [])
    assert held is not None
    assert locks.try_lock(["a", "b"], ["c"]) is None
    assert locks.try_lock(["a", "c"], []) is not None


async def test_a_key_named_as_shared_and_exclusive_is_locked_exclusively() -> None:
    locks = Locks()
    lock = locks.try_lock(["a"], ["a", "b"])
    assert lock is not None
    assert locks.try_lock([], ["a"]) is None
    lock.release()
    assert locks.table.statistics() == {"exclusive": 0, "shared": 0, "waiting": 0}


async def test_releasing_twice_does_not_release_another_lock() -> None:
    locks = Locks()
    first = locks.try_lock(["a"], [])
    assert first is not None
    first.release()
    second = locks.try_lock(["a"], [])
    assert second is not None
    first.release()
    assert locks.try_lock(["a"], []) is None


async def test_objects_are_locked_in_arrival_order() -> None:
    locks = Locks()
    order: list[int] = []

    async def work(number: int) -> None:
        async with locks.lock_object("a"):
            order.append(number)
            await asyncio.sleep(0)

    async with asyncio.TaskGroup() as tasks:
        for number in range(5):
            tasks.create_task(work(number))

    assert order == [0, 1, 2, 3, 4]


async def test_batches_cannot_lock_a_key_that_a_writer_waits_for() -> None:
    locks = Locks()
    batch = locks.try_lock([], ["quota"])
    assert batch is not None

    async def edit() -> None:
        async with locks.lock_object("quota"):
            pass

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(edit())
        await idle()
        assert locks.try_lock([], ["quota"]) is None
        batch.release()
        assert locks.try_lock([], ["quota"]) is None

    assert locks.try_lock(["quota"], []) is not None


async def test_a_key_can_be_shared_again_after_its_waiter_was_cancelled() -> None:
    locks = Locks()
    calls: list[None] = []
    locks.on_release(lambda: calls.append(None))
    assert locks.try_lock([], ["quota"]) is not None
    waiting = asyncio.ensure_future(locks.lock_object("quota").__aenter__())
    await idle()
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
    await idle()

    assert locks.try_lock([], ["quota"]) is not None
    assert calls == [None]


@pytest.mark.parametrize("cancelled_first", [True, False])
async def test_a_waiter_cancelled_when_it_gets_the_key_passes_it_on(cancelled_first: bool) -> None:
    locks = Locks()
    held = locks.try_lock(["a"], [])
    assert held is not None
    first = asyncio.ensure_future(locks.lock_object("a").__aenter__())
    stack = AsyncExitStack()
    second = asyncio.ensure_future(stack.enter_async_context(locks.lock_object("a")))
    await idle()
    if cancelled_first:
        first.cancel()
        held.release()
    else:
        held.release()
        first.cancel()
    with pytest.raises(asyncio.CancelledError):
        await first

    await asyncio.wait_for(second, 1.0)
    assert locks.table.statistics() == {"exclusive": 1, "shared": 0, "waiting": 0}
    await stack.aclose()


async def test_an_error_in_the_block_releases_the_object() -> None:
    locks = Locks()
    with pytest.raises(ZeroDivisionError):
        async with locks.lock_object("a"):
            raise ZeroDivisionError
    assert locks.try_lock(["a"], []) is not None


async def test_listeners_are_called_once_for_many_releases() -> None:
    locks = Locks()
    calls: list[None] = []
    locks.on_release(lambda: calls.append(None))
    held = [locks.try_lock([key], []) for key in "abc"]
    for lock in held:
        assert lock is not None
        lock.release()
    assert calls == []
    await idle()
    assert calls == [None]
