"""Distributes the watch cache's events to the open watches.

The cache keeps a *window* of recent events. A watcher joins at a certain version. It first receives its
*backlog*, which consists of the events in the window after that version. It then receives new events through
its queue.

No event is missed or repeated between the backlog and the queue, because neither joining nor publishing an
event contains an `await`. An event is added to the window and to the queues in the same
step (see `storage.cache.reflector`).

An event is offered to the watchers of its resource and to the watchers of its namespace. This takes two
lookups, no matter how many other watchers there are. Selectors are applied before the event is queued, so a
queue contains only events that its watcher will receive.

Watchers that require one value of a field are looked up by that value, as kube-apiserver does for the pods of a node.
Otherwise, each write of a claim would be offered to the meters of all clusters.

A queue that reaches its size limit accepts no more events. `next` returns the queued events and then raises
QueueFull. The watch can get the remaining events from the window or from etcd's history.

A full queue costs just a few kilobytes, because it only references events that the window keeps in memory
anyway. If the window drops an event that is still queued, the queue is emptied at once and treated as full.
"""

import asyncio
from collections import deque
from collections.abc import Iterable, Sequence

from apis.meta.storage.keys import namespace_prefix_of, resource_prefix_of
from apis.meta.storage.transaction import Unavailable
from storage.cache.watch_cache import WatchCache
from storage.interface import Event, EventFilter, Expired, FieldValue, StorageError

QUEUE_EVENTS = 1_000
HAND_OUT_EVENTS = 500
HAND_OUT_BYTES = 64 * 1024
"""HAND_OUT_EVENTS and HAND_OUT_BYTES limit how much one call to `next` returns. A single larger event is
still returned.

The limits bound the time that the caller spends encoding, and the amount that a connection has to buffer.
"""


class QueueFull(Exception):
    """The watcher has fallen too far behind, and must leave the fan-out.

    Either its queue has overflowed, or the cache has dropped events that the watcher hadn't read yet.
    """


class CacheWatcher:
    """The queue of events for one watch. Only one task at a time may call `next`."""

    def __init__(
        self, cache: WatchCache, *, since: int, wanted: EventFilter | None, backlog: Iterable[Event], bound: int
    ) -> None:
        self._cache = cache
        self._joined_at = since
        self._reached = since
        self._wanted = wanted
        self._backlog = deque(backlog)
        self._queue: deque[Event] = deque()
        self._bound = bound
        self._waiting: asyncio.Future[None] | None = None
        self._failure: StorageError | Unavailable | QueueFull | None = None

    async def next(self, timeout_seconds: float) -> Sequence[Event]:
        if self.idle:
            await self._wait(timeout_seconds)
        events: list[Event] = []
        size = 0
        for source in (self._backlog, self._queue):
            while source and len(events) < HAND_OUT_EVENTS and size < HAND_OUT_BYTES:
                events.append(source.popleft())
                size += events[-1].shown_bytes
        if events:
            self._reached = events[-1].resource_version
        elif self._failure is not None:
            raise self._failure
        return events

    @property
    def idle(self) -> bool:
        """Whether `next` would have to wait for an event."""
        return not self._backlog and not self._queue and self._failure is None

    @property
    def progress(self) -> int:
        """The version that the watcher has reached. `next` has returned every matching event up to this version."""
        if waiting := self._backlog or self._queue:
            # `_reached` could be lower than an earlier result, if the selector has filtered out events since.
            return waiting[0].resource_version - 1
        return max(self._reached, self._cache.version) if self.idle else self._reached

    def offer(self, event: Event) -> None:
        """Queues an event if it matches the watcher's filter.

        The event must be under the watcher's prefix, and must be newer than all previously offered events.
        """
        if self._failure is not None or event.record.resource_version <= self._joined_at:
            return
        if self._wanted is not None and not self._wanted(event):
            return
        if len(self._queue) < self._bound:
            self._queue.append(event)
        else:
            self._failure = QueueFull(f"more than {self._bound} events are waiting")
        self._wake()

    def release(self, floor: int) -> None:
        """Ends the watcher with QueueFull if it has undelivered events at or before the version `floor`.

        Call this when the cache has dropped the events up to `floor`, so that a slow watcher doesn't keep
        them in memory.
        """
        waiting = self._backlog or self._queue
        if waiting and waiting[0].resource_version <= floor:
            self.fail(QueueFull("the window has dropped events that were waiting"))

    def fail(self, failure: StorageError | Unavailable | QueueFull) -> None:
        """Ends the watcher immediately with `failure`, and discards its queued events."""
        self._reached = self.progress
        self._failure = failure
        self._backlog.clear()
        self._queue.clear()
        self._wake()

    async def _wait(self, timeout_seconds: float) -> None:
        loop = asyncio.get_running_loop()
        self._waiting = loop.create_future()
        timer = loop.call_later(timeout_seconds, self._wake)
        try:
            await self._waiting
        finally:
            timer.cancel()
            self._waiting = None

    def _wake(self) -> None:
        if self._waiting is not None and not self._waiting.done():
            self._waiting.set_result(None)


_NO_FIELD = ("", "")
"""The field that watchers without a required field are filed under. It matches, because absent fields are empty."""


class _Watchers:
    """The watchers of one prefix, indexed by the field that they require."""

    def __init__(self) -> None:
        self.all: dict[CacheWatcher, FieldValue] = {}
        self._by_field: dict[str, dict[str, set[CacheWatcher]]] = {}

    def add(self, watcher: CacheWatcher, required_field: FieldValue) -> None:
        name, value = required_field
        self.all[watcher] = required_field
        self._by_field.setdefault(name, {}).setdefault(value, set()).add(watcher)

    def remove(self, watcher: CacheWatcher) -> None:
        name, value = self.all.pop(watcher)
        by_value = self._by_field[name]
        by_value[value].remove(watcher)
        if not by_value[value]:
            del by_value[value]

    def offer(self, event: Event) -> None:
        for name, by_value in self._by_field.items():
            for value in {facts.fields.get(name, "") for facts in (event.previous_facts, event.facts) if facts}:
                for watcher in by_value.get(value, ()):
                    watcher.offer(event)


class Fanout:
    """Keeps track of all watchers of a watch cache, and distributes new events to them."""

    def __init__(self, cache: WatchCache, *, queue_events: int = QUEUE_EVENTS) -> None:
        self._cache = cache
        self._queue_events = queue_events
        self._watchers: dict[str, _Watchers] = {}
        self._floors = cache.floors()

    def join(
        self, prefix: str, since: int, wanted: EventFilter | None, required_field: FieldValue | None = None
    ) -> CacheWatcher:
        """Adds a watcher for the events after version `since`. Call `leave` to remove it again.

        `prefix` is the key prefix of a resource, or of a resource in one namespace. `since` may be ahead of
        the cache, in which case the events up to that version are skipped. Raises Expired.
        """
        backlog = self._cache.events_after(prefix, since, wanted)
        if backlog is None:
            raise Expired(f"too old resource version: {since} ({self._cache.version})")
        watcher = CacheWatcher(self._cache, since=since, wanted=wanted, backlog=backlog, bound=self._queue_events)
        self._watchers.setdefault(prefix, _Watchers()).add(watcher, required_field or _NO_FIELD)
        return watcher

    def leave(self, prefix: str, watcher: CacheWatcher) -> None:
        watchers = self._watchers[prefix]
        watchers.remove(watcher)
        if not watchers.all:
            del self._watchers[prefix]

    def publish(self, events: Iterable[Event]) -> None:
        """Offers a revision's events to the watchers.

        Call this right after the cache applies the events, with no `await` in between. Otherwise a watcher
        that joins in the meantime could receive them twice.
        """
        if not self._watchers:
            return
        for event in events:
            key = event.record.key
            for prefix in {resource_prefix_of(key), namespace_prefix_of(key)}:
                if watchers := self._watchers.get(prefix):
                    watchers.offer(event)
        if (floors := self._cache.floors()) != self._floors:
            self._floors = floors
            self._release()

    def _release(self) -> None:
        for prefix, watchers in self._watchers.items():
            floor = self._cache.floor(prefix)
            for watcher in watchers.all:
                watcher.release(floor)

    def expire_all(self) -> None:
        """Ends all watchers with Expired, because the cache is being rebuilt and may have missed events."""
        self._fail_all(Expired("the watch cache was rebuilt"))

    def stop(self, why: str = "the watch cache has stopped") -> None:
        """Ends all watchers with Unavailable.

        No events are lost, because clients can resume later or on another replica.
        """
        self._fail_all(Unavailable(why))

    def _fail_all(self, failure: StorageError | Unavailable) -> None:
        for watchers in self._watchers.values():
            for watcher in watchers.all:
                watcher.fail(failure)

    def __len__(self) -> int:
        """Returns the number of watches that are receiving live events.

        Watches that are still catching up don't count.
        """
        return sum(len(watchers.all) for watchers in self._watchers.values())
