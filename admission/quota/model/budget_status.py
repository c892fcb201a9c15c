"""Compares a ledger's spending with its budget. The results are used in the status, in warnings and by controllers."""

from collections.abc import Sequence
from dataclasses import replace

from admission.quota.model.grants import granted_budget
from admission.quota.model.spending import MAX_CLOCK_LAG, Spending, moment_of, spending_of
from admission.quota.model.views import QuotaBudget, QuotaView
from apis.garden.v1beta1.common.fields import BELOW_THRESHOLD
from apis.garden.v1beta1.quotas.budget import WhenSpent
from apis.garden.v1beta1.quotas.budget_use import BudgetUse
from apis.meta.storage.record import Header
from apis.meta.types.times import format_rfc3339
from apis.meta.types.units import ZERO, to_nano_hours, to_nano_millis
from apis.meta.values import Object


def budget_uses(budget: QuotaBudget | None, spending: Spending) -> Sequence[BudgetUse]:
    """Returns how much of the budget has been spent for each metric, or an empty sequence if there is no budget."""
    if budget is None:
        return ()
    uses = []
    for limit in budget.limits:
        runs_out = spending.reaches_at(budget.period, limit.metric, limit.nanos)
        use = BudgetUse(
            name=limit.shown,
            is_size=limit.format == "BinarySI",
            hard=limit.nanos,
            spent=to_nano_hours(spending.spent(budget.period, limit.metric)),
            rate=spending.rate.get(limit.metric, ZERO),
            runs_out=None if runs_out is None else moment_of(runs_out),
        )
        uses.append(use)
    return uses


def near_budgets(quota: QuotaView, budget: QuotaBudget | None, spending: Spending) -> list[BudgetUse]:
    """Returns the metrics whose spending has reached the quota's warning threshold, for warnings and conditions.

    Admission can't afford the prediction, so those have no date if the prediction could contradict it.
    """
    near = [use for use in budget_uses(budget, spending) if use.state(quota.warn_at) != BELOW_THRESHOLD]
    return [replace(use, runs_out=None) for use in near] if near and quota.has_prediction(spending.used) else near


def budget_status(budget: QuotaBudget, spending: Spending, warn_at: int) -> Object:
    """Builds the value of `status.budget`, which shows how much of the budget has been spent."""
    renews = spending.renews_at(budget.period)
    return {
        "observedTime": format_rfc3339(moment_of(spending.at)),
        "period": budget.period.value,
        **({} if renews is None else {"renewalTime": format_rfc3339(moment_of(renews))}),
        "metrics": {use.name: use.status(warn_at) for use in budget_uses(budget, spending)},
    }


def outdated_at(quota: QuotaView, ledger: Header) -> int | None:
    """Returns the time at which a stored `status.budget` will become outdated, in Unix milliseconds.

    That is when the spending reaches the warning threshold or the full budget, or when the budget renews.
    Returns None if none of this will happen at the current rate. `ledger` is the header of the Quota or
    QuotaUsage that contains the status.
    """
    budget = granted_budget(quota.budget, ledger.grants)
    spending = spending_of(ledger)
    if budget is None or spending is None:
        return None
    reached = (
        spending.reaches_at(budget.period, limit.metric, -(-limit.nanos * percent // 100))
        for limit in budget.limits
        for percent in (quota.warn_at, 100)
    )
    moments = (*reached, spending.renews_at(budget.period))
    return min((at for at in moments if at is not None and at > spending.at), default=None)


def expiring_metrics(quota: QuotaView, ledger: Header, now_millis: int) -> set[str]:
    """Returns the metrics whose budget is fully spent at `now_millis`, if that makes the quota's Shoots expire.

    The result is empty unless the quota has `whenSpent: Expire`. `ledger` is the header that stores the
    spending. If its timestamp is too far in the future, the result is also empty. A replica with a wrong
    clock has then added spending in advance, and no Shoot should be deleted because of that.
    """
    budget = granted_budget(quota.budget, ledger.grants)
    if budget is None or budget.when_spent is not WhenSpent.EXPIRE:
        return set()
    if (spending := spending_of(ledger)) is None or spending.at > now_millis + MAX_CLOCK_LAG:
        return set()
    return spent_metrics(budget, spending.advanced(now_millis).for_quota(quota.uid))


def spent_metrics(budget: QuotaBudget, spending: Spending) -> set[str]:
    """Returns the metrics whose budget is fully spent."""
    return {
        limit.metric
        for limit in budget.limits
        if spending.spent(budget.period, limit.metric) >= to_nano_millis(limit.nanos)
    }
