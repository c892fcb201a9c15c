"""Keeps the server's memory use low, by moving old spending data out of the watch cache.

Ledgers are in the watch cache, so they use memory. The history stores the spending of past days, and is only in
etcd.

This controller has two tasks:

* It moves each completed day of spending from the ledgers to the history.
* It cleans up *idle spending records*. When a namespace's QuotaUsage is removed, such a record keeps
  its spending, so that the namespace doesn't get a fresh budget.

Neither task is urgent. The bill reads from both the ledgers and the history, and no admission decision
depends on where a day is stored. But the ledger of a deleted namespace can only be removed once its last day
is in the history. Without this controller, deleted namespaces would therefore keep using the server's memory.

The controller runs just after midnight (UTC), and then once a minute.
"""

import asyncio
from datetime import UTC, datetime, time, timedelta
from functools import partial
from itertools import batched
from typing import Final

from admission.quota.model.charge_targets import usage_name
from admission.quota.model.selection import MAX_QUOTAS
from admission.quota.model.spending import millis_of
from admission.quota.write_rules.day_recording import DayRecording, has_ended_days
from admission.quota.write_rules.idle_spending import Disposal, IdleDisposal, disposal_of, ledger_key_of
from apis.garden.storage_keys import IDLE_SPENDING, NAMESPACE_LEDGERS, resource_prefix
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from apis.meta.storage.record import Record
from quotaapi.apiserver.offload import in_parts
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import Controller, for_each
from quotaapi.kube.controller_loop import Again

_INTERVAL: Final = timedelta(minutes=1)
_WORKERS: Final = 2
"""The number of transactions that are written concurrently.

It is lower than the number of quota admission workers, so that client requests don't wait behind thousands of
ledgers.
"""


def bookkeeping(context: ControllerContext) -> Controller:
    async def reconcile(_key: str) -> Again:
        now = context.clock()
        try:
            await record_days(context, millis_of(now))
        finally:
            await dispose_of_idle_records(context)
        midnight = datetime.combine(now.date() + timedelta(1), time(), UTC)
        return min(now + _INTERVAL, midnight)

    return Controller("bookkeeping", reconcile)


async def record_days(context: ControllerContext, now_millis: int) -> None:
    """Moves the spending of completed days from the ledgers to the history.

    A day is complete if it has ended by `now_millis`, which is a Unix time in milliseconds.
    """
    due: list[str] = []
    for prefix in (NAMESPACE_LEDGERS, resource_prefix(QUOTA_USAGE.plural), IDLE_SPENDING):
        async for ledgers in in_parts(context.cached(prefix)):
            due += (ledger.key for ledger in ledgers if has_ended_days(ledger, now_millis))
    await for_each(due, partial(_record_ledger, context, now_millis), _WORKERS)


async def _record_ledger(context: ControllerContext, now_millis: int, key: str) -> None:
    """Moves one ledger's completed days to the history. After a long outage, this takes several transactions."""
    while committed := await context.write_ledgers(DayRecording(key, now_millis)):
        ledger = committed.records.get(key)
        if ledger is None or not has_ended_days(ledger, now_millis):
            return


async def dispose_of_idle_records(context: ControllerContext) -> None:
    """Cleans up the idle spending records that admission no longer needs.

    A QuotaUsage contains the amount that one namespace has spent against a quota. When it is removed, that
    amount is saved in an *idle spending record*. `disposal_of` decides whether such a record is kept, deleted,
    or moved to an etcd key outside the watch cache, where it uses no memory.

    A namespace's records share transactions. A department admin who deletes child quotas leaves many records
    behind in each transaction, so removing one at a time would never catch up.
    """
    # Read the records before the quotas, so that if a record's quota is missing here, it has really been
    # deleted.
    idle_records = context.cached(IDLE_SPENDING)
    quotas = {
        usage_name(*QuotaRef.of_key(record.key)): record for record in context.cached(resource_prefix(QUOTA.plural))
    }
    ledgers = {record.key: record for record in context.cached(NAMESPACE_LEDGERS)}
    views = context.views
    by_namespace: dict[str, list[tuple[Record, str]]] = {}
    for idle in idle_records:
        quota = quotas.get(idle.key.rpartition("/")[2])
        ledger_key = ledger_key_of(idle.key)
        ledger = ledgers.get(ledger_key)
        view = None if quota is None else views.quota(quota)
        selection = None if ledger is None else views.selection(ledger)
        if disposal_of(idle, view, selection) is not Disposal.KEEP:
            quota_key = "" if quota is None else quota.key
            by_namespace.setdefault(ledger_key, []).append((idle, quota_key))
        await asyncio.sleep(0)
    changes = [
        IdleDisposal(part) for records in by_namespace.values() for part in batched(records, MAX_QUOTAS, strict=False)
    ]
    await for_each(changes, context.write_ledgers, _WORKERS)
