"""Confirms that etcd wasn't restored, on behalf of all the watches that are ending.

A server that was frozen or cut off from etcd can end a watch on time without having noticed a restore. If the client
resumed that watch on another server, it would keep the lost changes in its cache forever
(docs/decisions.md, "Meters list again").

A large hub ends more than a hundred watches per second, so they share one read, and reuse its result for a moment.
"""

import asyncio
import math
from collections.abc import Collection
from typing import Final

from apis.meta.coalesced_reads import CoalescedReads
from apis.meta.storage.transaction import TransactionError
from storage.cache.reflector import Reflector
from storage.interface import Backend, StorageError

REUSE_SECONDS: Final = 1.0
"""How long a confirmation is reused, counted from the start of its read. A restore takes longer."""

TIMEOUT_SECONDS: Final = 3.0
"""How long the check may delay the end of a watch."""


class HistoryCheck:
    """Asks etcd whether it still has the history that the watch cache has received."""

    def __init__(self, backend: Backend, reflector: Reflector) -> None:
        self._backend = backend
        self._reflector = reflector
        self._reads = CoalescedReads(self._read)
        self._reusable_until = -math.inf

    async def confirm(self) -> bool:
        """Reports whether etcd has confirmed the history. After an error or a timeout, it hasn't."""
        try:
            async with asyncio.timeout(TIMEOUT_SECONDS):
                is_confirmed = await self._reads.read()
        except StorageError, TransactionError, TimeoutError:
            return False
        # During a reload, the backend already checks the new history, while the cache still has the old one.
        return is_confirmed and not self._reflector.is_reloading

    async def _read(self, _keys: Collection[str]) -> bool:
        began = asyncio.get_running_loop().time()
        if began < self._reusable_until:
            return True
        if is_confirmed := await self._backend.confirm_history():
            self._reusable_until = began + REUSE_SECONDS
        return is_confirmed
