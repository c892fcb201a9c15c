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
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.transaction import (
    Committed,
    Put,
    Transaction,
    TransactionConflict,
    TransactionError,
)
from storage.etcd.store import EtcdStore
from storage.interface import StorageError

COMPACTION_KEY = INTERNAL + "compaction"
INTERVAL_SECONDS = 300.0

_log = logging.getLogger(__name__)

Commit = Callable[[Transaction], Awaitable[Committed]]


async def postpone_compaction(store: EtcdStore) -> None:
    """Keeps all replicas from compacting for one more interval. Raises TransactionError.

    To the replicas, the write looks as if one of them had just compacted.
    """
    await store.put(COMPACTION_KEY, b"{}")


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
        self.compacted_revision = 0
        """The revision to which this replica last compacted etcd."""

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
        if self._known is None:
            _, found = await self._store.read([COMPACTION_KEY])
            self._known = found[COMPACTION_KEY].mod_revision
            return
        old = self._known
        try:
            committed = await self._commit(
                Transaction({COMPACTION_KEY: old}, [Put(COMPACTION_KEY, b"{}")])
            )
        except TransactionConflict as conflict:
            self._known = conflict.current[COMPACTION_KEY].mod_revision
            return
        self._known = committed.revision
        if old:
            await self._store.compact(old)
            self.compacted_revision = old
            _log.info("compacted to revision %d", old)
