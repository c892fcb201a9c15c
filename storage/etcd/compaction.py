"""Makes etcd delete revisions that are older than an interval.

Without it the database grows until etcd refuses writes. As in kube-apiserver, one replica does it,
agreed on by a key that all replicas compare and swap. A replica that has known the key's revision
for an interval, and still finds it unchanged, writes the key and compacts to its previous revision,
which is then at least an interval old. The others see the new revision and start waiting again.

The key lies under the server's prefix. So a live watch has delivered every event up to the
compacted revision, even if other tenants of the etcd make almost all revisions.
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


class Compaction:
    """One replica's part in compaction. Its `run` lasts as long as the server."""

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
        """The key's revision an interval ago; 0 if it was absent."""
        self.compacted_revision = 0
        """The revision to which this replica compacted last."""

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
        """Compacts, unless another replica has done so since the last call. Raises storage's errors."""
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
