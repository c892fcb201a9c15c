"""The reflector: outages, compaction, and a restored etcd."""

import asyncio
from collections.abc import AsyncGenerator, Sequence

import pytest

from apis.meta.storage.transaction import Snapshot, Unavailable
from storage.cache.reflector import ReflectorSettings, ReflectorState
from storage.interface import Expired, ListOptions, RawEvent
from storage.stack import CacheLimits
from tests.helpers.etcd.storage_kit import SHOOTS, a_stack, creating, deleting, running, shoot_key, take, versions
from tests.helpers.fakes.memory_backend import Deaf, MemoryBackend
from tests.helpers.waiting import until

KEY = shoot_key("x")
SMALL_PAGES = ReflectorSettings(page_keys=2, first_delay_seconds=0.001, longest_delay_seconds=0.01)


async def test_the_first_load_is_paged_at_one_revision() -> None:
    backend = MemoryBackend()
    keys = [shoot_key(f"s-{number}") for number in range(7)]
    await backend.commit(creating(*keys))
    async with running(backend, backend.commit, settings=SMALL_PAGES) as stack:
        assert [entry.record.key for entry in stack.cache.entries(SHOOTS)] == keys
        assert backend.ranges == 4
        assert stack.cache.revision == 2


async def test_a_stream_that_breaks_is_resumed_without_loss() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        async with stack.reader.watch(SHOOTS, 0, None) as watch:
            await backend.commit(creating(KEY))
            await backend.go_down()
            backend.come_up()
            await backend.commit(deleting(KEY, 2))
            await backend.break_streams()
            await backend.commit(creating(KEY))
            assert versions(await take(watch, 3)) == [2000, 3000, 4000]
        assert stack.reflector.loads == 1
        assert not stack.reflector.has_reloaded(3600)


async def test_a_server_that_was_restarted_resumes_the_watches_of_the_one_before() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    await backend.commit(deleting(KEY, 2))
    await backend.commit(creating(KEY))
    async with running(backend, backend.commit) as stack:
        async with stack.reader.watch(SHOOTS, 2000, None) as watch:
            removed, created = await take(watch, 2)
        assert versions([removed, created]) == [3000, 4000]
        assert removed.facts is None
        assert removed.previous_facts is not None


async def test_history_is_available_as_far_back_as_the_compaction() -> None:
    backend = MemoryBackend()
    for number in range(30):
        await backend.commit(creating(shoot_key(f"s-{number}")))
    backend.compact(25)
    async with running(backend, backend.commit) as stack:
        for since, first in ((25_999, 26_000), (26_000, 27_000), (29_000, 30_000)):
            async with stack.reader.watch(SHOOTS, since, None) as watch:
                expected = list(range(first, 31_001, 1_000))
                assert versions(await take(watch, len(expected))) == expected
        for since in (20_000, 24_999, 25_000):
            async with stack.reader.watch(SHOOTS, since, None) as watch:
                with pytest.raises(Expired):
                    await watch.next(5)


async def test_a_load_includes_revisions_of_other_tenants() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    await backend.move_on(5)
    async with running(backend, backend.commit) as stack:
        assert stack.cache.record(KEY) is not None
        assert stack.cache.revision == 7


async def test_an_unreadable_value_keeps_the_cache_from_serving() -> None:
    backend = MemoryBackend()
    backend.unreadable = True
    stack = a_stack(backend, backend.commit)
    reflecting = asyncio.ensure_future(stack.reflector.run())
    assert not await stack.reflector.wait_until_synced(0.02)
    assert stack.reflector.fault == "not a record of this server"
    backend.unreadable = False
    assert await stack.reflector.wait_until_synced(5)
    assert stack.reflector.fault == ""
    reflecting.cancel()
    await asyncio.wait([reflecting])


async def test_watches_end_if_a_value_cannot_be_read() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack, stack.reader.watch(SHOOTS, 0, None) as watching:
        backend.unreadable = True
        stack.reflector.force_relist()

        with pytest.raises(Unavailable, match="not a record of this server"):
            await watching.next(5)


async def test_a_forced_relist_loads_the_cache_at_any_revision() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        loads = stack.reflector.loads

        stack.reflector.force_relist()

        await until(lambda: stack.reflector.loads != loads)
        assert await stack.reflector.wait_until_synced(5)


async def test_a_load_waits_for_etcd_to_come_up() -> None:
    backend = MemoryBackend()
    backend.down = True
    stack = a_stack(backend, backend.commit)
    reflecting = asyncio.ensure_future(stack.reflector.run())
    assert not await stack.reflector.wait_until_synced(0.02)
    backend.come_up()
    assert await stack.reflector.wait_until_synced(5)
    reflecting.cancel()
    await asyncio.wait([reflecting])


async def test_compaction_while_away_rebuilds_the_cache_and_expires_watchers() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        async with stack.reader.watch(SHOOTS, 0, None) as watch:
            await backend.go_down()
            backend.write(creating(KEY))
            backend.write(creating(shoot_key("y")))
            backend.compact(3)
            backend.come_up()
            with pytest.raises(Expired):
                await watch.next(5)
        async with stack.reader.watch(SHOOTS, 2_000, None) as late:
            with pytest.raises(Expired):
                await late.next(5)
        assert await stack.reader.get(KEY) is not None
        assert stack.reflector.loads == 2


async def test_a_restored_etcd_is_detected_and_no_stale_value_is_served() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    async with running(backend, backend.commit) as stack:
        await stack.transactor.commit(creating(shoot_key("lost")))
        await stack.reader.get(shoot_key("lost"))
        async with stack.reader.watch(SHOOTS, 0, None) as watch:
            await backend.restore(2)
            page = await stack.reader.list(SHOOTS, ListOptions())
            assert [record.key for record in page.records] == [KEY]
            with pytest.raises(Expired):
                await watch.next(5)
        assert await stack.reflector.wait_until_synced(5)
        assert stack.cache.revision == 2
        assert stack.reflector.has_reloaded(3600)
        assert not stack.reflector.has_reloaded(0)
        lost = shoot_key("lost")
        assert await stack.transactor.newest([lost]) == {lost: Snapshot(lost, None)}


async def test_a_restore_is_noticed_if_it_only_loses_writes_that_the_cache_never_received() -> None:
    backend = MemoryBackend()
    backed_up = await backend.commit(creating(KEY))
    lost = shoot_key("lost")
    deaf = Deaf(backend, after=backed_up.revision)
    async with running(deaf, backend.commit) as stack:  # type: ignore[arg-type]
        written = await stack.transactor.commit(creating(lost))
        await backend.restore(backed_up.revision)

        # A refusal commits nothing. It only confirms that the values it was based on are current.
        with pytest.raises(Unavailable):
            await stack.transactor.confirm({lost: written.revision})

        await until(lambda: stack.reflector.loads == 2)
        assert await stack.transactor.newest([lost]) == {lost: Snapshot(lost, None)}


async def test_a_read_older_than_the_cache_forces_a_relist() -> None:
    backend = MemoryBackend()
    await backend.commit(creating(KEY))
    async with running(backend, backend.commit) as stack:
        # A proxy keeps the stream open during the restore, so only an answer reveals it.
        backend.revision = 1
        assert await stack.reader.get(KEY) is None
        async with stack.reader.watch(SHOOTS, 0, None) as watch:
            with pytest.raises(Expired):
                await watch.next(5)


class CountedStreams(MemoryBackend):
    """`opened` is set when a second stream of events is requested."""

    def __init__(self) -> None:
        super().__init__()
        self.streams = 0
        self.opened = asyncio.Event()

    def events(self, after_revision: int) -> AsyncGenerator[tuple[int, Sequence[RawEvent]]]:
        self.streams += 1
        if self.streams == 2:
            self.opened.set()
        return super().events(after_revision)


async def test_a_silent_stream_is_replaced() -> None:
    backend = CountedStreams()
    settings = ReflectorSettings(silence_seconds=0.01, first_delay_seconds=0.001)
    async with running(backend, backend.commit, settings=settings) as stack:
        async with stack.reader.watch(SHOOTS, 0, None) as watch, asyncio.timeout(5):
            await backend.opened.wait()
            await backend.commit(creating(KEY))
            assert versions(await watch.next(5)) == [2000]
        assert stack.reflector.loads == 1


async def test_a_burst_does_not_overflow_the_queue_of_a_watch_that_keeps_reading() -> None:
    backend = MemoryBackend()
    limits = CacheLimits(queue_events=500)
    async with running(backend, backend.commit, limits=limits) as stack, stack.reader.watch(SHOOTS, 0, None) as watch:
        await backend.commit(creating(KEY))
        assert len(await take(watch, 1)) == 1
        for number in range(20):
            backend.write(creating(*(shoot_key(f"{number}-{n}") for n in range(100))))
        await backend.report_progress()
        assert len(await take(watch, 2_000)) == 2_000


async def test_progress_without_events_advances_the_cache() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        await backend.move_on(5)
        await backend.report_progress()
        assert await stack.reflector.wait_for_revision(6, 5)


async def test_stopping_ends_watches_and_waits() -> None:
    backend = MemoryBackend()
    stack = a_stack(backend, backend.commit)
    reflecting = asyncio.ensure_future(stack.reflector.run())
    assert await stack.reflector.wait_until_synced(5)
    watcher = stack.fanout.join(SHOOTS, stack.cache.version, None)
    waiting = asyncio.ensure_future(stack.reflector.wait_for_revision(99, 60))
    await asyncio.sleep(0)
    reflecting.cancel()
    await asyncio.wait([reflecting])
    assert stack.reflector.state is ReflectorState.STOPPED
    assert await asyncio.wait_for(waiting, 1) is False
    with pytest.raises(Unavailable):
        await watcher.next(1)


async def test_a_wait_that_timed_out_leaves_nothing_behind() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        assert not await stack.reflector.wait_for_revision(10**18, 0.001)
        assert stack.reflector._waiting == {}
