"""Removes the history of spending after `KEPT_DAYS` (`admission.quota.history`).

Sponsors bill from the history, and what is removed is gone. So a leader whose clock is far ahead must not be able to
remove all of it. It removes only a few records of each project a day, and none when it starts, since a wrong clock is
usually set soon after that. Whichever replica leads at midnight (UTC) prunes, however short its term.

The idle spending of a project stays as long as its quota, since a budget of the period `Once` never forgets. It also
stays as long as the project has history, because its key is how this controller finds that history.
"""

from collections.abc import Container, Sequence
from datetime import UTC, date, datetime, time, timedelta
from functools import partial
from typing import Final

from admission.quota.history import KEPT_DAYS
from admission.quota.spending import day_of, millis_of, spending_of
from apis.garden.storage_keys import (
    history_prefix,
    idle_spending_key,
    idle_spending_prefix,
    resource_prefix,
    usage_of_idle_spending,
)
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Delete, Transaction
from quotaapi.controllers.context import ControllerContext
from quotaapi.controllers.controller import Controller, for_each
from quotaapi.kube.controller_loop import Again

RECORDS_PER_DAY: Final = 7
"""The most records of one project that are removed in a day. A project writes at most one a day."""


def history_pruning(context: ControllerContext) -> Controller:
    return Controller("history-pruning", _HistoryPruning(context).reconcile)


class _HistoryPruning:
    def __init__(self, context: ControllerContext) -> None:
        self._context = context
        self._day: date | None = None
        self._left: set[str] = set()
        """The projects that have not been pruned on `_day`, by the keys of their QuotaUsages."""

    async def reconcile(self, _key: str) -> Again:
        cached, today = self._context.cached, day_of(millis_of(self._context.clock()))
        if self._day not in (None, today):
            idle = (usage_of_idle_spending(each.key) for each in cached(idle_spending_prefix()))
            self._left = {*idle, *(x.key for x in cached(resource_prefix(QUOTA_USAGE.plural)))}
        self._day = today
        if self._left:
            quotas = cached(resource_prefix(QUOTA.plural))
            uids = {quota.object()["metadata"].get("uid", "") for quota in quotas}
            prune = partial(self._prune, today - timedelta(KEPT_DAYS), uids)
            await for_each(list(self._left), prune, workers=1)
        # In seconds, so that a clock that jumps ahead causes no pruning at once.
        midnight = datetime.combine(today + timedelta(1), time(), UTC)
        return (midnight - self._context.clock()).total_seconds() + 1

    async def _prune(self, oldest: date, quota_uids: Container[str], usage_key: str) -> None:
        """Removes records of a project that end before `oldest`, and its idle spending once nothing needs that."""
        context, prefix = self._context, history_prefix(usage_key)
        page = await context.backend.range(prefix, limit=RECORDS_PER_DAY)
        if old := [record for record in page.records if record.key < prefix + oldest.isoformat()]:
            await context.run_write(self._remove(old))
        idle = await context.get(idle_spending_key(usage_key)) if len(old) == page.count else None
        spending = None if idle is None else spending_of(idle.header)
        if idle and spending and spending.uid not in quota_uids and day_of(spending.at) < oldest:
            await context.run_write(self._remove_idle(usage_key, idle))
        self._left.discard(usage_key)

    async def _remove_idle(self, usage_key: str, idle: Record) -> None:
        transactor = self._context.transactor
        async with transactor.lock_object(usage_key):
            if (await transactor.newest([idle.key]))[idle.key].record == idle:
                await self._remove([idle])

    async def _remove(self, records: Sequence[Record]) -> None:
        token = self._context.fencing_token()
        guards = {each.key: each.mod_revision for each in records} | {token.key: token.mod_revision}
        deletes = [Delete(each.key) for each in records]
        await self._context.transactor.commit(Transaction(guards, deletes))
