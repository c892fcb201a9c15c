"""Reads an etcd watch, groups its events by revision, reports progress, and detects when the watch has died.

An idle watch is silent, but so is a watch that has died in a proxy or on a partitioned etcd member. After
`progress_seconds` without a message, the following steps tell the two apart:

1. Read etcd's revision linearizably. If the watch has delivered everything up to that revision, it is
   healthy, and the revision is reported as progress.
2. Otherwise, either an event is on its way, or another tenant of this etcd has written something. Wait a
   fifth of the interval for the event.
3. If nothing arrives, write a *progress key* under the prefix. A live watch must deliver the event for this
   write. That proves that the watch has delivered all earlier events, so the write's revision counts as
   progress. If the key can't be written, or its event doesn't arrive within another fifth of the interval,
   the watch is closed.

The progress key is only written if other tenants advance the revision, so a server with a dedicated etcd
never writes it.

A watch that starts at exactly the compacted revision silently misses the deletes in that revision (observed
with etcd 3.4.23 and 3.5.1). To detect this, the watch reads the revision just before its start revision. It
does so before it passes on any event. The read fails if that earlier revision has been compacted.

The watch asks etcd to split large responses into fragments. Without fragments, a watch that starts far in the
past gets a thousand revisions in one message. That can mean seconds of silence, followed by a single 100 MB
line of JSON. Fragments arrive in order and may end between any two events. A revision is passed on only once
it is complete.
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
"""A revision and its undecoded events. A revision without events is a progress notification."""


class WatchedStore(Protocol):
    """The methods of `storage.etcd.store.EtcdStore` that a watch calls."""

    cluster_id: str

    def observe(self, answer: wire.Message) -> int: ...
    async def current_revision(self) -> int: ...
    async def check_not_compacted(self, revision: int) -> None: ...
    async def write_progress_key(self) -> int: ...


class EtcdWatch:
    """The client side of one etcd watch. A single task calls `opened` once, and then `next` repeatedly."""

    def __init__(self, store: WatchedStore, stream: Stream, after_revision: int, progress_seconds: float) -> None:
        self._store = store
        self._stream = stream
        self._after = after_revision
        self._last = after_revision
        self._is_complete = after_revision <= 0
        """Whether the watch has checked that compaction didn't remove any of the events that it should deliver."""
        self._silence_seconds = progress_seconds
        self._grace_seconds = progress_seconds / 5
        self._is_behind = False
        """Whether etcd's revision is ahead of the last delivered event, so that an event may be on its way."""
        self._expected_revision = 0
        """The revision at which the progress key was written. The watch must deliver it within the grace period."""
        self._incomplete: Sequence[wire.Message] = ()
        """The events received so far for a revision that continues in the next fragment."""

    async def opened(self, cluster_id: str) -> None:
        """Waits for etcd to confirm the watch.

        `cluster_id` identifies the cluster that the start revision came from. Raises Expired if a different
        cluster responds, or if etcd is at an older revision.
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
            # Either this etcd member is lagging, or etcd was restored. A linearizable read shows which.
            check_revision(self._last, await self._store.current_revision())

    async def next(self) -> Sequence[RawRevision]:
        """Waits for the next message from etcd.

        Returns the revisions that are now complete, each with its events.

        The result can be empty, for example after a silence. A revision without events is a progress
        notification.
        """
        is_checking = self._is_behind or self._expected_revision
        try:
            async with asyncio.timeout(self._grace_seconds if is_checking else self._silence_seconds):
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
        # etcd sends a progress notification only after the watch's events, once the watch has caught up.
        if revision <= self._last:
            return ()
        self._last = revision
        return ((revision, ()),)

    async def _check_silence(self) -> Sequence[RawRevision]:
        """Checks whether a silent watch is still alive, and raises Unavailable if it isn't.

        If the watch has reached etcd's current revision, that revision is returned as progress. If it is
        behind, the first call only notes this. The second call writes a key, which a live watch must report.
        If the watch stays silent, the third call raises.
        """
        if self._expected_revision:
            self._stream.avoid_endpoint()
            raise Unavailable(f"the watch is silent at {self._last}, etcd is at {self._expected_revision}")
        newest = await self._store.current_revision()
        check_revision(self._last, newest)
        if newest == self._last:
            self._is_behind = False
            # There was nothing to deliver, so no event can have been lost to compaction.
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
    """Groups events by revision. The events must already be in order."""
    grouped: list[tuple[int, list[wire.Message]]] = []
    for event in events:
        revision = wire.number(event["kv"], "mod_revision")
        if not grouped or grouped[-1][0] != revision:
            grouped.append((revision, []))
        grouped[-1][1].append(event)
    return list(grouped)


def decode_history_event(relative_key: Callable[[bytes], str], raw: wire.Message, index: int) -> HistoryEvent:
    """Decodes a past event together with the key's previous value.

    `index` is the event's position in its revision.

    Raises Expired if the previous value has been compacted. etcd doesn't report this, and just omits
    `prev_kv`, as it does for a newly created key. The two cases are told apart by the key's `version`, which
    is 1 only for a new key. Raises UnreadableRecord if a value can't be decoded.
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
