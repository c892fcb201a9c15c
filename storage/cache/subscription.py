"""Serves one watch: first the past events since its version, then new ones as they happen.

    behind the window    events come from etcd's history (`replay`)
    in the window        events come from the window, some at a time
    near its end         a watcher of the fan-out queues new events
    the queue is full    behind again, before the first event that was not returned

The state of a watch is one version, `progress`: every matching event up to it has been delivered,
and none after it. Whatever delivers the events next starts after `progress`. Reading the window's last
events and joining the fan-out happen without an `await`, so no event is missed or repeated.

A watch that catches up has no queue, and costs only the events that `next` has just returned. So a client
that is too slow for its queue is not disconnected, unlike in kube-apiserver: it falls behind, and gets
the rest from the window or the history.

While etcd is unavailable a watch that needs its history waits silently, like any other watch.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from apis.meta.storage.transaction import Unavailable
from storage.cache.fanout import HAND_OUT_BYTES, CacheWatcher, Fanout, QueueFull
from storage.cache.lists import YIELD_OBJECTS
from storage.cache.replay import RETRY_SECONDS, Replay
from storage.cache.watch_cache import WatchCache, concerns
from storage.interface import Event, EventFilter, Expired
from storage.versioner import list_version, revision_of

HAND_OUT_EVENTS: Final = 128
"""`next` returns at least one past event, but at most this many and at most HAND_OUT_BYTES. A client that
does not read keeps that much in memory."""

JOIN_EVENTS: Final = 16
"""A watch joins the fan-out if at most this many events are left. They are filtered without yielding."""


class CacheSubscription:
    """Implements `storage.interface.Subscription`. End it with `close`."""

    def __init__(
        self,
        *,
        cache: WatchCache,
        fanout: Fanout,
        replay: Replay,
        prefix: str,
        since: int,
        wanted: EventFilter | None,
        check_synced: Callable[[], None],
    ) -> None:
        """Starts after version `since`. `check_synced` raises Unavailable while the cache must not be
        served."""
        self._cache = cache
        self._fanout = fanout
        self._replay = replay
        self._generation = replay.generation
        self._prefix = prefix
        self._reached = since
        self._wanted = wanted
        self._check_synced = check_synced
        self._watcher: CacheWatcher | None = None
        self._has_replayed = False
        self._join_if_near()

    async def next(self, timeout_seconds: float) -> Sequence[Event]:
        loop = asyncio.get_running_loop()
        ends = loop.time() + timeout_seconds
        while True:
            if self._watcher is None:
                limit = asyncio.timeout_at(ends)
                try:
                    async with limit:
                        events = await self._catch_up()
                except TimeoutError:
                    if not limit.expired():
                        raise
                    return ()
                if self._watcher is None:
                    return events
            try:
                return await self._watcher.next(max(ends - loop.time(), 0.0))
            except QueueFull:
                self._continue_after(self._watcher.progress)

    @property
    def progress(self) -> int:
        if self._watcher is not None:
            return self._watcher.progress
        return self._reached

    def close(self) -> None:
        self._continue_after(self._reached)

    def _continue_after(self, version: int) -> None:
        """Leaves the fan-out, to start again from the window."""
        if self._watcher is not None:
            self._fanout.leave(self._prefix, self._watcher)
            self._watcher = None
        self._reached = version
        self._has_replayed = False

    async def _catch_up(self) -> Sequence[Event]:
        """Returns past events, or none once the watch has joined the fan-out."""
        while not self._join_if_near():
            # Before anything is taken, so that a cancelled call loses no events.
            await asyncio.sleep(0)
            self._check_history()
            near = self._cache.later(self._prefix, self._reached, HAND_OUT_EVENTS)
            if near is not None:
                events = await self._selected(near, near[-1].resource_version)
            else:
                events = await self._selected(*await self._replayed())
            if events:
                return events
        return ()

    def _join_if_near(self) -> bool:
        """Joins the fan-out if the watch is near the end of the window. Returns whether it has
        joined."""
        if self._watcher is not None:
            return True
        self._check_history()
        self._check_synced()
        ahead = self._cache.later(self._prefix, self._reached, JOIN_EVENTS + 1)
        if ahead is None or len(ahead) > JOIN_EVENTS:
            return False
        self._watcher = self._fanout.join(self._prefix, self._reached, self._wanted)
        return True

    def _check_history(self) -> None:
        """Raises Expired if the cache was rebuilt. Called after every wait, so that two histories
        never mix."""
        if self._generation != self._replay.generation:
            raise Expired("the watch cache was rebuilt")

    async def _replayed(self) -> tuple[Sequence[Event], int]:
        """Returns events from before the window, and the version up to which they are complete."""
        until = revision_of(self._cache.floor(self._prefix))
        while True:
            try:
                segment = await self._replay.segment(
                    self._reached, until, is_next=self._has_replayed
                )
            except Unavailable:
                await asyncio.sleep(RETRY_SECONDS)
            else:
                self._check_history()
                self._has_replayed = True
                return segment.later(self._reached), list_version(segment.until)

    async def _selected(self, found: Sequence[Event], end: int) -> Sequence[Event]:
        """Returns as many matching events as one `next` may, and advances `progress`.

        `found` must be complete up to the version `end`.
        """
        events: list[Event] = []
        size = 0
        for number, event in enumerate(found, 1):
            if concerns(event, self._prefix, self._wanted):
                events.append(event)
                size += event.shown_bytes
                if len(events) == HAND_OUT_EVENTS or size >= HAND_OUT_BYTES:
                    self._reached = event.resource_version
                    return events
            if number % YIELD_OBJECTS == 0:
                await asyncio.sleep(0)
        self._reached = end
        return events
