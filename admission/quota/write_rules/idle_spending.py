"""Removes idle spending records from the watch cache once admission no longer needs them.

An *idle spending record* keeps a namespace's spending against a quota while there is no QuotaUsage. To
*retire* it means to move it to a key outside the watch cache. See `spending_ledgers.py`.
"""

from collections.abc import Mapping, Sequence
from enum import Enum, auto

from admission.quota.dependencies import RequiredKeys
from admission.quota.history.spending_history import account_of, usage_books
from admission.quota.ledgers.balances import Balances
from admission.quota.model.selection import Selection
from admission.quota.model.views import QuotaView
from apis.garden.storage_keys import namespace_ledger_key, retired_spending_key, usage_of_idle_spending
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot


class Disposal(Enum):
    """The ways to handle the leftover spending of a removed QuotaUsage.

    It can be kept, moved out of the cache, or deleted.
    """

    KEEP = auto()
    RETIRE = auto()
    DELETE = auto()


def disposal_of(idle: Record, quota: QuotaView | None, selection: Selection | None) -> Disposal:
    """Decides what to do with `idle`, a record that keeps the spending of a removed QuotaUsage.

    The record is kept while it contains days that aren't in the history yet. After that, it is deleted if its
    quota is gone, and retired (moved out of the watch cache) if the quota no longer selects the namespace.

    The record's key contains the name of a quota. `quota` is the quota that currently has this name.
    `selection` lists the quotas that select the record's namespace.
    """
    books = usage_books(idle.header)
    if books is not None and not books.is_empty:
        return Disposal.KEEP
    if quota is None or quota.uid != (idle.header.spending or {}).get("uid"):
        return Disposal.DELETE
    selecting = selection.quotas if selection is not None else ()
    if not quota.selects or any(entry.key == quota.key for entry in selecting):
        return Disposal.KEEP
    return Disposal.RETIRE


def ledger_key_of(idle_key: str) -> str:
    """Returns the storage key of the ledger for the namespace that an idle spending record belongs to."""
    return namespace_ledger_key(account_of(idle_key).partition("/")[0])


class IdleDisposal:
    """A change that cleans up some of one namespace's idle records.

    An idle record keeps the spending of a removed QuotaUsage.

    `records` pairs each record with the key of its quota, which is empty if the quota no longer exists. The
    change moves each record out of the watch cache or deletes it, as decided by `disposal_of`. It skips a
    record that has changed since it was read.

    Pass at most `MAX_QUOTAS` records. That many fit into a transaction, because changing a namespace's
    selection writes as many.
    """

    goes_alone = True
    size_bytes = 0

    def __init__(self, records: Sequence[tuple[Record, str]]) -> None:
        self.key = records[0][0].key
        self._records = records
        self._ledger_key = ledger_key_of(self.key)

    def required_keys(self, _known: Mapping[str, Snapshot], /) -> RequiredKeys:
        exclusive: set[str] = set()
        shared = {self._ledger_key}
        for idle, quota_key in self._records:
            usage = usage_of_idle_spending(idle.key)
            exclusive.update((idle.key, usage, retired_spending_key(usage)))
            if quota_key:
                shared.add(quota_key)
        return RequiredKeys(frozenset(exclusive), frozenset(shared))

    def apply(self, balances: Balances, *, enter: bool) -> None:
        for idle, quota_key in self._records:
            if enter and balances.read(idle.key) == idle:
                self._dispose_of(balances, idle, quota_key)

    def _dispose_of(self, balances: Balances, idle: Record, quota_key: str) -> None:
        quota = balances.quota(quota_key) if quota_key else None
        ledger = balances.read(self._ledger_key)
        selection = None if ledger is None else balances.views.selection(ledger)
        disposal = disposal_of(idle, quota, selection)
        if disposal is Disposal.RETIRE:
            retired_key = retired_spending_key(usage_of_idle_spending(idle.key))
            balances.put(retired_key, idle.body, idle.header)
        if disposal is not Disposal.KEEP:
            balances.remove(idle.key)
