"""Finds out whether the budgets after a change could delete a binding's Shoots sooner than those before it."""

from collections.abc import Mapping, Sequence, Set
from datetime import datetime
from typing import Self

from admission.quota.model.budget_status import budget_uses, expiring_metrics
from admission.quota.model.grants import granted_budget, granted_lifetime
from admission.quota.model.spending import Spending, millis_of, spending_of
from admission.quota.model.views import QuotaLifetime, QuotaView
from apis.garden.v1beta1.quotas.budget import WhenSpent
from apis.garden.v1beta1.quotas.budget_use import BudgetUse
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.storage.record import Header
from apis.meta.values import valueclass


@valueclass
class QuotaTerms:
    """What a quota means for the age of one namespace's Shoots, including the grants.

    * `budgets` are those that delete Shoots once they are spent, by metric.
    * `spent` are the metrics for which they do so now.
    """

    quota: QuotaView
    lifetime: QuotaLifetime | None
    budgets: Mapping[str, BudgetUse]
    spent: Set[str]

    @classmethod
    def of(cls, quota: QuotaView, ledger: Header, now: datetime) -> Self:
        """Combines a quota with the `ledger` that has its spending and its grants."""
        lifetime = granted_lifetime(quota.lifetime, ledger.grants or {})
        budget = granted_budget(quota.budget, ledger.grants)
        if budget is None or budget.when_spent is not WhenSpent.EXPIRE:
            return cls(quota, lifetime, {}, frozenset())
        millis = millis_of(now)
        spending = spending_of(ledger) or Spending(quota.uid, millis, millis)
        uses = budget_uses(budget, spending.advanced(millis).for_quota(quota.uid))
        budgets = {limit.metric: use for limit, use in zip(budget.limits, uses, strict=True)}
        return cls(quota, lifetime, budgets, expiring_metrics(quota, ledger, millis))

    @property
    def period(self) -> Period | None:
        return self.quota.budget.period if self.quota.budget else None


def stricter_metrics(old: Sequence[QuotaTerms], new: Sequence[QuotaTerms]) -> set[str]:
    """Returns the metrics whose budgets could delete a Shoot sooner under the `new` terms than under the `old` ones."""
    before = {terms.quota.key: terms for terms in old}
    staying = {terms.quota.key for terms in new}
    replaced = [terms for terms in old if terms.quota.key not in staying]
    stricter = set()
    for terms in new:
        for metric in terms.budgets:
            if earlier := before.get(terms.quota.key):
                is_stricter = _is_tightened(terms, earlier, metric)
            else:
                is_stricter = not any(_outlasts(terms, other, metric) for other in replaced)
            if is_stricter:
                stricter.add(metric)
    return stricter


def _is_tightened(new: QuotaTerms, old: QuotaTerms, metric: str) -> bool:
    """Compares two versions of one quota's budget."""
    # A shorter period can still be worse. A week can start before the month does, and end after it.
    is_newly_spent = metric in new.spent and (metric not in old.spent or new.period is not old.period)
    return is_newly_spent or _allows_less(new, old, metric)


def _allows_less(new: QuotaTerms, old: QuotaTerms, metric: str) -> bool:
    """Reports whether a budget allows less spending than another one, apart from what they have spent so far."""
    if metric not in old.budgets:
        return True
    # The periods are listed from the shortest to the longest. The same amount is spent sooner in a longer one.
    periods: list[Period | None] = list(Period)
    return periods.index(new.period) > periods.index(old.period) or new.budgets[metric].hard < old.budgets[metric].hard


def _outlasts(new: QuotaTerms, old: QuotaTerms, metric: str) -> bool:
    """Reports whether the budget of a quota that replaces another lasts at least as long as the other one would."""
    use = new.budgets[metric]
    # Whatever spends it already, such as the project's clusters on another account, would go on doing so.
    if _allows_less(new, old, metric) or use.rate or use.is_exhausted:
        return False
    before = old.budgets[metric]
    # With another period, the old budget may renew first.
    remaining = before.hard - before.spent if new.period is old.period else before.hard
    return use.hard - use.spent >= remaining
