"""Periodically compacts etcd, which deletes the revisions that are older than the compaction interval.

Without compaction, the database grows until etcd refuses writes. As in kube-apiserver, only one replica
compacts in each interval, and the replicas coordinate through a compare-and-swap on a shared key. If the key
hasn't changed for a whole interval, a replica writes it. That replica then compacts etcd to the key's
previous revision, which is at least one interval old. The other replicas see the new revision and start
waiting again.

Compaction doesn't overtake the server's own etcd watches, even if almost all revisions come from other
tenants of the same etcd. The shared key is under the server's prefix, so every live watch receives an event
when it is written. By the time etcd is compacted to the revision of that write, the watches have already
reached it.

That leaves up to two intervals of history, which may be more than fits. So if the servers maintain etcd, they also
compact *early* while more than half of its space is in use. This needs no write and no coordination: each replica
remembers which revisions it saw when, and etcd ignores a compaction that has already happened.
"""

import asyncio
import logging
import time
from collections import deque
from collections.abc import Awaitable, Callable

from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.transaction import Committed, Put, Transaction, TransactionConflict, TransactionError
from storage.etcd.store import EtcdStore
from storage.interface import StorageError

COMPACTION_KEY = INTERNAL + "compaction"
INTERVAL_SECONDS = 300.0

KEPT_SECONDS = 120.0
"""The history that early compaction keeps. The group commit searches it after a lost response."""
_EARLY_INTERVAL_SECONDS = 30.0
"""Each compaction makes etcd scan all keys, so it shouldn't run all the time."""
_EARLY_SHARE = 0.5
_EARLY_SHARE_IF_POSTPONED = 0.8
_POSTPONED = b'{"postponed":true}'

_log = logging.getLogger(__name__)

Commit = Callable[[Transaction], Awaitable[Committed]]


async def postpone_compaction(store: EtcdStore) -> None:
    """Keeps all replicas from compacting for one more interval. Raises TransactionError.

    To the replicas, the write looks as if one of them had just compacted. Early compaction waits for
    `KEPT_SECONDS`, unless etcd is nearly full.
    """
    await store.put(COMPACTION_KEY, _POSTPONED)


class Compaction:
    """Compacts etcd periodically, in coordination with the other replicas. `run` runs for the server's lifetime."""

    def __init__(
        self,
        store: EtcdStore,
        commit: Commit,
        *,
        interval_seconds: float = INTERVAL_SECONDS,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._store = store
        self._commit = commit
        self._interval_seconds = interval_seconds
        self._sleep = sleep
        self._known: int | None = None
        """The revision that the compaction key had one interval ago, or 0 if the key didn't exist."""

    async def run(self) -> None:
        """Tries to compact once per interval, until cancelled. Failures are logged."""
        while True:
            try:
                await self.compact_if_due()
            except (TransactionError, StorageError) as error:
                _log.warning("compaction is postponed: %s", error)
                self._known = None
            await self._sleep(self._interval_seconds)

    async def compact_if_due(self) -> None:
        """Compacts etcd, unless another replica has done so since the last call.

        Raises TransactionError or StorageError.
        """
        # After a restore, a guard with a remembered revision would look like another restore, and reload the cache.
        _, found = await self._store.read([COMPACTION_KEY])
        old = found[COMPACTION_KEY].mod_revision
        if old != self._known:
            self._known = old
            return
        try:
            committed = await self._commit(Transaction({COMPACTION_KEY: old}, [Put(COMPACTION_KEY, b"{}")]))
        except TransactionConflict as conflict:
            self._known = conflict.current[COMPACTION_KEY].mod_revision
            return
        self._known = committed.revision
        if old:
            await self._store.compact(old)
            _log.info("compacted to revision %d", old)


class EarlyCompaction:
    """Shortens etcd's history to `KEPT_SECONDS` while more than half of its space is in use."""

    def __init__(self, store: EtcdStore, *, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._store = store
        self._monotonic = monotonic
        self._seen: deque[tuple[float, int]] = deque()
        """The instants within the last `KEPT_SECONDS` at which etcd's revision was read, and those revisions."""

    async def run(self) -> None:
        """Compacts whenever it is due, until cancelled. Failures are logged."""
        while True:
            try:
                await self.compact_if_due()
            except (TransactionError, StorageError) as error:
                _log.warning("early compaction is postponed: %s", error)
            await asyncio.sleep(_EARLY_INTERVAL_SECONDS)

    async def compact_if_due(self) -> None:
        """Notes the current revision, and compacts if space is short. Raises TransactionError or StorageError."""
        newest, found = await self._store.read([COMPACTION_KEY])
        old = self._advance(newest)
        space = self._store.alarms
        if not old or not space.limit_bytes:
            return
        marker = found[COMPACTION_KEY].record
        is_postponed = marker is not None and marker.body == _POSTPONED and marker.mod_revision > old
        threshold = _EARLY_SHARE_IF_POSTPONED if is_postponed else _EARLY_SHARE
        share = space.used_bytes / space.limit_bytes
        if share > threshold and await self._store.compact(old):
            _log.info("compacted early to revision %d, because etcd is %.0f%% full", old, 100 * share)

    def _advance(self, newest: int) -> int:
        """Notes the current revision. Returns the last one that has become old enough since the last call, or 0."""
        instant = self._monotonic()
        if self._seen and newest < self._seen[-1][1]:
            self._seen.clear()  # etcd was restored, and will use those numbers again.
        self._seen.append((instant, newest))
        old = 0
        while instant - self._seen[0][0] >= KEPT_SECONDS:
            _, old = self._seen.popleft()
        return old
