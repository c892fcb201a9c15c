"""Tracks the running balances of one admission batch, and turns them into an etcd transaction.

A *balance* is the batch's in-memory copy of a ledger, and starts at the latest stored value. The changes are
checked one after another. An admitted change is added to the balances, so the next check includes it. At the end,
each modified ledger is written once, together with the objects. Every key that was read for a decision is
*guarded*: the transaction fails if the key has been written since.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import cached_property
from typing import TypeVar, cast

from admission.quota.dependencies import Dependencies
from admission.quota.ledgers.base import CountLedger, Ledger, NamespaceLedger
from admission.quota.ledgers.quota_ledgers import QuotaLedger, UsageLedger
from admission.quota.ledgers.spending_ledgers import NamespaceSpendingLedger, SpendingLedger
from admission.quota.model.budget_status import near_budgets
from admission.quota.model.charge_targets import ChargeTarget, ChargeTargets
from admission.quota.model.grants import granted_budget, granted_hard, granted_lifetime, granted_limits
from admission.quota.model.near_limit import NearMetric, describe
from admission.quota.model.refusal import exceeded, spent_budgets, too_fast
from admission.quota.model.selection import SelectingQuota, Selection
from admission.quota.model.spending import Spending, millis_of
from admission.quota.model.usage import QuotaLimit, Usage, add
from admission.quota.model.view_cache import ViewCache
from admission.quota.model.views import BindingView, QuotaBudget, QuotaLifetime, QuotaView
from apis.garden.storage_keys import idle_spending_key, namespace_ledger_key, retired_spending_key
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.quotas.budget import WhenSpent
from apis.garden.v1beta1.quotas.budget_use import BudgetUse
from apis.garden.v1beta1.quotas.refusal_causes import Shortage, refusal_message
from apis.meta.storage.record import Header, InconsistentRecord, Record
from apis.meta.storage.transaction import Delete, Put, Snapshot, Transaction, Write
from apis.meta.types.units import ZERO, Nanos
from apis.meta.values import valueclass

AnyLedger = TypeVar("AnyLedger", bound=Ledger)


@valueclass
class QuotaAccount:
    """A quota, together with its usage and spending, as they apply to one namespace.

    `usage` is the ledger for this namespace. `total` is the ledger for all namespaces together. It is None for a
    quota with `scope: project`, which limits each namespace separately. `for_service` is true while the account
    checks a request that keeps a service running.
    """

    quota: QuotaView
    usage: UsageLedger
    total: QuotaLedger | None
    currency: str
    for_service: bool = False

    @property
    def ledgers(self) -> tuple[QuotaLedger | UsageLedger, ...]:
        return (self.usage,) if self.total is None else (self.usage, self.total)

    @property
    def limited(self) -> QuotaLedger | UsageLedger:
        """The ledger that the quota's limits and budget apply to: `total` if there is one,
        and otherwise `usage`.

        It also stores the grants, which are the extra amounts from approved QuotaRequests.
        """
        return self.total or self.usage

    @property
    def limits(self) -> tuple[QuotaLimit[Nanos], ...]:
        """The limits for this namespace, including grants."""
        return granted_limits(self.quota.limits, self.limited.grants)

    @property
    def hard(self) -> Mapping[str, str]:
        """The limits including grants, formatted as in `status.hard`."""
        return granted_hard(self.quota.hard, self.limits, self.limited.grants)

    @property
    def lifetime(self) -> QuotaLifetime | None:
        """The allowed cluster lifetime including grants, or None if the quota doesn't set one."""
        return granted_lifetime(self.quota.lifetime, self.limited.grants)

    @property
    def used(self) -> Usage:
        """The usage that counts against the limits."""
        return self.limited.used

    @property
    def budget(self) -> QuotaBudget | None:
        """The budget for this namespace, including grants."""
        return granted_budget(self.quota.budget, self.limited.grants)

    @property
    def spending(self) -> Spending:
        """The spending that counts against the budget, as of now."""
        return self.limited.spending

    def spending_with(self, added: Usage) -> Spending:
        """Returns the spending as it would be if the usage increased by `added`.

        Only the rate changes. The amount spent so far stays the same.
        """
        used = self.used
        return self.spending.with_used(
            used | {metric: used.get(metric, ZERO) + nanos for metric, nanos in added.items()}
        )

    def refuse(self, asked: Usage, prolonged: Usage | None = None) -> list[Shortage]:
        """Returns the limits and budgets that don't allow the usage to increase by `asked`.

        `prolonged` is existing usage that would last longer, for example because the request postpones a
        Shoot's expiration. A spent budget refuses that too. If the quota's `spec.action` is `Warn`, the
        result is always empty.
        """
        return self._shortages(asked, prolonged) if self.quota.action is Action.DENY else []

    def tolerate(self, asked: Usage, prolonged: Usage | None = None) -> list[Shortage]:
        """Like `refuse`, but for a quota whose `spec.action` is `Warn`.

        Returns the limits and budgets that the request exceeds, although the quota admits it. If
        `spec.action` is `Deny`, the result is always empty.
        """
        return self._shortages(asked, prolonged) if self.quota.action is Action.WARN else []

    def _shortages(self, asked: Usage, prolonged: Usage | None) -> list[Shortage]:
        quota = (self.quota.namespace, self.quota.name)
        next_steps = self.quota.next_steps
        found: list[Shortage] = [*exceeded(quota, self.limits, self.used, asked, next_steps, self.currency)]
        return found if self._waives_budget else found + self._budget_shortages(asked, prolonged)

    def _budget_shortages(self, asked: Usage, prolonged: Usage | None) -> list[Shortage]:
        if (budget := self.budget) is None:
            return []
        quota = (self.quota.namespace, self.quota.name)
        kept = asked | (prolonged or {})
        return [
            *spent_budgets(quota, budget, self.spending, kept, self.quota.next_steps, self.currency),
            *too_fast(quota, budget, asked, self.currency),
        ]

    @property
    def _waives_budget(self) -> bool:
        budget = self.quota.budget
        if budget is None or not self.for_service:
            return False
        # A quota with the action Warn reports what it would refuse with the action Deny.
        when_spent = budget.declared_when_spent if self.quota.action is Action.WARN else budget.when_spent
        return when_spent is WhenSpent.DENY

    def service_warning(self, asked: Usage, prolonged: Usage) -> str | None:
        """Returns a warning if the budget would refuse this usage to anything but a running service."""
        if not self._waives_budget or not (waived := self._budget_shortages(asked, prolonged)):
            return None
        return (
            f"quota {self.quota.namespace}/{self.quota.name}: {'; '.join(map(str, waived))}; "
            "this is admitted and billed because it belongs to a running service, which only limits can refuse"
        )

    def warn(self, asked: Usage, tolerated: Iterable[Shortage] = ()) -> str | None:
        """Returns the quota's warning for an admitted request, or None if there is nothing to warn about.

        `asked` is the increase in usage, and `tolerated` lists the limits and budgets that the request was
        allowed to exceed. If any of those belong to this quota, the warning names them. Otherwise, the
        warning lists the metrics that are at or above `warnAtPercent` after the request. A metric is only
        listed if the request increases it.
        """
        name = self.quota.namespace, self.quota.name
        if own := [shortage for shortage in tolerated if shortage.quota == name]:
            return f"admitted only because the quota's action is Warn: {refusal_message(own)}"
        used = self.used
        percent = self.quota.warn_at
        metrics: list[NearMetric | BudgetUse] = []
        if (budget := self.budget) is not None:
            growing = tuple(budgeted for budgeted in budget.limits if asked.get(budgeted.metric, ZERO) > 0)
            uses = near_budgets(replace(budget, limits=growing), self.spending_with(asked), percent)
            metrics += (replace(use, currency=self.currency) for use in uses)
        for limit in self.limits:
            nanos = asked.get(limit.metric, ZERO)
            raised = used.get(limit.metric, ZERO) + nanos
            if nanos > 0 and raised * 100 >= percent * limit.nanos:
                metrics.append(NearMetric(limit, raised, self.currency))
        if not metrics:
            return None
        return f"quota {self.quota.namespace}/{self.quota.name}: used {describe(metrics)}"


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
        """Returns the record that keeps the spending of a removed QuotaUsage, or None if there is
        no such record.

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

    def _ledger(self, make: Callable[..., AnyLedger], key: str, *more: object) -> AnyLedger:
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
