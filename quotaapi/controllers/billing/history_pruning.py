"""Removes old spending history, and the spending records of deleted quotas.

The history records what each namespace has spent on each day (see `admission.quota.history`). The leader
prunes it at midnight (UTC), even if it has only just become the leader. It removes a month once all its days are
older than `KEPT_DAYS`, together with its gaps and the Corrections that were booked in it.

Bills are based on the history, and removed days are gone for good. So a leader whose clock is far ahead must
not be able to remove all of it. Each day, the leader removes only the oldest month.

The hub may be off at every midnight, so a new leader catches up. It first waits for half an hour, because a wrong clock
is usually corrected soon after startup. It also waits after its clock has skipped a day. The record `PRUNED` keeps a
series of new leaders from each removing a month on the same day.

Three other kinds of record are pruned at the same time:

* A *retired spending record* remembers what a namespace has spent against a quota that no longer
  selects it. While the quota exists, the record is only removed after the history of its last day, so it is
  safe from a wrong clock too.
* The records of workloads are kept for a shorter time, and are also removed only a few dates at a time.
* Records of refused requests are only statistics, so all the old ones are removed at once.

A second controller removes the retired spending records of deleted quotas, which nothing needs any more. It
doesn't wait for midnight. Otherwise, a department admin could fill etcd within hours, by creating and
deleting quotas with new names.
"""

import logging
from collections.abc import Sequence
from datetime import UTC, date, datetime, time, timedelta
from itertools import batched
from typing import Final

from admission.enforcement.heartbeats import Heartbeat
from admission.quota.history.spending_history import KEPT_DAYS
from admission.quota.model.spending import day_of, millis_of, spending_of
from apis.garden.storage_keys import (
    CORRECTED,
    DAYS,
    GAPS,
    REFUSAL_INDEX,
    REFUSALS,
    RETIRED_HEARTBEATS,
    RETIRED_SPENDING,
    WORKLOADS,
    account_index_prefix,
    corrected_key,
    items_key,
    month_key,
    parse_month_key,
    refusal_index_prefix,
    refusals_key,
    resource_prefix,
    workloads_key,
)
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.reports import refusal
from apis.garden.v1beta1.reports.bill import WORKLOAD_DAYS
from apis.garden.v1beta1.reports.correction import BOOKING_INDEX, CORRECTION
from apis.meta.encoding import codec
from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Delete, Put, Transaction
from quotaapi.apiserver.offload import in_parts
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import ALL, Controller, Watch
from quotaapi.kube.controller_loop import Again
from quotaapi.quotaserver.heartbeat_store import HeartbeatStore
from storage.interface import ListOptions
from storage.paging import read_pages

_log = logging.getLogger(__name__)

PRUNED: Final = INTERNAL + "pruned"
"""The key of the record with the date on which a month was last removed."""

_CATCH_UP_SECONDS: Final = 1800.0
_WORKLOAD_DATES_PER_DAY: Final = 7

_SETTLE_SECONDS: Final = 60.0
"""How long the leader waits after a quota is deleted, before it looks for that quota's retired spending records.

Finding them means reading all retired records, so the wait lets one pass cover many deletions.
"""


def history_pruning(context: ControllerContext) -> Controller:
    return Controller("history-pruning", _HistoryPruning(context).reconcile)


def deleted_quota_pruning(context: ControllerContext) -> Controller:
    """Returns the controller that removes the retired spending records of deleted quotas."""

    async def reconcile(_key: str) -> Again:
        # Take the revision before listing the quotas. If a record's quota is then missing from the list, it
        # has really been deleted.
        revision = await context.backend.current_revision()
        listed = await context.reader.list(resource_prefix(QUOTA.plural), ListOptions())
        uids: set[str] = set()
        async for quotas in in_parts(listed.records):
            uids.update(context.views.quota(quota).uid for quota in quotas)
        async for page in read_pages(context.backend, RETIRED_SPENDING, revision=revision):
            await _remove(context, [record for record in page if _quota_uid(record) not in uids])
        return None

    deletions = Watch(QUOTA.plural, lambda event: [ALL] if event.facts is None else [])
    return Controller("deleted-quota-pruning", reconcile, [deletions], settle_seconds=_SETTLE_SECONDS)


class _HistoryPruning:
    def __init__(self, context: ControllerContext) -> None:
        self._context = context
        self._today: date | None = None
        self._is_due = False
        self._has_removed_month = False
        """Whether a month has been removed today. A retry after a failure doesn't reset this."""

    async def reconcile(self, _key: str) -> Again:
        today = day_of(millis_of(self._context.clock()))
        if self._today not in (today, today - timedelta(1)):
            marker = await self._context.reader.get(PRUNED)
            self._begin_day(today, is_due=marker is None or marker.body != _marker_body(today))
            return min(_CATCH_UP_SECONDS, self._seconds_until_end_of(today))
        if self._today != today:
            self._begin_day(today, is_due=True)
        if self._is_due:
            first_refusal = today - timedelta(refusal.KEPT_DAYS)
            await self._remove_all(REFUSALS, refusals_key(first_refusal))
            await self._remove_all(REFUSAL_INDEX, refusal_index_prefix(first_refusal))
            await self._prune(today)
            await self._prune_workloads(today - timedelta(WORKLOAD_DAYS))
            self._is_due = False
        return self._seconds_until_end_of(today)

    def _begin_day(self, today: date, *, is_due: bool) -> None:
        self._today = today
        self._is_due = is_due
        self._has_removed_month = False

    def _seconds_until_end_of(self, day: date) -> float:
        # This is a delay rather than a time, so that a clock that jumps ahead doesn't start pruning at once.
        midnight = datetime.combine(day + timedelta(1), time(), UTC)
        return (midnight - self._context.clock()).total_seconds() + 1

    async def _prune(self, today: date) -> None:
        """Removes the oldest month if all its days are too old, with its retired spending and gaps."""
        first_kept = today - timedelta(KEPT_DAYS)
        oldest = await self._oldest_month()
        if oldest is not None and oldest < first_kept.replace(day=1) and not self._has_removed_month:
            await self._remove_month(oldest)
            self._has_removed_month = True
            await self._mark_as_pruned(today)
            oldest = await self._oldest_month()
        first_kept = min(first_kept, oldest or first_kept)
        await self._remove_corrections_before(first_kept)
        await self._remove_retired_before(first_kept)
        await self._remove_gaps_before(first_kept)

    async def _mark_as_pruned(self, today: date) -> None:
        token = self._context.fencing_token()
        transaction = Transaction({token.key: token.mod_revision}, [Put(PRUNED, _marker_body(today))])
        await self._context.run_write(self._context.transactor.commit(transaction))

    async def _oldest_month(self) -> date | None:
        page = await self._context.backend.range(DAYS, limit=1)
        return parse_month_key(page.records[0].key)[0] if page.records else None

    async def _remove_month(self, month: date) -> None:
        """Removes the history of the month that begins on this date.

        The days are removed last. So if this method fails partway, the next attempt finds the month again.
        """
        await self._remove_all(account_index_prefix(month))
        await self._remove_all(items_key(month_key(month)))
        await self._remove_all(month_key(month))

    async def _remove_corrections_before(self, first_kept: date) -> None:
        """Removes the Corrections that were booked before a date, and the sums for the months that ended before it."""
        reader = self._context.reader
        await reader.current_version()
        for booked in sorted(reader.index_values(CORRECTION.plural, BOOKING_INDEX)):
            if booked < first_kept.isoformat():
                await _remove(self._context, reader.by_index(CORRECTION.plural, BOOKING_INDEX, booked))
        await self._remove_all(CORRECTED, corrected_key(first_kept))

    async def _remove_retired_before(self, first_kept: date) -> None:
        revision = await self._context.backend.current_revision()
        async for page in read_pages(self._context.backend, RETIRED_SPENDING, revision=revision):
            old = [record for record in page if _last_day(record) < first_kept]
            await _remove(self._context, old)

    async def _remove_gaps_before(self, first_kept: date) -> None:
        context = self._context
        store = HeartbeatStore(context.transactor, context.reader, context.clock, context.fencing_token)
        for record in context.cached(GAPS):
            await context.run_write(store.prune(record.key, first_kept))
        retired = context.cached(RETIRED_HEARTBEATS)
        await _remove(context, [record for record in retired if Heartbeat.of_record(record).heard.date() < first_kept])

    async def _prune_workloads(self, first_kept: date) -> None:
        for _ in range(_WORKLOAD_DATES_PER_DAY):
            oldest = (await self._context.backend.range(WORKLOADS, limit=1)).records
            if not oldest or oldest[0].key >= workloads_key(first_kept):
                return
            day = date.fromisoformat(oldest[0].key.split("/")[1])
            await self._remove_all(workloads_key(day))

    async def _remove_all(self, prefix: str, end_before: str = "") -> None:
        backend = self._context.backend
        revision = await backend.current_revision()
        async for page in read_pages(backend, prefix, revision=revision, end_before=end_before):
            await _remove(self._context, page)


async def _remove(context: ControllerContext, records: Sequence[Record]) -> None:
    for part in batched(records, context.transactor.max_operations - 1, strict=False):
        token = context.fencing_token()
        guards = {record.key: record.mod_revision for record in part}
        guards[token.key] = token.mod_revision
        deletes = [Delete(record.key) for record in part]
        await context.run_write(context.transactor.commit(Transaction(guards, deletes)))
        _log.info("deleted %d old records, from %s to %s", len(part), part[0].key, part[-1].key)


def _marker_body(today: date) -> bytes:
    return codec.encode({"date": today.isoformat()})


def _quota_uid(retired: Record) -> str:
    spending = spending_of(retired.header)
    return "" if spending is None else spending.uid


def _last_day(retired: Record) -> date:
    spending = spending_of(retired.header)
    return date.min if spending is None else day_of(spending.at)
