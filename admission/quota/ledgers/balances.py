"""Tracks the running balances of one admission batch, and turns them into an etcd transaction.

A *balance* is the batch's in-memory copy of a ledger, and starts at the latest stored value. The changes are
checked one after another. An admitted change is added to the balances, so the next check includes it. At the end,
each modified ledger is written once, together with the objects. Every key that was read for a decision is
*guarded*: the transaction fails if the key has been written since.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import cached_property
from typing import cast

from admission.quota.dependencies import Dependencies
from admission.quota.ledgers.base import CountLedger, Ledger, NamespaceLedger
from admission.quota.ledgers.quota_account import QuotaAccount
from admission.quota.ledgers.quota_ledgers import QuotaLedger, UsageLedger
from admission.quota.ledgers.spending_ledgers import NamespaceSpendingLedger, SpendingLedger
from admission.quota.model.charge_targets import ChargeTarget, ChargeTargets
from admission.quota.model.selection import SelectingQuota, Selection, Selectors
from admission.quota.model.spending import millis_of
from admission.quota.model.usage import Usage, add
from admission.quota.model.view_cache import ViewCache
from admission.quota.model.views import BindingView, QuotaView
from apis.garden.storage_keys import idle_spending_key, namespace_ledger_key, retired_spending_key
from apis.meta.storage.record import Header, InconsistentRecord, Record
from apis.meta.storage.transaction import Delete, Put, Snapshot, Transaction, Write


class Balances:
    """The running balances of all ledgers that one admission batch reads and modifies.

    `snapshots` must contain the stored value of every key that the batch's changes depend on. For each
    QuotaUsage, it must also contain the key under which the spending is kept while that QuotaUsage doesn't
    exist. `idle_spending_keys` returns those keys.
    """

    def __init__(self, snapshots: Mapping[str, Snapshot], views: ViewCache, dependencies: Dependencies) -> None:
        self.dependencies = dependencies
        self.views = views
        self.object_counts: dict[str, int] = {}
        """The numbers of stored objects by key prefix, for `write_rules/object_counts.py`."""
        self.selectors: Selectors | None = None
        """The newest selectors that the replica knows, if a request depends on them."""
        self._snapshots = snapshots
        self._guarded: set[str] = set()
        self._objects: dict[str, Write] = {}
        self._ledgers: dict[str, Ledger] = {}
        self._totals: dict[UsageLedger, QuotaLedger] = {}
        self._opened: dict[str, tuple[ChargeTargets, list[QuotaAccount]]] = {}

    @cached_property
    def now_millis(self) -> int:
        """The current time on this replica in Unix milliseconds. It is read once and used for the whole batch."""
        return millis_of(self.dependencies.clock())

    def read(self, key: str) -> Record | None:
        """Returns the record stored under `key`, or None if there is none.

        The batch's transaction will only succeed if that key is still unchanged.
        """
        self._guarded.add(key)
        return self._snapshots[key].record

    def quota(self, key: str) -> QuotaView | None:
        record = self.read(key)
        return self.views.quota(record) if record is not None else None

    def binding(self, key: str) -> BindingView | None:
        record = self.read(key)
        return self.views.binding(record) if record is not None else None

    def account(self, quota: QuotaView, target: ChargeTarget) -> QuotaAccount:
        usage = self.usage_ledger(target.usage, quota)
        if not target.has_total:
            return QuotaAccount(quota, usage, None, self.dependencies.currency)
        total = self.quota_ledger(target.quota)
        total.now_millis = max(total.now_millis, usage.now_millis)
        self._totals[usage] = total
        return QuotaAccount(quota, usage, total, self.dependencies.currency)

    def accounts(self, bindings: Iterable[str]) -> list[QuotaAccount]:
        """Returns the quotas that the `bindings` refer to, each with its current usage.

        `bindings` are storage keys. Raises InconsistentRecord if a binding is missing.
        """
        return [account for key in bindings for account in self._open_binding(key)[1]]

    def targets(self, binding: str) -> ChargeTargets:
        return self._open_binding(binding)[0]

    def _open_binding(self, key: str) -> tuple[ChargeTargets, list[QuotaAccount]]:
        if key not in self._opened:
            record = self.read(key)
            found = None if record is None else self.views.charge_targets(record, self._snapshots)
            if not isinstance(found, ChargeTargets):
                raise InconsistentRecord(f"the binding of a stored object does not exist or is unknown: {key}")
            for shared in found.shared:
                self.read(shared)
            accounts = []
            for target in found.targets:
                quota = self.quota(target.quota)
                if quota is None:
                    raise InconsistentRecord(f"the quota of a stored binding does not exist: {target.quota}")
                accounts.append(self.account(quota, target))
            self._opened[key] = found, accounts
        return self._opened[key]

    def selected_accounts(self, namespace: NamespaceLedger) -> list[QuotaAccount]:
        """Returns the accounts of the quotas that select a namespace, skipping quotas that have since been deleted."""
        if (selection := namespace.selection) is None:
            return []
        accounts = (self.selected_account(selection, quota) for quota in selection.quotas)
        return [account for account in accounts if account is not None]

    def selected_account(self, selection: Selection, entry: SelectingQuota) -> QuotaAccount | None:
        """Returns the account for one of the quotas that select a namespace, or None if that quota has been deleted."""
        quota = self.quota(entry.key)
        if quota is None or quota.uid != entry.uid:
            return None
        return self.account(quota, selection.targets[entry])

    def discard_usage(self, void: ChargeTarget) -> None:
        """Marks a deleted quota's QuotaUsage for removal. It is removed when the batch is committed.

        The QuotaUsage is kept if a new quota with the same name has taken it over.
        """
        quota = self.quota(void.quota)
        if quota is None:
            self.stray_usage(void.usage).prepared = True
        else:
            self.usage_ledger(void.usage, quota).prepared = True

    def namespace_ledger(self, namespace: str) -> NamespaceLedger:
        key = namespace_ledger_key(namespace)
        return self._ledger(NamespaceLedger, key, self.views, self.now_millis)

    def quota_ledger(self, key: str) -> QuotaLedger:
        return self._ledger(QuotaLedger, key, self.views, self.dependencies, self.now_millis)

    def usage_ledger(self, key: str, quota: QuotaView) -> UsageLedger:
        if key in self._ledgers:
            return self._ledger(UsageLedger, key)
        spare = self._spare_spending(key)
        return self._ledger(UsageLedger, key, spare, quota, self.dependencies, self.now_millis)

    def stray_usage(self, key: str) -> NamespaceSpendingLedger:
        """Returns the ledger of a QuotaUsage whose quota no longer exists.

        When the batch stores this ledger, the QuotaUsage is deleted. Its daily spending moves to
        a separate record.
        """
        return self._ledger(NamespaceSpendingLedger, key, self._spare_spending(key), None, self.now_millis)

    def _spare_spending(self, usage_key: str) -> Record | None:
        """Returns the record that keeps the spending of a removed QuotaUsage, or None if there is none.

        It first looks for an *idle* record, which is in the watch cache. If there is none, it looks for a
        *retired* record, which is only in etcd. The batch only reads a retired record if one of its changes
        has asked for that key in `required_keys`.
        """
        idle_key = idle_spending_key(usage_key)
        if self.read(usage_key) is not None:
            return self._snapshots[idle_key].record
        retired_key = retired_spending_key(usage_key)
        idle = self.read(idle_key)
        return self.read(retired_key) if idle is None and retired_key in self._snapshots else idle

    def count_ledger(self, key: str) -> CountLedger:
        return self._ledger(CountLedger, key)

    def _ledger[AnyLedger: Ledger](self, make: Callable[..., AnyLedger], key: str, *more: object) -> AnyLedger:
        if key not in self._ledgers:
            self._ledgers[key] = make(key, self.read(key), *more)
        # The cast is safe because a given key is always used for the same type of ledger.
        return cast("AnyLedger", self._ledgers[key])

    def put(self, key: str, body: bytes, header: Header) -> None:
        self._guarded.add(key)
        self._objects[key] = Put(key, body, header)

    def remove(self, key: str) -> None:
        self._guarded.add(key)
        self._objects[key] = Delete(key)

    def post(self, ledgers: Iterable[Ledger], delta: Usage) -> None:
        """Adds `delta` to the usage of each ledger, and marks the ledgers as modified."""
        if delta:
            for ledger in ledgers:
                add(ledger.used, delta)
                ledger.touched = True

    @property
    def guards(self) -> dict[str, int]:
        """Maps every key that was read to its revision. The transaction fails if any of them has changed."""
        return {key: self._snapshots[key].mod_revision for key in self._guarded}

    @property
    def clock_lag(self) -> int:
        """How far the latest ledger timestamp is ahead of this replica's clock, in milliseconds."""
        times = (
            ledger.now_millis
            for ledger in self._ledgers.values()
            if isinstance(ledger, SpendingLedger | NamespaceLedger)
        )
        return max(times, default=self.now_millis) - self.now_millis

    def transaction(self) -> Transaction | None:
        """Returns the transaction that stores all admitted changes, or None if there is nothing to store."""
        if not (self._objects or any(ledger.touched for ledger in self._ledgers.values())):
            return None
        for usage, total in self._totals.items():
            usage.now_millis = total.now_millis
        writes = list(self._objects.values())
        for ledger in self._ledgers.values():
            if ledger.touched or ledger.prepared:
                writes += ledger.writes()
        self._guarded.update(write.key for write in writes)
        return Transaction(self.guards, writes) if writes else None
