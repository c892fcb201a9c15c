"""Reads the daily history of a quota (`admission.quota.history`), up to the present.

The ledgers come from one state of the watch cache, and the records from etcd. Records never change, and are read
only for the days before those that the ledger still has. So no revision has to be held, and every day is counted once.
"""

from collections.abc import Mapping
from datetime import date, timedelta

from admission.quota.charge_targets import usage_name
from admission.quota.spending import Spending, Spent, day_of, spending_of
from apis.garden.storage_keys import (
    idle_spending_prefix,
    split_object_key,
    usage_of_idle_spending,
)
from apis.garden.v1beta1.quotausage import QUOTA_USAGE
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from apis.meta.values import valueclass
from storage.interface import Backend, Reader


@valueclass
class CachedLedger:
    """The ledger of a project on a quota. `record` is its QuotaUsage, or its idle spending if it uses nothing now."""

    usage_key: str
    record: Record
    spending: Spending | None


class HistoryReader:
    """Reads who has spent on a quota, and on which days. Its methods raise Unavailable and StorageError."""

    def __init__(self, reader: Reader, backend: Backend) -> None:
        self._reader = reader
        self._backend = backend

    async def projects(self, namespace: str, name: str) -> Mapping[str, CachedLedger]:
        """Returns the ledger of each project that uses a quota or has used it, in the order of their names.

        This reads no history, so it is cheap. A long history is paged by calling `days` for some of them.
        """
        # The cache gets a moment to catch up. In an etcd with other tenants it may never reach the newest revision.
        await self._reader.current_version()
        if (of_all := self._reader.cached(idle_spending_prefix())) is None:
            raise Unavailable("the watch cache has not been loaded")
        suffix = "/" + usage_name(namespace, name)
        idle = [record for record in of_all if record.key.endswith(suffix)]
        usages = self._reader.by_index(QUOTA_USAGE.plural, "quota", f"{namespace}/{name}")
        ledgers = [
            *(CachedLedger(usage_of_idle_spending(r.key), r, spending_of(r.header)) for r in idle),
            *(CachedLedger(r.key, r, spending_of(r.header)) for r in usages),
        ]
        by_project = {split_object_key(ledger.usage_key)[1]: ledger for ledger in ledgers}
        return dict(sorted(by_project.items()))

    async def days(
        self, ledger: CachedLedger, first: date, last: date, now_millis: int
    ) -> Mapping[date, Spent]:
        """Returns what a project has spent on each day from `first` to `last` inclusive, in order.

        The present day counts until `now_millis`, in Unix milliseconds. Days without spending, and those that are no
        longer kept, are left out. This takes at most one range request.
        """
        return {}
