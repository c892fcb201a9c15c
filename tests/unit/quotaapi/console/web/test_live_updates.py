"""Open tabs take a bounded share of the web UI's time and memory."""

import asyncio
from typing import Any
from unittest.mock import AsyncMock, Mock

from quotaapi.console.client.reads import Listing
from quotaapi.console.web.live import UpdateBudget
from quotaapi.console.web.watched_reads import MAX_ROWS, OpenedPage, WatchedReads


def a_bill_read(rows: int) -> Any:
    return Mock(past=True, send=AsyncMock(return_value=Listing([{"rows": [{}] * rows}])))


async def test_a_page_that_always_changes_rests() -> None:
    changed = asyncio.Future[None]()
    changed.set_result(None)
    budget = UpdateBudget()
    updates = []

    for second in range(1000):
        if budget.is_due([changed], second):
            budget.charge(second, second + 1)
            updates.append(second)

    assert updates[:5] == [0, 1, 2, 3, 4]
    assert 100 <= len(updates) <= 115


async def test_its_users_own_change_ends_a_pages_rest_but_a_full_cache_does_not() -> None:
    budget = UpdateBudget()
    for _ in range(100):
        budget.charge(0, 1)
    read = a_bill_read(1)
    async with asyncio.TaskGroup() as tasks:
        reads = WatchedReads(tasks, capacity=1)
        evicted = (await reads.get(a_bill_read(1))).outdated
        forgotten = (await reads.get(read)).outdated
        reads.forget(read.visitor)

    assert not budget.is_due([evicted], 0)
    assert budget.is_due([evicted], 1000)
    assert not reads.has_forgotten([evicted])
    assert reads.has_forgotten([evicted, forgotten])


async def test_large_reports_evict_each_other_without_causing_updates() -> None:
    first = a_bill_read(MAX_ROWS // 2)
    second = a_bill_read(2 * MAX_ROWS)
    async with asyncio.TaskGroup() as tasks:
        reads = WatchedReads(tasks, capacity=10)

        kept = [await reads.get(read) for read in (first, first, second, first)]

        assert first.send.await_count == 2
        assert not any(entry.outdated.done() or entry.outdated.cancelling() for entry in kept)
        reads.close()


async def test_a_page_from_before_its_users_change_is_not_taken_over() -> None:
    read = a_bill_read(1)
    async with asyncio.TaskGroup() as tasks:
        reads = WatchedReads(tasks, capacity=10)
        reads.hand_over(read.visitor, "/bill", OpenedPage("before", {read: await read.send()}))

        reads.forget(read.visitor)

        assert reads.take_over(read.visitor, "/bill") == ("", set())
