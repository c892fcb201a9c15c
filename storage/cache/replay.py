"""Reads events from etcd's history when they are no longer in the watch cache.

The cache keeps a *window* of recent events for each resource. A window starts out empty when the cache is
loaded, and later drops its oldest events. But etcd keeps every revision until it is compacted, and a watch
may be refused as "too old" only if its version has been compacted. So a watch can resume at a version that is
older than the window. This module supplies its events until it has caught up with the
window (see `subscription`).

The events are read on demand rather than when the cache is loaded. This keeps loading fast, and lets a watch
resume from as far back as etcd's compaction allows. Filling the windows at the start could only cover a fixed
period, and they would still drop events while a client is away.

*The etcd watch.* Events are read by watching all of the server's keys from a past revision. This etcd watch
includes the previous value of each changed key, because selectors are evaluated on both the old and the new
value. It also covers internal keys that clients never see. They are needed because the resourceVersion of a
delete depends on how many events come before it in its revision.

etcd silently omits a previous value that has been compacted. That can only happen if the version at which the
client resumes has been compacted too, so the client's watch then ends with Expired. (If that version is in
the middle of a revision, the revision before it must not have been compacted either.)

*Segments.* Events are read in segments of consecutive revisions. A segment ends with the revision in which it
reaches SEGMENT_EVENTS or SEGMENT_BYTES, if not earlier. A client's watch doesn't keep a segment. It takes
some events, and then asks again with the version that it has reached. A slow client therefore only costs the
memory of the events that it was given, however far behind it is. Recent segments are cached, up to
CACHE_BYTES in total. They are dropped once none has been used for CACHE_SECONDS.

*Sharing.* After a server starts, all of its clients resume at once, from similar versions. Only one segment
is read at a time, so a watch may have to wait for its turn. It then checks whether the new segment already
contains its events. Where possible, a segment starts at a multiple of ALIGNED_REVISIONS, and ends where the
next cached segment starts. This way, watches at slightly different versions use the same segments. As a
result, the history is read only once for any number of watches, and they share its events.

*Restores.* A reload of the watch cache means that etcd may have been restored, or that events may be missing.
All segments are then dropped, and the watches that were using them end with Expired. A watch also ends with
Expired if this release can't decode an event, because no event may be skipped.
"""

import asyncio
from bisect import bisect_right
from collections.abc import Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import dataclass, field
from typing import Final

from cachetools import LRUCache

from apis.meta.storage.keys import resource_prefix_of
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from storage.cache.watch_cache import deletion
from storage.cache.window import value_bytes
from storage.interface import Backend, Event, Expired, Extract, Facts, HistoryEvent, UnreadableRecord
from storage.versioner import LAST_POSITION, position_of, revision_of

SEGMENT_EVENTS: Final = 2_000
SEGMENT_BYTES: Final = 4 * 1024 * 1024
CACHE_BYTES: Final = 32 * 1024 * 1024
CACHE_SECONDS: Final = 30.0
ALIGNED_REVISIONS: Final = 128
RETRY_SECONDS: Final = 1.0
"""How long to wait after a failed read. The delay is shared by all watches, because many may be waiting."""

_MIN_SEGMENT_BYTES = 64 * 1024
"""The size that is counted for a segment even if it is empty. Without it, any number of empty segments could
be cached.
"""
_EVENT_BYTES = 1_000
"""The estimated memory overhead of an event, for its `Facts` and Python objects, excluding the stored values."""


@dataclass(frozen=True, slots=True)
class Segment:
    """A slice of etcd's history: all events for API objects after revision `after`, up to revision `until`."""

    after: int
    until: int
    events: Sequence[Event]
    size: int
    """The estimated memory use of the segment, in bytes."""

    def later(self, version: int) -> Sequence[Event]:
        """Returns the events after `version`."""
        start = bisect_right(self.events, version, key=lambda event: event.resource_version)
        return self.events[start:]


def start_of(version: int) -> int:
    """Returns the etcd revision after which the history must be read, for a watch that resumes at `version`.

    The version of a list comes after all writes of its revision, so the result is that revision. The version
    of a single write might be followed by more writes in the same revision, so the result is
    the previous revision.
    """
    revision = revision_of(version)
    return revision if position_of(version) == LAST_POSITION else max(revision - 1, 0)


class Replay:
    """Reads and caches segments of etcd's history for one watch cache."""

    def __init__(self, backend: Backend, extracts: Mapping[str, Extract]) -> None:
        self._backend = backend
        self._extracts = extracts
        self._reading = asyncio.Lock()
        # Segments are keyed by (after, until). An oversized segment evicts all others.
        self._segments: LRUCache[tuple[int, int], Segment] = LRUCache(
            CACHE_BYTES, lambda segment: min(segment.size, CACHE_BYTES)
        )
        self._expiry: asyncio.TimerHandle | None = None
        self._retry_at = 0.0
        self.generation = 0
        """A counter that `forget` increments. Events from different generations must not be mixed."""

    def forget(self) -> None:
        """Drops all segments, because the watch cache is being loaded again."""
        self.generation += 1
        self._segments.clear()

    async def segment(self, version: int, until: int, *, is_next: bool = False) -> Segment:
        """Returns a segment that contains the events right after `version`. Raises Expired or Unavailable.

        If no cached segment fits, a new one is read. It ends no later than revision `until`, which must be
        after `version`. Set `is_next` if the caller's previous segment ended at `version`. The new segment
        then starts exactly there, rather than at an earlier, aligned revision.
        """
        start = start_of(version)
        found = self._covering(start)
        if found is None:
            if not is_next:
                await self._refuse_if_compacted(min(start + 1, until))
            async with self._reading:
                # While this watch waited, another one may have read the segment.
                found = self._covering(start)
                if found is None:
                    aligned = start if is_next else start - start % ALIGNED_REVISIONS
                    found = await self._read(aligned, start, max(until, start + 1))
        if self._expiry is not None:
            self._expiry.cancel()
        self._expiry = asyncio.get_running_loop().call_later(CACHE_SECONDS, self._segments.clear)
        return found

    async def _refuse_if_compacted(self, revision: int) -> None:
        """Raises Expired if the history can't be read from `revision` on.

        Reading it would show that too, but only after 0.1 s, in which all other watches wait for their turn.
        """
        if asyncio.get_running_loop().time() >= self._retry_at:
            with suppress(Unavailable):  # `_read` reports an outage, and makes all watches pause.
                await self._backend.check_not_compacted(revision)

    def _covering(self, start: int) -> Segment | None:
        spans = (span for span in self._segments if span[0] <= start < span[1])
        span = next(spans, None)
        return self._segments[span] if span else None

    async def _read(self, aligned: int, start: int, until: int) -> Segment:
        """Reads a segment that covers the events after revision `start`.

        It first tries to begin at the earlier revision `aligned`, so that other watches can share the
        segment.
        """
        loop = asyncio.get_running_loop()
        if loop.time() < self._retry_at:
            raise Unavailable("etcd's history could not be read a moment ago")
        try:
            if aligned < start:
                # Events before `start` may be compacted, unreadable, or too many for one segment.
                with suppress(Expired, UnreadableRecord):
                    segment = await self._read_from(aligned, until)
                    if segment.until > start:
                        return segment
            return await self._read_from(start, until)
        except UnreadableRecord as error:
            raise Expired(f"too old resource version: {error}") from error
        except Unavailable:
            self._retry_at = loop.time() + RETRY_SECONDS
            raise

    async def _read_from(self, after: int, until: int) -> Segment:
        generation = self.generation
        # Stop where the next cached segment starts. A cached segment that starts at `after` is too short.
        until = min([until, *(start for start, _ in self._segments if start > after)])
        builder = _SegmentBuilder(self._extracts)
        reached = after
        async with aclosing(self._backend.history(after, until)) as history:
            async for revision, events in history:
                if revision > until:
                    reached = until
                    break
                for event in events:
                    builder.add(event)
                reached = revision
                if reached == until or builder.is_full:
                    break
        if reached <= after:
            raise Unavailable(f"etcd's history after revision {after} broke off")
        if generation != self.generation:
            raise Expired("the watch cache was rebuilt")
        segment = Segment(after, reached, builder.events, builder.size)
        self._segments[after, reached] = segment
        return segment


@dataclass(slots=True)
class _SegmentBuilder:
    """Decodes past events and collects them into a segment.

    If a key changes several times, the new value of one event is the previous value of the next. Each such
    value is decoded only once.
    """

    extracts: Mapping[str, Extract]
    events: list[Event] = field(default_factory=list)
    size: int = _MIN_SEGMENT_BYTES
    _last: dict[str, tuple[Record, Facts]] = field(default_factory=dict)

    @property
    def is_full(self) -> bool:
        return len(self.events) >= SEGMENT_EVENTS or self.size >= SEGMENT_BYTES

    def add(self, history_event: HistoryEvent) -> None:
        raw = history_event.event
        extract = self.extracts.get(resource_prefix_of(raw.key))
        if extract is None:
            return
        before = self._last.pop(raw.key, None) or self._decoded(history_event.before, extract)
        after = self._decoded(raw.record, extract)
        if after is not None:
            self._last[raw.key] = after
            previous_record, previous_facts = before or (None, None)
            self.events.append(Event(*after, previous_facts, previous_record))
        elif before is not None:
            self.events.append(deletion(raw, before[0], before[1]))

    def _decoded(self, record: Record | None, extract: Extract) -> tuple[Record, Facts] | None:
        if record is None:
            return None
        facts = extract(record.key, record.object())
        self.size += value_bytes(record, facts) + _EVENT_BYTES
        return record, facts
