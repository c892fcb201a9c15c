"""An in-memory etcd that supports history, watches, compaction, outages and restores.

It implements `storage.interface.Backend` and the `commit` method of a group commit. The tests in
tests/conformance/storage check that it behaves like a real etcd.
"""

import asyncio
from bisect import bisect_right
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Sequence

from apis.meta.storage.record import Record
from apis.meta.storage.transaction import (
    Committed,
    Put,
    Snapshot,
    TooLarge,
    Transaction,
    TransactionConflict,
    Unavailable,
)
from storage.interface import (
    Expired,
    HistoryEvent,
    HistoryMark,
    RawEvent,
    RawPage,
    StorageError,
    TooLargeResourceVersion,
)
from storage.restore_detection import RestoreDetector
from storage.versioner import LAST_POSITION, list_version, version


class MemoryBackend:
    def __init__(self) -> None:
        self.revision = 1
        self.compacted = 0
        self.restores = RestoreDetector()
        self.down = False
        self.unreadable = False
        """If true, range reads fail as though they had found a value that can't be decoded."""
        self.commits = 0
        self.reads = 0
        self.ranges = 0
        self.counted_keys = 0
        """The total number of keys in all reads of ranges and of past values. It includes keys beyond the limit,
        because etcd counts those too.
        """
        self.replays = 0
        self._txn_ids: dict[int, str] = {}
        self._history: list[tuple[int, list[RawEvent]]] = []
        self._values: dict[str, list[tuple[int, Record | None]]] = {}
        self._changed = asyncio.Condition()
        self._broken = 0

    # --- control by tests ----------------------------------------------------------------

    @property
    def records(self) -> dict[str, Record]:
        """The records at the newest revision."""
        found = {key: self._snapshot(key).record for key in sorted(self._values)}
        return {key: record for key, record in found.items() if record is not None}

    async def go_down(self) -> None:
        """Simulates an outage: all streams end, and all requests fail until `come_up` is called."""
        self.down = True
        await self.break_streams()

    def come_up(self) -> None:
        self.down = False

    async def break_streams(self) -> None:
        self._broken += 1
        await self._notify()

    async def move_on(self, revisions: int = 1) -> None:
        """Simulates writes by another application that shares etcd.

        They increase the revision but produce no events.
        """
        self.revision += revisions

    async def report_progress(self) -> None:
        """Sends the current revision to all streams, like etcd's progress notifications."""
        self._history.append((self.revision, []))
        await self._notify()

    def compact(self, revision: int) -> None:
        self.compacted = revision
        self._history = [batch for batch in self._history if batch[0] > revision]

    async def restore(self, revision: int) -> None:
        """Rolls the data back to `revision`, as if a snapshot had been restored."""
        self.revision = revision
        self._txn_ids = {at: txn_id for at, txn_id in self._txn_ids.items() if at <= revision}
        self._history = [batch for batch in self._history if batch[0] <= revision]
        for key, values in self._values.items():
            self._values[key] = [value for value in values if value[0] <= revision]
        await self.break_streams()

    # --- Backend -------------------------------------------------------------------------

    async def read(self, keys: Collection[str]) -> tuple[int, dict[str, Snapshot]]:
        await self._request()
        self.reads += 1
        return self.revision, {key: self._snapshot(key) for key in keys}

    async def read_past(self, keys: Collection[str], revision: int) -> Sequence[Record]:
        await self.check_not_compacted(revision)
        self.counted_keys += len(keys)
        return [record for key in keys if key in self._values and (record := self._value(key, revision))]

    async def check_not_compacted(self, revision: int) -> None:
        await self._request()
        if not self.compacted <= revision <= self.revision:
            raise Expired(f"revision {revision} is gone")

    def history_mark(self) -> HistoryMark | None:
        return HistoryMark(*next(reversed(self._txn_ids.items()))) if self._txn_ids else None

    async def confirm_history(self) -> bool:
        await self._request()
        return True

    async def check_not_restored(self, mark: HistoryMark | None = None) -> None:
        await self._request()
        if mark and self._txn_ids.get(mark.revision) != mark.txn_id:
            raise Expired("etcd was restored")

    async def range(
        self, prefix: str, *, start_after: str = "", end_before: str = "", limit: int = 0, revision: int = 0
    ) -> RawPage:
        await self._request()
        self.ranges += 1
        if self.unreadable:
            raise StorageError("not a record of this server")
        if revision and revision < self.compacted:
            raise Expired(f"revision {revision} is compacted")
        if revision > self.revision:
            raise TooLargeResourceVersion(list_version(revision), list_version(self.revision))
        at = revision or self.revision
        found = [
            record
            for key in sorted(self._values)
            if key.startswith(prefix)
            and key > start_after
            and (not end_before or key < end_before)
            and (record := self._value(key, at)) is not None
        ]
        self.counted_keys += len(found)
        cut = found[:limit] if limit else found
        return RawPage(cut, at, len(cut) < len(found), len(found))

    async def current_revision(self) -> int:
        await self._request()
        return self.revision

    async def events(self, after_revision: int) -> AsyncGenerator[tuple[int, Sequence[RawEvent]]]:
        await self._request()
        if after_revision < self.compacted:
            raise Expired(f"revision {after_revision + 1} is compacted")
        broken = self._broken
        reached = after_revision
        while True:
            for revision, events in list(self._history):
                if broken != self._broken:
                    break
                if revision > reached:
                    reached = revision
                    yield revision, events
            async with self._changed:
                while broken == self._broken and not self._later_than(reached):
                    await self._changed.wait()
            if broken != self._broken:
                raise Unavailable("the stream broke")

    async def history(
        self, after_revision: int, until_revision: int
    ) -> AsyncGenerator[tuple[int, Sequence[HistoryEvent]]]:
        self.replays += 1
        await self._request()
        if after_revision < self.compacted:
            raise Expired(f"revision {after_revision + 1} is compacted")
        for revision, events in list(self._history):
            if revision > after_revision:
                await self._request()
                yield revision, [self._past(event) for event in events]
        yield self.revision, []

    # --- group commit --------------------------------------------------------------------

    async def commit(self, transaction: Transaction) -> Committed:
        await self._request()
        committed = self.write(transaction)
        await self._notify()
        return committed

    def write(self, transaction: Transaction) -> Committed:
        """Commits a transaction as another process would. Unlike `commit`, it also works during a simulated outage."""
        self.commits += 1
        if len(transaction.writes) > LAST_POSITION:
            raise TooLarge(f"{len(transaction.writes)} writes")
        moved = {
            key: now for key, seen in transaction.guards.items() if (now := self._snapshot(key)).mod_revision != seen
        }
        if moved:
            raise TransactionConflict(moved, self.revision)
        if not transaction.writes:
            return Committed(self.revision, {})
        self.revision += 1
        revision = self.revision
        self._txn_ids[revision] = str(self.commits)
        events: list[RawEvent] = []
        records: dict[str, Record] = {}
        deleted: dict[str, int] = {}
        for position, write in enumerate(transaction.writes):
            record = None
            if isinstance(write, Put):
                record = Record(write.key, revision, position, write.body, write.header)
                records[write.key] = record
            else:
                deleted[write.key] = version(revision, position)
            self._values.setdefault(write.key, []).append((revision, record))
            events.append(RawEvent(write.key, record, revision, position))
        self._history.append((revision, events))
        return Committed(revision, records, deleted)

    # --- inside --------------------------------------------------------------------------

    async def _request(self) -> None:
        await asyncio.sleep(0)
        if self.down:
            raise Unavailable("etcd is down")

    async def _notify(self) -> None:
        async with self._changed:
            self._changed.notify_all()

    def _past(self, event: RawEvent) -> HistoryEvent:
        return HistoryEvent(event, self._value(event.key, event.mod_revision - 1))

    def _later_than(self, revision: int) -> bool:
        return bool(self._history) and self._history[-1][0] > revision

    def _value(self, key: str, revision: int) -> Record | None:
        values = self._values[key]
        index = bisect_right(values, revision, key=lambda value: value[0])
        return values[index - 1][1] if index else None

    def _snapshot(self, key: str) -> Snapshot:
        return Snapshot(key, self._value(key, self.revision) if key in self._values else None)


class Deaf:
    """Wraps a backend to simulate a lagging watch. If `after` is set, watches never receive any later revision."""

    def __init__(self, backend: MemoryBackend, *, after: int | None) -> None:
        self._backend = backend
        self.after = after

    def __getattr__(self, name: str) -> object:
        return getattr(self._backend, name)

    async def events(self, after_revision: int) -> AsyncIterator[object]:
        async for revision, events in self._backend.events(after_revision):
            if self.after is not None and revision > self.after:
                await asyncio.Event().wait()
            yield revision, events
