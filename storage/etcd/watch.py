"""Reads one etcd watch: groups its events by revision, reports progress, and detects that it has died.

Silence is normal while nothing happens, but looks the same as a watch that died in a proxy or on a
member that is cut off. So after `progress_seconds` without a message:

1. Ask etcd for its revision (linearizable). If the watch has delivered up to it, all is well, and
   this is reported as progress.
2. Otherwise an event is on its way, or another tenant of this etcd wrote. Wait a fifth of the
   interval for the event.
3. Then write a key under the prefix. A live watch must deliver this event, which proves that it
   delivered every earlier one; its revision is progress. If the event does not arrive within
   another fifth of the interval, or cannot be written, the watch is closed.

The key is written only if others move the revision. A server with an etcd of its own never writes
it.

A watch that starts at exactly the compacted revision silently misses the deletes of that revision
(seen with 3.4.23 and 3.5.1). So before the first event is handed on, the revision before the start
is read, which fails if it is compacted.

A watch is requested in fragments. Otherwise, if it starts far back, etcd sends a thousand revisions
as one message: perhaps a hundred megabytes, after seconds of silence, as one line of JSON.
Fragments arrive in order and may end between any two events. A revision is handed on once it is
complete.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Protocol

from apis.meta.storage.transaction import Unavailable
from storage.etcd import records, wire
from storage.etcd.client import Stream
from storage.interface import Expired, HistoryEvent, RawEvent
from storage.restore_detection import check_cluster, check_revision

RawRevision = tuple[int, Sequence[wire.Message]]
"""A revision and its events as etcd sends them. Without events it reports progress."""


class WatchedStore(Protocol):
    """The methods of `storage.etcd.store.EtcdStore` that a watch calls."""

    cluster_id: str

    def observe(self, answer: wire.Message) -> int: ...
    async def current_revision(self) -> int: ...
    async def check_not_compacted(self, revision: int) -> None: ...
    async def write_progress_key(self) -> int: ...


class EtcdWatch:
    """A watch that was just requested. One task calls `opened`, then `next` repeatedly."""

    def __init__(
        self, store: WatchedStore, stream: Stream, after_revision: int, progress_seconds: float
    ) -> None:
        self._store = store
        self._stream = stream
        self._after = self._last = after_revision
        self._is_complete = after_revision <= 0
        """Whether it is certain that no compaction removed events after the watch's start."""
        self._silence_seconds = progress_seconds
        self._grace_seconds = progress_seconds / 5
        self._is_behind = False
        """Whether etcd's revision is later than the last event; the event may be on its way."""
        self._expected_revision = 0
        """The revision of the progress key, which the watch has to deliver within the grace period."""
        self._incomplete: Sequence[wire.Message] = ()
        """Events of a revision that continues in the next fragment."""

    async def opened(self, cluster_id: str) -> None:
        """Waits for etcd to confirm the watch. `cluster_id` is the cluster that the start revision is
        from.

        Raises Expired if another cluster answers, or if etcd is at an older revision.
        """
        try:
            async with asyncio.timeout(self._silence_seconds):
                message = await self._stream.next()
        except TimeoutError as error:
            self._stream.avoid_endpoint()
            raise Unavailable("etcd did not confirm the watch") from error
        self._check(message)
        newest = self._store.observe(message)
        check_cluster(cluster_id, self._store.cluster_id)
        if newest < self._last:
            # Either this member lags, or etcd was restored: a linearizable read tells.
            check_revision(self._last, await self._store.current_revision())

    async def next(self) -> Sequence[RawRevision]:
        """Returns the next revisions, if any. A revision without events reports progress."""
        is_checking = self._is_behind or self._expected_revision
        try:
            async with asyncio.timeout(
                self._grace_seconds if is_checking else self._silence_seconds
            ):
                message = await self._stream.next()
        except TimeoutError:
            return await self._check_silence()
        self._check(message)
        self._is_behind = False
        if not self._is_complete:
            await self._store.check_not_compacted(self._after)
            self._is_complete = True
        revision = self._store.observe(message)
        events = message.get("events")
        if not events:
            return self._progress(revision)
        revisions = _by_revision([*self._incomplete, *events])
        self._incomplete = revisions.pop()[1] if message.get("fragment") else ()
        if not revisions:
            return ()
        self._last = revisions[-1][0]
        if self._last >= self._expected_revision:
            self._expected_revision = 0
        return revisions

    def _progress(self, revision: int) -> Sequence[RawRevision]:
        # etcd sends a watch's progress after its events, and only once it has caught up.
        if revision <= self._last:
            return ()
        self._last = revision
        return ((revision, ()),)

    async def _check_silence(self) -> Sequence[RawRevision]:
        """Takes the next of the module's three steps. Raises Unavailable if the watch is dead."""
        if self._expected_revision:
            self._stream.avoid_endpoint()
            raise Unavailable(
                f"the watch is silent at {self._last}, etcd is at {self._expected_revision}"
            )
        newest = await self._store.current_revision()
        check_revision(self._last, newest)
        if newest == self._last:
            self._is_behind = False
            # Nothing was to be delivered, so a compaction cannot have removed anything.
            return ((newest, ()),)
        if self._is_behind:
            self._is_behind = False
            self._expected_revision = await self._store.write_progress_key()
        else:
            self._is_behind = True
        return ()

    def _check(self, message: wire.Message) -> None:
        if not message.get("canceled"):
            return
        if "compact_revision" in message:
            raise Expired(f"compacted at revision {message['compact_revision']}")
        raise Unavailable(f"etcd cancelled the watch: {message.get('cancel_reason', 'no reason')}")


def _by_revision(events: Sequence[wire.Message]) -> list[RawRevision]:
    """Groups events, which are in order, by their revision."""
    grouped: list[tuple[int, list[wire.Message]]] = []
    for event in events:
        revision = wire.number(event["kv"], "mod_revision")
        if not grouped or grouped[-1][0] != revision:
            grouped.append((revision, []))
        grouped[-1][1].append(event)
    return list(grouped)


def decode_history_event(
    relative_key: Callable[[bytes], str], raw: wire.Message, index: int
) -> HistoryEvent:
    """Decodes the event at `index` of its revision, with the value before it. Raises Expired and
    UnreadableRecord.

    etcd silently omits `prev_kv` if it is compacted. `version` counts the changes of a key since
    its creation: only the first has no previous value.
    """
    kv = raw["kv"]
    prev_kv = raw.get("prev_kv")
    key = relative_key(wire.unb64(kv["key"]))
    revision = wire.number(kv, "mod_revision")
    is_delete = raw.get("type") == "DELETE"
    if prev_kv is None and (is_delete or wire.number(kv, "version") != 1):
        raise Expired(f"the value of {key} before revision {revision} is compacted")
    previous = None
    if prev_kv is not None:
        value = wire.value_of(prev_kv)
        previous = records.decode(key, wire.number(prev_kv, "mod_revision"), value)
    if is_delete:
        return HistoryEvent(RawEvent(key, None, revision, index), previous)
    record = records.decode(key, revision, wire.value_of(kv))
    return HistoryEvent(RawEvent(key, record, revision, record.position), previous)
