"""Watchers join without a gap, have bounded queues, and get only their own events."""

import asyncio
from collections.abc import Sequence

import pytest

from apis.meta.storage.record import Record
from storage.cache.fanout import HAND_OUT_BYTES, HAND_OUT_EVENTS, Fanout, QueueFull
from storage.cache.watch_cache import WatchCache, event_filter
from storage.interface import Event, Expired, Facts, RawEvent
from tests.helpers.etcd.storage_kit import EXTRACTS, QUOTAS, SHOOTS, put_event, removal, shoot_key, versions

A = shoot_key("x", "garden-a")
B = shoot_key("x", "garden-b")


class Fed:
    """A cache and its watchers, fed as the reflector does it."""

    def __init__(self, *, queue_events: int = 1_000, window: int = 10_000) -> None:
        self.cache = WatchCache(EXTRACTS, window=window)
        self.cache.load(1, ())
        self.fanout = Fanout(self.cache, queue_events=queue_events)

    def revision(self, revision: int, events: Sequence[RawEvent] = ()) -> None:
        self.fanout.publish(self.cache.apply(revision, events))


def _red(facts: Facts) -> bool:
    return facts.labels.get("team") == "red"


async def test_past_and_new_events_are_delivered_once_and_in_order() -> None:
    fed = Fed()
    fed.revision(2, [put_event(A, 2), put_event(B, 2, 1)])
    watcher = fed.fanout.join(SHOOTS, 2000, None)
    fed.revision(3, [put_event(A, 3)])
    assert versions(await watcher.next(1)) == [2001, 3000]


async def test_a_watcher_of_a_namespace_gets_only_its_events() -> None:
    fed = Fed()
    watcher = fed.fanout.join(f"{SHOOTS}garden-a/", 1999, None)
    others = fed.fanout.join(QUOTAS, 1999, None)
    fed.revision(2, [put_event(B, 2), put_event(A, 2, 1)])
    assert versions(await watcher.next(1)) == [2001]
    assert await others.next(0) == []


async def test_a_cluster_scoped_object_is_delivered_once() -> None:
    fed = Fed()
    watcher = fed.fanout.join("garden.sapcloud.io/cloudprofiles/", 1999, None)
    fed.revision(2, [put_event("garden.sapcloud.io/cloudprofiles/aws", 2)])
    assert versions(await watcher.next(1)) == [2000]


async def test_hidden_keys_move_positions_and_are_not_delivered() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    fed.revision(2, [put_event(".ledger/quotas/garden-a/q", 2), put_event(A, 2, 1)])
    assert versions(await watcher.next(1)) == [2001]


async def test_a_selective_watcher_sees_objects_enter_and_leave_its_selection() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, event_filter(_red))
    fed.revision(2, [put_event(A, 2, labels={"team": "blue"})])
    fed.revision(3, [put_event(A, 3, labels={"team": "red"})])
    fed.revision(4, [put_event(A, 4, labels={"team": "blue"})])
    fed.revision(5, [removal(A, 5)])
    assert versions(await watcher.next(1)) == [3000, 4000]


async def test_a_removal_carries_the_last_value_at_the_version_of_the_removal() -> None:
    fed = Fed()
    fed.revision(2, [put_event(A, 2)])
    watcher = fed.fanout.join(SHOOTS, 2999, None)
    fed.revision(3, [put_event(B, 3), removal(A, 3, 1)])
    removed = (await watcher.next(1))[-1]
    assert removed.facts is None
    assert removed.previous_facts == Facts(fields={"metadata.name": "x", "binding": ""})
    assert removed.record.object()["metadata"] == {"name": "x", "resourceVersion": "3001"}


async def test_a_waiting_watcher_is_woken_by_its_event() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    waiting = asyncio.ensure_future(watcher.next(60))
    await asyncio.sleep(0)
    fed.revision(2, [put_event(A, 2)])
    assert versions(await asyncio.wait_for(waiting, 1)) == [2000]


async def test_a_full_queue_returns_what_it_has_and_then_fails() -> None:
    fed = Fed(queue_events=2)
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    for revision in (2, 3, 4):
        fed.revision(revision, [put_event(A, revision)])
    assert versions(await watcher.next(1)) == [2000, 3000]
    assert watcher.progress == 3000
    with pytest.raises(QueueFull):
        await watcher.next(1)


async def test_a_queue_keeps_no_event_that_the_window_has_dropped() -> None:
    fed = Fed(window=2)
    watcher = fed.fanout.join(SHOOTS, 1999, event_filter(_red))
    idle = fed.fanout.join(QUOTAS, 1999, None)
    for revision in range(2, 40):
        key, team = (A, "red") if revision == 7 else (B, "blue")
        fed.revision(revision, [put_event(key, revision, labels={"team": team})])

    with pytest.raises(QueueFull):
        await watcher.next(1)
    assert watcher.progress == 6999
    assert await idle.next(0) == []


async def test_progress_stays_when_the_cache_stops() -> None:
    fed = Fed()
    watcher = fed.fanout.join(QUOTAS, 1999, None)
    fed.revision(7, [put_event(A, 7)])

    fed.fanout.stop()

    assert watcher.progress == 7999


async def test_a_backlog_does_not_count_against_the_queue() -> None:
    fed = Fed(queue_events=2)
    for revision in range(2, 8):
        fed.revision(revision, [put_event(A, revision)])
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    fed.revision(8, [put_event(A, 8)])
    assert versions(await watcher.next(1)) == [number * 1000 for number in range(2, 9)]


async def test_a_large_backlog_is_returned_in_pieces() -> None:
    fed = Fed()
    for revision in range(2, 2 + HAND_OUT_EVENTS + 10):
        fed.revision(revision, [put_event(A, revision)])
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    first = await watcher.next(1)
    assert len(first) == HAND_OUT_EVENTS
    assert watcher.progress == first[-1].resource_version + 999
    assert len(await watcher.next(1)) == 10
    assert watcher.progress == fed.cache.version


async def test_large_events_are_returned_a_few_at_a_time() -> None:
    fed = Fed()
    large = {"text": "x" * (HAND_OUT_BYTES // 2)}
    for revision in range(2, 7):
        fed.revision(revision, [put_event(A, revision, labels=large)])
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    assert [len(await watcher.next(1)) for _ in range(3)] == [2, 2, 1]


async def test_a_version_older_than_the_window_has_expired() -> None:
    fed = Fed(window=2)
    for revision in range(2, 40):
        fed.revision(revision, [put_event(A, revision)])
    with pytest.raises(Expired):
        fed.fanout.join(SHOOTS, 2000, None)


async def test_progress_moves_on_without_a_matching_event() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, event_filter(_red))
    fed.revision(2, [put_event(A, 2)])
    fed.revision(7)
    assert await watcher.next(0) == []
    assert watcher.progress == 7999


async def test_progress_stays_behind_events_that_were_not_returned() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    fed.revision(2, [put_event(A, 2)])
    fed.revision(7)
    assert watcher.progress == 1999
    await watcher.next(1)
    assert watcher.progress == 7999


async def test_progress_does_not_go_back_when_an_event_is_queued() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    fed.revision(7)
    assert watcher.progress == 7999
    fed.revision(8, [put_event(A, 8)])
    assert watcher.progress == 7999


async def test_a_watcher_that_is_ahead_of_the_cache_gets_no_event_twice() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 3999, None)
    fed.revision(3, [put_event(A, 3)])
    fed.revision(4, [put_event(A, 4)])
    assert versions(await watcher.next(1)) == [4000]


async def test_a_rebuilt_cache_expires_its_watchers() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    waiting = asyncio.ensure_future(watcher.next(60))
    await asyncio.sleep(0)
    fed.fanout.expire_all()
    with pytest.raises(Expired):
        await asyncio.wait_for(waiting, 1)


async def test_a_watcher_that_has_left_is_forgotten() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, None)
    fed.fanout.leave(SHOOTS, watcher)
    assert len(fed.fanout) == 0


async def test_a_watcher_is_only_offered_the_objects_that_have_or_had_its_required_field() -> None:
    fed = Fed()
    watcher = fed.fanout.join(SHOOTS, 1999, None, ("cluster", "east"))
    east, west = (Facts(fields={"cluster": name}) for name in ("east", "west"))
    changes = [(None, west), (west, east), (east, east), (east, west), (west, None)]
    for revision, (before, after) in enumerate(changes, 2):
        fed.fanout.publish([Event(Record(A, revision, 0, b"{}"), after, before)])

    assert versions(await watcher.next(1)) == [3000, 4000, 5000]
