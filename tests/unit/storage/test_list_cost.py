"""A paged list only examines the objects that it returns, and only reads the changed ones from etcd."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace

import pytest

from apis.meta.storage.transaction import Delete, Transaction
from storage.cache import freshness
from storage.cache.freshness import ReadTimeouts
from storage.interface import Facts, ListOptions, Page, Reader
from storage.stack import CacheLimits
from tests.helpers.etcd.paged_lists import of_binding
from tests.helpers.etcd.storage_kit import SHOOTS, a_put, running, shoot_key
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.waiting import idle

KEYS = [shoot_key(f"s-{number:03}") for number in range(900)]
MINE = KEYS[::10]
OPTIONS = of_binding("mine", limit=30)


def storing(keys: Sequence[str]) -> Transaction:
    return Transaction({}, [a_put(key, binding="mine" if key in MINE else "other") for key in keys])


@pytest.fixture
def backend() -> MemoryBackend:
    backend = MemoryBackend()
    backend.write(storing(KEYS))
    return backend


async def all_keys(reader: Reader, page: Page, options: ListOptions = OPTIONS) -> list[str]:
    """Returns the keys on `page` and on all later pages."""
    records = list(page.records)
    while page.continue_token:
        page = await reader.list(SHOOTS, replace(options, continue_token=page.continue_token))
        records += page.records
    assert all(record.resource_version <= page.resource_version for record in records)
    return [record.key for record in records]


async def test_the_objects_of_others_are_neither_read_nor_examined(backend: MemoryBackend) -> None:
    examined: set[str] = set()

    def is_mine(facts: Facts) -> bool:
        examined.add(facts.fields["binding"])
        return facts.fields["binding"] == "mine"

    options = replace(OPTIONS, predicate=is_mine)
    async with running(backend, backend.commit) as stack:
        backend.counted_keys = 0
        first = await stack.reader.list(SHOOTS, options)
        await backend.commit(Transaction({}, [Delete(key) for key in KEYS[-10:]]))
        assert await stack.reflector.wait_for_revision(backend.revision, 60)

        assert await all_keys(stack.reader, first, options) == MINE
        assert examined == {"mine"}
        assert backend.counted_keys == 1


async def test_a_list_stays_cheap_if_updates_overflow_the_window(backend: MemoryBackend) -> None:
    async with running(backend, backend.commit, limits=CacheLimits(window_events=10)) as stack:
        backend.counted_keys = 0
        first = await stack.reader.list(SHOOTS, OPTIONS)
        await backend.commit(storing(KEYS))
        assert await stack.reflector.wait_for_revision(backend.revision, 60)
        assert stack.cache.floor(SHOOTS) > first.resource_version

        assert await all_keys(stack.reader, first) == MINE
        assert backend.counted_keys <= len(MINE)
        assert backend.replays == 0


async def test_a_list_is_complete_if_there_are_too_many_deletions_to_remember(backend: MemoryBackend) -> None:
    async with running(backend, backend.commit, limits=CacheLimits(window_events=10)) as stack:
        first = await stack.reader.list(SHOOTS, OPTIONS)
        await backend.commit(Transaction({}, [Delete(key) for key in KEYS]))
        assert await stack.reflector.wait_for_revision(backend.revision, 60)
        assert stack.cache.departures.floor > first.resource_version

        assert await all_keys(stack.reader, first) == MINE


async def test_a_replica_that_started_after_the_first_page_reads_what_it_missed_once(backend: MemoryBackend) -> None:
    async with running(backend, backend.commit) as stack:
        first = await stack.reader.list(SHOOTS, OPTIONS)
    await backend.commit(Transaction({}, [Delete(MINE[-1])]))

    async with running(backend, backend.commit) as started:
        backend.counted_keys = 0
        assert await all_keys(started.reader, first) == MINE
        assert (backend.counted_keys, backend.replays) == (1, 1)


@pytest.mark.parametrize("is_first_page", [True, False])
async def test_a_replica_that_is_behind_waits_instead_of_reading_everything(
    backend: MemoryBackend, monkeypatch: pytest.MonkeyPatch, *, is_first_page: bool
) -> None:
    monkeypatch.setattr(freshness, "SECONDS_PER_OBJECT", 1)  # as if there were many more objects
    timeouts = ReadTimeouts(catch_up_seconds=0, future_seconds=60)
    may_catch_up = asyncio.Event()
    events = backend.events

    async def late_events(after_revision: int) -> AsyncIterator[object]:
        await may_catch_up.wait()
        async for batch in events(after_revision):
            yield batch

    monkeypatch.setattr(backend, "events", late_events)
    async with running(backend, backend.commit, timeouts=timeouts) as behind:
        await backend.commit(storing(MINE))
        async with running(backend, backend.commit) as ahead:
            token = "" if is_first_page else (await ahead.reader.list(SHOOTS, OPTIONS)).continue_token
        assert behind.cache.revision < backend.revision
        backend.counted_keys = 0

        listing = asyncio.ensure_future(behind.reader.list(SHOOTS, replace(OPTIONS, continue_token=token)))
        await idle()
        may_catch_up.set()

        assert len((await listing).records) == OPTIONS.limit
        assert backend.counted_keys == 0
