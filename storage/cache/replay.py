"""Reads events that the watch cache's windows no longer have from etcd's history.

A window starts empty when the cache is loaded, and later drops its oldest events. etcd keeps every
revision until it is compacted, and a watch may be refused as "too old" only for compacted versions.
So a watch that resumes before its window gets its events from here until it has reached the window
(`subscription`).

They are read on demand, and not when the cache is loaded, so that loading stays short, and a watch
may resume as far back as etcd's compaction allows.

*What is read.* An etcd watch of the whole prefix from a past revision, with the value before each
change, since selectors are evaluated on both. It includes hidden keys: a delete's position is its
index among all events of its revision. etcd silently omits a value before a change that is
compacted. This cannot happen to an event that a watch needs, as long as the client's version V is
not compacted: the event is later than V, so the value before it existed at V or later. (If V lies
inside a revision, the revision before it is needed, too.) So a missing value means that V has been
compacted meanwhile, and the watch gets Expired.

*Segments.* Events are read in segments of consecutive revisions, of at most SEGMENT_EVENTS or
SEGMENT_BYTES plus one revision. A watch keeps no segment. It takes some events, and asks again with
the version that it has reached. So a slow client costs only the events that it was given, however
far back it is. The last segments are cached, up to CACHE_BYTES, until CACHE_SECONDS after their
last use.

*Sharing.* After a server has started, all its clients resume at once, from similar versions. Only
one segment is read at a time, and a watch that waited first checks whether the segment just read
has what it needs. Segments start at multiples of ALIGNED_REVISIONS if possible, and end where the
next cached one starts, so watches at slightly different versions use the same ones. N watches
therefore read the history once, and share its events.

*Restores.* When the cache is loaded again, etcd may have been restored, or events may be missing.
Then all segments are dropped, and the watches that used them end with Expired. A watch also gets
Expired if an event cannot be decoded by this release, since no event may be skipped.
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
from storage.interface import (
    Backend,
    Event,
    Expired,
    Extract,
    Facts,
    HistoryEvent,
    UnreadableRecord,
)
from storage.versioner import LAST_POSITION, position_of, revision_of

SEGMENT_EVENTS: Final = 2_000
SEGMENT_BYTES: Final = 4 * 1024 * 1024
CACHE_BYTES: Final = 32 * 1024 * 1024
CACHE_SECONDS: Final = 30.0
ALIGNED_REVISIONS: Final = 128
RETRY_SECONDS: Final = 1.0
"""The pause after a failed read. It applies to all watches, since many may be waiting."""

_MIN_SEGMENT_BYTES = 64 * 1024
"""The size of an empty segment, which bounds the number of cached ones."""
_EVENT_BYTES = 1_000
"""The size of an event without its values: facts, and the Python objects."""


@dataclass(frozen=True, slots=True)
class Segment:
    """All events of registered resources after revision `after`, up to revision `until`."""

    after: int
    until: int
    events: Sequence[Event]
    size: int
    """Estimated bytes."""

    def later(self, version: int) -> Sequence[Event]:
        """Returns the events after `version`."""
        start = bisect_right(self.events, version, key=lambda event: event.resource_version)
        return self.events[start:]


def start_of(version: int) -> int:
    """Returns the revision after which a watch from `version` needs events."""
    revision = revision_of(version)
    return revision if position_of(version) == LAST_POSITION else max(revision - 1, 0)


class Replay:
    """Reads and caches segments of etcd's history for one watch cache."""

    def __init__(self, backend: Backend, extracts: Mapping[str, Extract]) -> None:
        self._backend = backend
        self._extracts = extracts
        self._reading = asyncio.Lock()
        # By (after, until). An oversized segment evicts all others.
        self._segments: LRUCache[tuple[int, int], Segment] = LRUCache(
            CACHE_BYTES, lambda segment: min(segment.size, CACHE_BYTES)
        )
        self._expiry: asyncio.TimerHandle | None = None
        self._retry_at = 0.0
        self.generation = 0
        """Changes with each call of `forget`: events from before and after it must not be mixed."""

    def forget(self) -> None:
        """Drops all segments, because the watch cache is being loaded again."""
        self.generation += 1
        self._segments.clear()

    async def segment(self, version: int, until: int, *, is_next: bool = False) -> Segment:
        """Returns a segment with the events that follow `version`. Raises Expired and Unavailable.

        A new segment ends at revision `until` at the latest, which must be later than `version`.
        `is_next` says that the caller's previous segment ended at `version`.
        """
        start = start_of(version)
        found = self._covering(start)
        if found is None:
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

    def _covering(self, start: int) -> Segment | None:
        spans = (span for span in self._segments if span[0] <= start < span[1])
        span = next(spans, None)
        return self._segments[span] if span else None

    async def _read(self, aligned: int, start: int, until: int) -> Segment:
        """Reads a segment from `aligned`, or from `start` if that one does not reach `start`."""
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
        # End where a cached segment starts. One that starts here does not reach far enough.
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
    """Decodes events. The facts after one change of a key are reused as those before the next."""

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
