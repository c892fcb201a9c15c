"""Removes idle spending records from the watch cache once admission no longer needs them.

An *idle spending record* keeps a namespace's spending against a quota while there is no QuotaUsage. To
*retire* it means to move it to a key outside the watch cache. See `spending_ledgers.py`.
"""

from collections.abc import Mapping
from enum import Enum, auto

from admission.quota.balances import Balances
from admission.quota.dependencies import RequiredKeys
from admission.quota.history import account_of, usage_books
from admission.quota.selection import Selection
from admission.quota.views import QuotaView
from apis.garden.storage_keys import (
    namespace_ledger_key,
    retired_spending_key,
    usage_of_idle_spending,
)
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot


class Disposal(Enum):
    """The ways to handle the leftover spending of a removed QuotaUsage: keep it, move it out of the cache, or
    delete it.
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
    """Returns the storage key of a namespace's ledger, given the key of one of that namespace's idle spending
    records.
    """
    return namespace_ledger_key(account_of(idle_key).partition("/")[0])


class IdleDisposal:
    """A change that cleans up `idle`, a record that keeps the spending of a removed QuotaUsage.

    It moves the record out of the watch cache or deletes it, as decided by `disposal_of`. It does nothing if
    the record has changed since it was read. `quota_key` is empty if the record's quota no longer exists.
    """

    goes_alone = True
    size_bytes = 0

    def __init__(self, idle: Record, quota_key: str) -> None:
        self.key = idle.key
        self._seen = idle
        self._quota_key = quota_key
        self._usage = usage_of_idle_spending(idle.key)
        self._retired = retired_spending_key(self._usage)

    def required_keys(self, _known: Mapping[str, Snapshot], /) -> RequiredKeys:
        shared = filter(None, (ledger_key_of(self.key), self._quota_key))
        return RequiredKeys(frozenset((self.key, self._usage, self._retired)), frozenset(shared))

    def apply(self, balances: Balances, *, enter: bool) -> None:
        idle = self._seen
        if not enter or balances.read(self.key) != idle:
            return
        quota = balances.quota(self._quota_key) if self._quota_key else None
        ledger = balances.read(ledger_key_of(self.key))
        selection = None if ledger is None else balances.views.selection(ledger)
        disposal = disposal_of(idle, quota, selection)
        if disposal is Disposal.RETIRE:
            balances.put(self._retired, idle.body, idle.header)
        if disposal is not Disposal.KEEP:
            balances.remove(self.key)
