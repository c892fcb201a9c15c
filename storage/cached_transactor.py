"""Implements locking, reading and committing for all writers in this process, on top of the watch cache.

A key's newest value normally comes from the watch cache. If this process knows of a write that the cache
hasn't received yet, it uses that value instead (see `uncached_writes`). Either value may be stale, because
other replicas write too. To detect this, every transaction has *guards*. A guard makes the transaction fail
if a certain key has changed. When a guard fails, the key's current value is returned and remembered, so that
the next attempt uses it. Keys under `UNCACHED` are always read from etcd.
"""

from collections.abc import Awaitable, Callable, Collection, Mapping

from cachetools import TTLCache

from apis.meta.coalesced_reads import CoalescedReads
from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Committed, Snapshot, Transaction, TransactionConflict, Unavailable
from storage.interface import Backend
from storage.locks import Locks
from storage.restore_detection import RESTORED
from storage.uncached_writes import UncachedWrites
from storage.versioner import revision_of

LIVE_READ_SECONDS = 30.0
MAX_LIVE_READS = 10_000
"""While the watch cache isn't loaded, values are read from etcd. Up to this many of them are remembered, each
for LIVE_READ_SECONDS.
"""

Commit = Callable[[Transaction], Awaitable[Committed]]


class CachedTransactor(Locks):
    """Implements `apis.meta.storage.transactor.Transactor` on top of the watch cache."""

    def __init__(
        self,
        *,
        backend: Backend,
        commit: Commit,
        uncached_writes: UncachedWrites,
        cached: Callable[[str], Record | None],
        cached_revision: Callable[[], int],
        synced: Callable[[], bool],
        monotonic: Callable[[], float],
        max_operations: int,
    ) -> None:
        super().__init__()
        self._commit = commit
        self._uncached_writes = uncached_writes
        self._cached = cached
        self._cached_revision = cached_revision
        self._synced = synced
        self._max_operations = max_operations
        self._backend = backend
        self._reads = CoalescedReads(backend.read)
        self._live_reads: TTLCache[str, tuple[int, Snapshot]] = TTLCache(MAX_LIVE_READS, LIVE_READ_SECONDS, monotonic)

    @property
    def max_operations(self) -> int:
        return self._max_operations

    def known(self, key: str) -> Snapshot | None:
        if not self._synced() or key.startswith(UNCACHED):
            return None
        return self._uncached_writes.later_than_cache(key) or Snapshot(key, self._cached(key))

    async def newest(self, keys: Collection[str]) -> dict[str, Snapshot]:
        uncached = [key for key in keys if key[0] == UNCACHED]
        if self._synced():
            later = self._uncached_writes.later_than_cache
            cached = self._cached
            found = {key: later(key) or Snapshot(key, cached(key)) for key in keys}
        else:
            found = await self._newest_without_cache([key for key in keys if key[0] != UNCACHED])
        if uncached:
            _, snapshots = await self._reads.read(uncached)
            found.update((key, snapshots[key]) for key in uncached)
        return found

    async def read(self, keys: Collection[str]) -> tuple[int, dict[str, Snapshot]]:
        if any(key.startswith(UNCACHED) for key in keys):
            return await self._read_from_etcd(keys)
        known = self._cached_revision()
        revision = await self._backend.current_revision()
        cached = self._cached_revision()
        if self._synced() and known <= revision <= cached:
            return cached, {key: Snapshot(key, self._cached(key)) for key in keys}
        return await self._read_from_etcd(keys)

    async def _read_from_etcd(self, keys: Collection[str]) -> tuple[int, dict[str, Snapshot]]:
        # A restore can lose writes that the cache never received. Their remembered values would then hide
        # etcd's values, and no confirmation could succeed.
        known = self._uncached_writes.newest_revision
        revision, found = await self._reads.read(keys)
        if self._synced() and self._backend.restores.read_shows_restore(known, revision):
            raise Unavailable(RESTORED)
        snapshots = {key: found[key] for key in keys}
        for snapshot in snapshots.values():
            self._uncached_writes.learn(revision, snapshot)
        return revision, snapshots

    async def confirm(self, seen: Mapping[str, int]) -> bool:
        _, snapshots = await self._read_from_etcd(seen)
        return all(snapshots[key].mod_revision == revision for key, revision in seen.items())

    async def commit(self, transaction: Transaction) -> Committed:
        try:
            committed = await self._commit(transaction)
        except TransactionConflict as conflict:
            for snapshot in conflict.current.values():
                self._live_reads.pop(snapshot.key, None)
                self._uncached_writes.learn(conflict.revision, snapshot)
            raise
        learn = self._uncached_writes.learn
        for key, record in committed.records.items():
            learn(committed.revision, Snapshot(key, record))
        for key, version in committed.deleted.items():
            learn(revision_of(version), Snapshot(key, None))
        return committed

    async def _newest_without_cache(self, keys: Collection[str]) -> dict[str, Snapshot]:
        """Returns the newest values while the watch cache isn't loaded.

        Values that aren't known yet are read from etcd and remembered for a while.
        """
        found = {key: snapshot for key in keys if (snapshot := self._known_without_cache(key))}
        missing = [key for key in keys if key not in found]
        if missing:
            revision, snapshots = await self._reads.read(missing)
            for key in missing:
                self._live_reads[key] = (revision, snapshots[key])
                found[key] = self._known_without_cache(key) or snapshots[key]
        return found

    def _known_without_cache(self, key: str) -> Snapshot | None:
        """Returns the newest value that this process has written or read for `key`, or None if there is none."""
        written = self._uncached_writes.known(key)
        read = self._live_reads.get(key)
        if read is not None and (written is None or read[0] > written[0]):
            return read[1]
        return written[1] if written is not None else None

    def forget(self) -> None:
        """Discards all remembered values, because they may predate a restore of etcd."""
        self._uncached_writes.clear()
        self._live_reads.clear()
