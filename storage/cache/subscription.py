"""Serves one client watch.

It first delivers the past events that the client has missed, and then new events as they occur.

The cache keeps a *window* of recent events, and the *fan-out* puts each new event into the queues of the
watches that have joined it. Where a watch gets its events from depends on how far it has come:

    before the window     events are read from etcd's history (see `replay`)
    within the window     events are read from the window, a few at a time
    near its end          the watch joins the fan-out, which queues new events for it
    the queue overflows   the watch falls behind again, to just before its first undelivered event

The entire state of a watch is one version, `progress`. Every matching event up to that version has been
delivered, and no later one has. Whichever source is used next starts after `progress`. There is no `await`
between reading the window's last events and joining the fan-out, so no event is missed or repeated.

A watch that is catching up has no queue, and only uses memory for the events that `next` has just returned.
So unlike in kube-apiserver, a client that is too slow for its queue isn't disconnected. It falls behind, and
gets the remaining events from the window or from etcd's history.

While etcd is unavailable, a watch that needs the history waits silently, like any other watch.

Disconnecting a slow client would end `kubectl get -w` without an error. An ERROR event would be worse, because most
errors make a reflector list again. A watch can lag until compaction overtakes it, and then a 410 is correct.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from apis.meta.storage.transaction import Unavailable
from storage.cache.fanout import HAND_OUT_BYTES, CacheWatcher, Fanout, QueueFull
from storage.cache.history_check import HistoryCheck
from storage.cache.lists import YIELD_OBJECTS
from storage.cache.replay import RETRY_SECONDS, Replay
from storage.cache.watch_cache import WatchCache, concerns
from storage.interface import Event, EventFilter, Expired, FieldValue
from storage.versioner import list_version, revision_of

HAND_OUT_EVENTS: Final = 128
"""The maximum number of past events that one call to `next` returns.

The result is also limited to HAND_OUT_BYTES, but always contains at least one event. These limits bound the
memory that is tied up by a client that stops reading.
"""

JOIN_EVENTS: Final = 16
"""A watch switches to live events once it is at most this many events behind.

The number is small because these last events are filtered without yielding to other tasks.
"""


class CacheSubscription:
    """Implements `storage.interface.Subscription`. Call `close` to end the watch."""

    def __init__(
        self,
        *,
        cache: WatchCache,
        fanout: Fanout,
        replay: Replay,
        history_check: HistoryCheck,
        prefix: str,
        since: int,
        wanted: EventFilter | None,
        required_field: FieldValue | None,
        check_synced: Callable[[], None],
    ) -> None:
        """Starts a watch for the events after version `since`.

        `check_synced` must raise Unavailable whenever the cache isn't fit to be served.
        """
        self._cache = cache
        self._fanout = fanout
        self._replay = replay
        self._history_check = history_check
        self._generation = replay.generation
        self._prefix = prefix
        self._reached = since
        self._wanted = wanted
        self._required_field = required_field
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

    async def confirm_history(self) -> bool:
        return await self._history_check.confirm() and self._generation == self._replay.generation

    @property
    def progress(self) -> int:
        if self._watcher is not None:
            return self._watcher.progress
        return self._reached

    def close(self) -> None:
        self._continue_after(self._reached)

    def _continue_after(self, version: int) -> None:
        """Stops receiving live events, so that the watch catches up again from `version`."""
        if self._watcher is not None:
            self._fanout.leave(self._prefix, self._watcher)
            self._watcher = None
        self._reached = version
        self._has_replayed = False

    async def _catch_up(self) -> Sequence[Event]:
        """Returns the next past events. If the watch has switched to live events, returns an empty sequence."""
        while not self._join_if_near():
            # Yield before taking any events, so that a cancelled call doesn't lose them.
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
        """Switches to live events from the fan-out if the watch has nearly caught up.

        Returns whether the watch is now live.
        """
        if self._watcher is not None:
            return True
        self._check_history()
        self._check_synced()
        ahead = self._cache.later(self._prefix, self._reached, JOIN_EVENTS + 1)
        if ahead is None or len(ahead) > JOIN_EVENTS:
            return False
        self._watcher = self._fanout.join(self._prefix, self._reached, self._wanted, self._required_field)
        return True

    def _check_history(self) -> None:
        """Raises Expired if the cache has been rebuilt.

        This is called after every wait, so that events from before and after a restore are never mixed.
        """
        if self._generation != self._replay.generation:
            raise Expired("the watch cache was rebuilt")

    async def _replayed(self) -> tuple[Sequence[Event], int]:
        """Reads the next events from etcd's history.

        Returns the events, and the version up to which the history has now been read.
        """
        until = revision_of(self._cache.floor(self._prefix))
        while True:
            try:
                segment = await self._replay.segment(self._reached, until, is_next=self._has_replayed)
            except Unavailable:
                await asyncio.sleep(RETRY_SECONDS)
            else:
                self._check_history()
                self._has_replayed = True
                return segment.later(self._reached), list_version(segment.until)

    async def _selected(self, found: Sequence[Event], end: int) -> Sequence[Event]:
        """Filters `found`, and returns the events that this watch should receive. Also advances `progress`.

        It stops early if it reaches the limits for one call to `next`. `found` must contain all events up to
        the version `end`.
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
