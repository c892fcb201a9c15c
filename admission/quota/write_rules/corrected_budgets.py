"""Works out how a Correction changes the budget of one quota.

A quota sums up its spending for every type of period, whether or not it has such a budget (`spending.py`). All those
sums are corrected, so that a budget that is added or changed later is right too. The Correction's status only lists
the changes to the budget that the quota has now.
"""

from collections.abc import Iterator
from datetime import date

from admission.quota.history.bookings import BudgetEntry
from admission.quota.ledgers.balances import Balances
from admission.quota.ledgers.spending_ledgers import SpendingLedger
from admission.quota.model.charge_targets import usage_key
from admission.quota.model.grants import granted_budget
from admission.quota.model.views import QuotaView
from apis.garden.storage_keys import retired_spending_key
from apis.garden.v1beta1.common.amounts import decimal_text
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.meta.types.units import NanoHours, to_nano_hours
from apis.meta.values import Object


def budget_keys(namespace: str, quota: str) -> set[str]:
    """Returns the keys that must be locked to correct a namespace's spending against a quota."""
    usage = usage_key(namespace, *QuotaRef.parse(quota))
    return {QuotaRef.parse(quota).key, usage, retired_spending_key(usage)}


def change_status(metric: str, before: NanoHours, after: NanoHours) -> Object:
    """Returns the fields that the items of `status.spendingChanges` and `status.budgetChanges` have in common."""
    amounts = {"before": before, "change": after - before, "after": after}
    return {"metric": metric} | {name: decimal_text(nanos) for name, nanos in amounts.items()}


class CorrectedBudget:
    """The change to one quota's sums. `entry` is the part of `wanted` that is possible for the corrected `days`."""

    def __init__(
        self, balances: Balances, namespace: str, quota: QuotaView, wanted: BudgetEntry, days: tuple[date, date]
    ) -> None:
        self.quota = quota
        self._ledger: SpendingLedger
        if quota.scope.has_total:
            self._ledger = balances.quota_ledger(quota.key)
        else:
            self._ledger = balances.usage_ledger(usage_key(namespace, quota.namespace, quota.name), quota)
        self._before = self._ledger.spending
        self.entry = BudgetEntry(quota.uid, self._before.possible_correction(*days, wanted.periods))

    def status(self) -> Iterator[Object]:
        """Yields this quota's items of `status.budgetChanges`."""
        if (budget := granted_budget(self.quota.budget, self._ledger.grants)) is None:
            return
        corrected = self._before.with_correction(self.entry.periods)
        for limit in budget.limits:
            if limit.metric in self.entry.periods.get(budget.period, {}):
                before = to_nano_hours(self._before.spent(budget.period, limit.metric))
                after = to_nano_hours(corrected.spent(budget.period, limit.metric))
                yield {
                    "quotaRef": {"namespace": self.quota.namespace, "name": self.quota.name},
                    "period": budget.period.value,
                    "hard": decimal_text(limit.nanos),
                    **change_status(limit.metric, before, after),
                }

    def enter(self) -> None:
        """Makes the change part of the batch's transaction."""
        self._ledger.correct(self.entry.periods)
