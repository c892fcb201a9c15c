"""The running balances of one batch, and the transaction that they become.

The balances start from the newest values of all keys that the batch has locked. Each change is checked
against what the earlier ones left, and entered if it is admitted. In the end each ledger that changed
is written once, together with the objects. Every key that a decision has read is guarded at the
revision at which it was read.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import cached_property
from typing import TypeVar, cast

from admission.quota.budget_status import near_budgets
from admission.quota.charge_targets import ChargeTarget, ChargeTargets
from admission.quota.dependencies import Dependencies
from admission.quota.grants import granted_budget, granted_hard, granted_lifetime, granted_limits
from admission.quota.ledgers import CountLedger, Ledger, NamespaceLedger
from admission.quota.near_limit import NearMetric, describe
from admission.quota.quota_ledgers import QuotaLedger, UsageLedger
from admission.quota.refusal import exceeded, spent_budgets, too_fast
from admission.quota.selection import SelectingQuota, Selection
from admission.quota.spending import Spending, millis_of
from admission.quota.spending_ledgers import NamespaceSpendingLedger, SpendingLedger
from admission.quota.usage import QuotaLimit, Usage, add
from admission.quota.view_cache import ViewCache
from admission.quota.views import BindingView, QuotaBudget, QuotaLifetime, QuotaView
from apis.garden.storage_keys import idle_spending_key, namespace_ledger_key, retired_spending_key
from apis.garden.v1beta1.budget_use import BudgetUse
from apis.garden.v1beta1.common import Action
from apis.garden.v1beta1.refusal_causes import Shortage, refusal_message
from apis.meta.storage.record import Header, InconsistentRecord, Record
from apis.meta.storage.transaction import Delete, Put, Snapshot, Transaction, Write
from apis.meta.values import valueclass

AnyLedger = TypeVar("AnyLedger", bound=Ledger)


@valueclass
class QuotaAccount:
    """A quota, with the ledgers that the objects of one namespace are charged on.

    `usage` counts this namespace. `total` counts all namespaces; scope `project` has none.
    """

    quota: QuotaView
    usage: UsageLedger
    total: QuotaLedger | None
    currency: str

    @property
    def ledgers(self) -> tuple[QuotaLedger | UsageLedger, ...]:
        return (self.usage,) if self.total is None else (self.usage, self.total)

    @property
    def limited(self) -> QuotaLedger | UsageLedger:
        """The ledger that the limits and the budget apply to. It has their grants."""
        return self.total or self.usage

    @property
    def limits(self) -> tuple[QuotaLimit, ...]:
        """The limits for this namespace, including grants."""
        return granted_limits(self.quota.limits, self.limited.grants)

    @property
    def hard(self) -> Mapping[str, str]:
        """The limits as the API shows them."""
        return granted_hard(self.quota.hard, self.limits, self.limited.grants)

    @property
    def lifetime(self) -> QuotaLifetime | None:
        """The lifetime including grants, or None if the quota sets none."""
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
        """Returns the spending until now, with `used` raised by `added`."""
        used = self.used
        return self.spending.with_used(used | {m: used.get(m, 0) + n for m, n in added.items()})

    def refuse(self, asked: Usage, prolonged: Usage | None = None) -> list[Shortage]:
        """Returns the limits and budgets that refuse the increase `asked`. There are none if the quota only warns.

        Budgets also refuse to keep the charge `prolonged` for longer.
        """
        return self._shortages(asked, prolonged) if self.quota.action is Action.DENY else []

    def tolerate(self, asked: Usage, prolonged: Usage | None = None) -> list[Shortage]:
        """Returns the limits and budgets that would refuse the request if the quota's action were not `Warn`."""
        return self._shortages(asked, prolonged) if self.quota.action is Action.WARN else []

    def _shortages(self, asked: Usage, prolonged: Usage | None) -> list[Shortage]:
        quota = (self.quota.namespace, self.quota.name)
        next_steps = self.quota.next_steps
        found: list[Shortage] = [
            *exceeded(quota, self.limits, self.used, asked, next_steps, self.currency)
        ]
        if (budget := self.budget) is not None:
            kept = asked | (prolonged or {})
            found += spent_budgets(quota, budget, self.spending, kept, next_steps, self.currency)
            found += too_fast(quota, budget, asked, self.currency)
        return found

    def warn(self, asked: Usage, tolerated: Iterable[Shortage] = ()) -> str | None:
        """Returns the quota's warning about an admitted request, if it has one.

        That is either about its own shortages among those that were `tolerated`, or about the metrics that `asked`
        raises to the quota's `warnAtPercent` of a limit or budget.
        """
        name = self.quota.namespace, self.quota.name
        if own := [shortage for shortage in tolerated if shortage.quota == name]:
            return f"admitted only because the quota's action is Warn: {refusal_message(own)}"
        used = self.used
        percent = self.quota.warn_at
        metrics: list[NearMetric | BudgetUse] = []
        if (budget := self.budget) is not None:
            growing = tuple(x for x in budget.limits if asked.get(x.metric, 0) > 0)
            uses = near_budgets(replace(budget, limits=growing), self.spending_with(asked), percent)
            metrics += (replace(use, currency=self.currency) for use in uses)
        for limit in self.limits:
            nanos = asked.get(limit.metric, 0)
            raised = used.get(limit.metric, 0) + nanos
            if nanos > 0 and raised * 100 >= percent * limit.nanos:
                metrics.append(NearMetric(limit, raised, self.currency))
        if not metrics:
            return None
        return f"quota {self.quota.namespace}/{self.quota.name}: used {describe(metrics)}"


class Balances:
    """The balances of one batch. `snapshots` must have every key that its changes require.

    That includes the `idle_spending_keys` of those keys.
    """

    def __init__(
        self, snapshots: Mapping[str, Snapshot], views: ViewCache, dependencies: Dependencies
    ) -> None:
        self.dependencies = dependencies
        self.views = views
        self.object_counts: dict[str, int] = {}
        """The counts of `write_rules/object_counts.py`, by key prefix."""
        self._snapshots = snapshots
        self._guarded: set[str] = set()
        self._objects: dict[str, Write] = {}
        self._ledgers: dict[str, Ledger] = {}
        self._totals: dict[UsageLedger, QuotaLedger] = {}
        self._opened: dict[str, tuple[ChargeTargets, list[QuotaAccount]]] = {}

    @cached_property
    def now_millis(self) -> int:
        """This replica's time for the whole batch, in Unix milliseconds."""
        return millis_of(self.dependencies.clock())

    def read(self, key: str) -> Record | None:
        """Reads the record under `key`. The transaction will guard it."""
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
        """Returns the accounts of the quotas of bindings. Raises InconsistentRecord if a binding is gone."""
        return [account for key in bindings for account in self._open_binding(key)[1]]

    def targets(self, binding: str) -> ChargeTargets:
        return self._open_binding(binding)[0]

    def _open_binding(self, key: str) -> tuple[ChargeTargets, list[QuotaAccount]]:
        if key not in self._opened:
            record = self.read(key)
            found = None if record is None else self.views.charge_targets(record, self._snapshots)
            if not isinstance(found, ChargeTargets):
                raise InconsistentRecord(
                    f"the binding of a stored object does not exist or is unknown: {key}"
                )
            for shared in found.shared:
                self.read(shared)
            accounts = []
            for target in found.targets:
                quota = self.quota(target.quota)
                if quota is None:
                    raise InconsistentRecord(
                        f"the quota of a stored binding does not exist: {target.quota}"
                    )
                accounts.append(self.account(quota, target))
            self._opened[key] = found, accounts
        return self._opened[key]

    def selected_accounts(self, namespace: NamespaceLedger) -> list[QuotaAccount]:
        """Returns the accounts of the quotas that select a namespace, without void entries."""
        if (selection := namespace.selection) is None:
            return []
        accounts = (self.selected_account(selection, quota) for quota in selection.quotas)
        return [account for account in accounts if account is not None]

    def selected_account(self, selection: Selection, entry: SelectingQuota) -> QuotaAccount | None:
        """Returns the account of one entry of a selection, or None if the entry's quota has been deleted."""
        quota = self.quota(entry.key)
        if quota is None or quota.uid != entry.uid:
            return None
        return self.account(quota, selection.targets[entry])

    def discard_usage(self, void: ChargeTarget) -> None:
        """Prepares the removal of a deleted quota's QuotaUsage, unless a new quota has taken it over."""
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
        """Returns the ledger of a QuotaUsage whose quota is gone. Writing it removes the QuotaUsage and keeps its books."""
        return self._ledger(
            NamespaceSpendingLedger, key, self._spare_spending(key), None, self.now_millis
        )

    def _spare_spending(self, usage_key: str) -> Record | None:
        """Returns the idle or retired record with the spending of a removed QuotaUsage.

        A retired record is only among the snapshots if a change has required it (`spending_ledgers.py`).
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
        # A key belongs to one type of ledger.
        return cast("AnyLedger", self._ledgers[key])

    def put(self, key: str, body: bytes, header: Header) -> None:
        self._guarded.add(key)
        self._objects[key] = Put(key, body, header)

    def remove(self, key: str) -> None:
        self._guarded.add(key)
        self._objects[key] = Delete(key)

    def post(self, ledgers: Iterable[Ledger], delta: Usage) -> None:
        """Adds a difference to each of the ledgers."""
        if delta:
            for ledger in ledgers:
                add(ledger.used, delta)
                ledger.touched = True

    @property
    def guards(self) -> dict[str, int]:
        """The revision of every key that was read."""
        return {key: self._snapshots[key].mod_revision for key in self._guarded}

    @property
    def clock_lag(self) -> int:
        """The milliseconds by which the latest of the ledgers' times is ahead of this replica's clock."""
        times = (
            ledger.now_millis
            for ledger in self._ledgers.values()
            if isinstance(ledger, SpendingLedger | NamespaceLedger)
        )
        return max(times, default=self.now_millis) - self.now_millis

    def transaction(self) -> Transaction | None:
        """Returns a transaction with everything that was entered, or None if nothing was."""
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
