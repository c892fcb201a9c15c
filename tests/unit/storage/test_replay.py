"""Watches that resume before the window and get their events from etcd's history."""

import asyncio
from collections.abc import AsyncGenerator, Sequence

import pytest

from apis.garden.storage_keys import quota_references_key
from apis.meta.storage.transaction import Delete, Put, Transaction
from storage.cache import replay
from storage.cache.subscription import HAND_OUT_EVENTS
from storage.interface import Expired, Facts, HistoryEvent, ListOptions, UnreadableRecord
from storage.stack import CacheLimits, Stack
from tests.helpers.etcd.storage_kit import (
    SHOOTS,
    a_body,
    a_put,
    a_stack,
    creating,
    deleting,
    running,
    shoot_key,
    take,
    versions,
)
from tests.helpers.fakes.clock import Clock
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.waiting import until

SMALL = CacheLimits(window_events=1)
LEDGER = quota_references_key("garden-core", "q")


def _red(facts: Facts) -> bool:
    return facts.labels.get("team") == "red"


async def _serial(backend: MemoryBackend, count: int) -> list[int]:
    """Create `count` shoots, one per revision; returns their versions."""
    for number in range(count):
        await backend.commit(creating(shoot_key(f"s-{number}")))
    return [revision * 1000 for revision in range(2, count + 2)]


async def _all(stack: Stack, since: int, count: int) -> list[int]:
    async with stack.reader.watch(SHOOTS, since, None) as watch:
        return versions(await take(watch, count))


async def test_past_events_have_the_values_before_them() -> None:
    backend = MemoryBackend()
    x = shoot_key("x")
    y = shoot_key("y")
    red = {"team": "red"}
    blue = {"team": "blue"}
    await backend.commit(Transaction({}, [a_put(x, labels=red), a_put(y, labels=blue)]))
    await backend.commit(Transaction({}, [a_put(x, labels=blue), a_put(y, labels=red)]))
    await backend.commit(Transaction({}, [Put(LEDGER, a_body(LEDGER)), Delete(y), a_put(x)]))
    async with running(backend, backend.commit) as stack:
        async with stack.reader.watch(SHOOTS, 1999, _red) as watch:
            entered, left, came, gone = await take(watch, 4)
        # The object enters and leaves the selection; `previous_record` is its last value in it.
        assert versions([entered, left, came, gone]) == [2000, 3000, 3001, 4001]
        assert (entered.previous_facts, entered.previous_record) == (None, None)
        assert left.previous_record == entered.record
        assert [event.previous_facts and dict(event.previous_facts.labels) for event in (left, came)] == [red, blue]
        assert gone.facts is None
        assert gone.previous_facts is not None
        assert gone.record.body == came.record.body


async def test_a_watch_that_resumes_inside_a_revision_gets_the_rest_of_it() -> None:
    backend = MemoryBackend()
    keys = [shoot_key(f"s-{number}") for number in range(4)]
    await backend.commit(creating(*keys))
    await backend.commit(Transaction({}, [Delete(keys[0]), a_put(keys[1]), Delete(keys[2])]))
    everything = [2000, 2001, 2002, 2003, 3000, 3001, 3002]
    async with running(backend, backend.commit) as stack:
        for since in (1000, 1999, *everything):
            later = [version for version in everything if version > since]
            assert await _all(stack, since, len(later)) == later


async def test_watches_that_resume_together_read_the_history_once() -> None:
    backend = MemoryBackend()
    told = await _serial(backend, 600)
    async with running(backend, backend.commit) as stack:
        since = told[::4]
        seen = await asyncio.gather(*(_all(stack, at, 600 - i * 4 - 1) for i, at in enumerate(since)))
        assert seen == [told[i * 4 + 1 :] for i in range(len(since))]
        # One per segment, and not one for each of 150 watches.
        assert backend.replays <= 600 // replay.ALIGNED_REVISIONS + 1


async def test_a_history_longer_than_a_segment_is_read_segment_by_segment() -> None:
    backend = MemoryBackend()
    told = await _serial(backend, 2 * replay.SEGMENT_EVENTS)
    async with running(backend, backend.commit) as stack:
        assert await _all(stack, 1999, len(told)) == told
        assert backend.replays == 2


async def test_decoded_labels_count_for_the_size_of_a_segment() -> None:
    backend = MemoryBackend()
    labels = {f"k{number}": "" for number in range(5_000)}
    for _ in range(12):
        await backend.commit(Transaction({}, [a_put(shoot_key("x"), labels=labels)]))
    async with running(backend, backend.commit) as stack:
        assert len(await _all(stack, 1999, 12)) == 12
        assert backend.replays > 1


async def test_events_that_the_window_dropped_come_from_the_history() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit, limits=SMALL) as stack:
        told = await _serial(backend, 100)
        await stack.reader.get(shoot_key("s-99"))
        assert stack.cache.floor(SHOOTS) > 2000
        assert await _all(stack, 1999, 100) == told


async def test_large_events_leave_window_and_queue_early_and_are_still_delivered() -> None:
    backend = MemoryBackend()
    key = shoot_key("x")
    large = {"text": "x" * 100_000}
    limits = CacheLimits(window_events=100, queue_events=100)
    async with (
        running(backend, backend.commit, limits=limits) as stack,
        stack.reader.watch(SHOOTS, 1999, None) as watch,
    ):
        for _ in range(30):
            await backend.commit(Transaction({}, [a_put(key, labels=large)]))
        await stack.reader.list(SHOOTS, ListOptions())
        assert stack.cache.floor(SHOOTS) > 20_000
        assert versions(await take(watch, 30)) == list(range(2000, 32_000, 1000))


async def test_a_slow_client_gets_a_few_events_at_a_time_and_is_not_closed() -> None:
    backend = MemoryBackend()
    told = await _serial(backend, 3 * HAND_OUT_EVENTS)
    limits = CacheLimits(window_events=10, queue_events=10)
    async with running(backend, backend.commit, limits=limits) as stack:
        async with stack.reader.watch(SHOOTS, 1999, None) as watch:
            seen = versions(await watch.next(5))
            assert len(seen) == HAND_OUT_EVENTS
            # More events than a queue takes.
            for number in range(100):
                await backend.commit(creating(shoot_key(f"late-{number}")))
            assert len(stack.fanout) == 0
            while len(seen) < len(told) + 100:
                seen += versions(await watch.next(5))
        assert seen == [2000 + 1000 * number for number in range(len(told) + 100)]


@pytest.mark.parametrize("window", [10_000, 10], ids=["window", "history"])
async def test_a_watch_whose_queue_is_full_catches_up_again(window: int) -> None:
    backend = MemoryBackend()
    limits = CacheLimits(window_events=window, queue_events=10)
    async with running(backend, backend.commit, limits=limits) as stack:
        seen: list[int] = []
        async with stack.reader.watch(SHOOTS, 1999, None) as watch:
            for attempt in range(3):
                assert len(stack.fanout) == 1
                for number in range(200):
                    await backend.commit(creating(shoot_key(f"s-{attempt}-{number}")))
                await stack.reader.current_version()
                seen += versions(await take(watch, 200))
                assert await watch.next(0) in ([], ())
                assert watch.progress == stack.cache.version
        assert seen == [2000 + 1000 * number for number in range(600)]
        assert len(stack.fanout) == 0
        assert (backend.replays > 0) == (window == 10)


async def test_events_during_the_switch_to_the_window_are_delivered_once() -> None:
    backend = MemoryBackend()
    before = await _serial(backend, 40)
    async with running(backend, backend.commit, limits=SMALL) as stack:
        async with asyncio.TaskGroup() as group:
            watches = [group.create_task(_all(stack, at, 600 - i)) for i, at in enumerate(before)]
            for number in range(561):
                await backend.commit(creating(shoot_key(f"during-{number}")))
        everything = [2000 + 1000 * number for number in range(601)]
        assert [watch.result() for watch in watches] == [everything[i + 1 :] for i in range(40)]


async def test_a_watch_whose_selector_matches_nothing_catches_up() -> None:
    backend = MemoryBackend()
    await _serial(backend, 300)
    async with running(backend, backend.commit) as stack, stack.reader.watch(SHOOTS, 1999, _red) as watch:
        assert await watch.next(0.5) == []
        assert watch.progress == 301_999
        await backend.commit(Transaction({}, [a_put(shoot_key("new"), labels={"team": "red"})]))
        assert versions(await watch.next(5)) == [302_000]


async def test_a_watch_waits_for_the_history_while_etcd_is_away() -> None:
    backend = MemoryBackend()
    told = await _serial(backend, 10)
    async with running(backend, backend.commit) as stack:
        await backend.go_down()
        async with stack.reader.watch(SHOOTS, 1999, None) as watch:
            assert await watch.next(0.05) == ()
            assert watch.progress == 1999
            backend.come_up()
            assert versions(await take(watch, 10)) == told


async def test_the_history_of_a_restored_etcd_is_not_delivered() -> None:
    backend = MemoryBackend()
    await _serial(backend, 2 * HAND_OUT_EVENTS)
    async with running(backend, backend.commit) as stack, stack.reader.watch(SHOOTS, 1999, None) as watch:
        assert len(await watch.next(5)) == HAND_OUT_EVENTS
        loads = stack.reflector.loads
        stack.reflector.force_relist()
        await until(lambda: stack.reflector.loads != loads)
        with pytest.raises(Expired):
            await watch.next(5)


async def test_a_watch_ends_if_etcd_is_restored_while_it_catches_up() -> None:
    backend = MemoryBackend()
    async with running(backend, backend.commit) as stack:
        await _serial(backend, 2 * HAND_OUT_EVENTS)
        await until(lambda: stack.cache.revision == backend.revision)
        async with stack.reader.watch(SHOOTS, 1999, None) as watch:
            # It runs when the watch yields, after its first check and before it takes events.
            asyncio.get_running_loop().call_soon(stack.replay.forget)
            with pytest.raises(Expired):
                await watch.next(5)


async def test_a_watch_ends_if_its_events_are_compacted_meanwhile() -> None:
    backend = MemoryBackend()
    await _serial(backend, replay.SEGMENT_EVENTS + 200)
    async with running(backend, backend.commit) as stack, stack.reader.watch(SHOOTS, 1999, None) as watch:
        assert len(await take(watch, replay.SEGMENT_EVENTS)) == replay.SEGMENT_EVENTS
        backend.compact(replay.SEGMENT_EVENTS + 100)
        with pytest.raises(Expired):
            await watch.next(5)


class _WithUnreadable(MemoryBackend):
    async def history(
        self, after_revision: int, until_revision: int
    ) -> AsyncGenerator[tuple[int, Sequence[HistoryEvent]]]:
        async for revision, events in super().history(after_revision, until_revision):
            if revision == 3:
                raise UnreadableRecord("x at revision 3 is not a record of this server")
            yield revision, events


async def test_an_event_that_cannot_be_decoded_is_not_skipped() -> None:
    backend = _WithUnreadable()
    await _serial(backend, 5)
    async with running(backend, backend.commit) as stack:
        async with stack.reader.watch(SHOOTS, 1999, None) as watch:
            with pytest.raises(Expired, match="not a record of this server"):
                await watch.next(5)
        assert await _all(stack, 4000, 2) == [5000, 6000]


async def test_unused_segments_are_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = Clock.of_event_loop(monkeypatch)
    backend = MemoryBackend()
    told = await _serial(backend, 5)
    async with running(backend, backend.commit) as stack:
        for expected in (1, 2):
            assert await _all(stack, 1999, 5) == told
            assert backend.replays == expected
            await clock.advance(replay.CACHE_SECONDS + 1)


async def test_a_cancelled_read_does_not_block_the_other_watches() -> None:
    backend = MemoryBackend()
    told = await _serial(backend, 20)
    async with running(backend, backend.commit) as stack, stack.reader.watch(SHOOTS, 1999, None) as first:
        reading = asyncio.ensure_future(first.next(60))
        await asyncio.sleep(0)
        other = asyncio.ensure_future(_all(stack, 1999, 20))
        await asyncio.sleep(0)
        reading.cancel()
        assert await other == told


async def test_the_delete_of_a_key_that_the_cache_never_had_is_delivered() -> None:
    backend = MemoryBackend()
    key = shoot_key("x")
    await backend.commit(creating(key))
    await backend.commit(deleting(key, 2))
    stack = a_stack(backend, backend.commit)
    assert stack.cache.record(key) is None
    async with running(backend, backend.commit) as stack:
        async with stack.reader.watch(SHOOTS, 2000, None) as watch:
            (gone,) = await take(watch, 1)
        assert (gone.record.key, gone.resource_version, gone.facts) == (key, 3000, None)


async def test_a_wait_that_is_cancelled_at_any_step_loses_nothing() -> None:
    backend = MemoryBackend()
    told = await _serial(backend, 5 * HAND_OUT_EVENTS)
    async with running(backend, backend.commit) as stack, stack.reader.watch(SHOOTS, 1999, None) as watch:
        # So that the history is not read again each time.
        assert await _all(stack, 1999, len(told)) == told
        seen: list[int] = []
        for number in range(200):
            asked = asyncio.ensure_future(watch.next(5))
            for _ in range(number % 10):
                await asyncio.sleep(0)
            # Cancelled in the iteration in which it would have continued, which is the hard case.
            if not asked.done():
                asked.cancel()
            await asyncio.wait([asked])
            if not asked.cancelled():
                seen += versions(asked.result())
            if len(seen) == len(told):
                break
        assert seen == told


async def test_watches_from_compacted_versions_do_not_queue_up_for_the_history() -> None:
    backend = MemoryBackend()
    told = await _serial(backend, 100)
    backend.compact(90)
    async with running(backend, backend.commit) as stack:
        ends = await asyncio.gather(*(_all(stack, since, 1) for since in (1, *told[:60])), return_exceptions=True)

        assert {type(end) for end in ends} == {Expired}
        # Only one watch at a time reads the history, and a real etcd takes 0.1 s to refuse each one.
        assert backend.replays == 0
