"""Removes the history of spending after `KEPT_DAYS` (`admission.quota.history`).

Sponsors bill from the history, and what is removed is gone. So a leader whose clock is far ahead must not be able to
remove all of it: the first round of a term waits until a wrong clock has probably been set, and a round removes only
a few records of each project.

The idle spending of a project stays as long as its quota, since a budget of the period `Once` never forgets.
After that it stays until the project's history is gone, since this controller finds that history through it.
"""

import asyncio
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import Final

from admission.interface import FencingToken
from admission.quota.history import KEPT_DAYS
from admission.quota.spending import day_of, millis_of, spending_of
from apis.garden.storage_keys import (
    history_prefix,
    idle_spending_prefix,
    resource_prefix,
    usage_of_idle_spending,
)
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Delete, Transaction, Unavailable
from apis.meta.storage.transactor import Transactor
from quotaapi.controllers.controller import WriteRunner, repeat
from storage.interface import Backend, Reader

FIRST_ROUND_SECONDS: Final = 3600.0
INTERVAL_SECONDS: Final = 24 * 3600.0
RECORDS_PER_ROUND: Final = 7
"""How many records of one project a round removes. A project writes at most one a day."""


class HistoryPruningController:
    """Removes old history once a day. It writes nothing unless there is some."""

    def __init__(
        self,
        backend: Backend,
        reader: Reader,
        transactor: Transactor,
        *,
        fencing_token: Callable[[], FencingToken],
        run_write: WriteRunner,
        clock: Callable[[], datetime],
    ) -> None:
        self._backend = backend
        self._reader = reader
        self._transactor = transactor
        self._fencing_token = fencing_token
        self._run_write = run_write
        self._clock = clock

    async def run(self) -> None:
        await asyncio.sleep(FIRST_ROUND_SECONDS)
        await repeat(self.round, INTERVAL_SECONDS, "prune the history of spending")

    async def round(self) -> None:
        """Prunes the history of every project. Raises StatusError, TransactionError, StorageError."""
        oldest = day_of(millis_of(self._clock())) - timedelta(KEPT_DAYS)
        usages = self._cached(resource_prefix(QUOTA_USAGE.plural))
        idle = self._cached(idle_spending_prefix())
        quotas = self._cached(resource_prefix(QUOTA.plural))
        uids = {quota.object()["metadata"].get("uid", "") for quota in quotas}
        for usage in usages:
            await self._prune(usage.key, oldest.isoformat())
        for record in idle:
            usage_key, spending = usage_of_idle_spending(record.key), spending_of(record.header)
            is_empty = await self._prune(usage_key, oldest.isoformat())
            if is_empty and spending and spending.uid not in uids and day_of(spending.at) < oldest:
                await self._run_write(self._remove_idle(usage_key, record))

    def _cached(self, prefix: str) -> Sequence[Record]:
        if (records := self._reader.cached(prefix)) is None:
            raise Unavailable("the watch cache is not loaded")
        return records

    async def _prune(self, usage_key: str, oldest: str) -> bool:
        """Removes records that end before the date `oldest`. Returns whether the project has none left."""
        prefix = history_prefix(usage_key)
        page = await self._backend.range(prefix, limit=RECORDS_PER_ROUND)
        if old := [record for record in page.records if record.key < prefix + oldest]:
            await self._run_write(self._remove(old))
        return len(old) == page.count

    async def _remove_idle(self, usage_key: str, idle: Record) -> None:
        async with self._transactor.lock_object(usage_key):
            if (await self._transactor.newest([idle.key]))[idle.key].record == idle:
                await self._remove([idle])

    async def _remove(self, records: Sequence[Record]) -> None:
        token = self._fencing_token()
        guards = {each.key: each.mod_revision for each in records} | {token.key: token.mod_revision}
        await self._transactor.commit(Transaction(guards, [Delete(each.key) for each in records]))
