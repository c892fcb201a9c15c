"""Reports usage and spending that have reached a quota's `warnAtPercent`.

They appear in the `NearLimit` condition and in warnings.

The condition is stored in the ledger's record, so it changes in the same transaction as the usage and needs
no extra write. Spending, however, increases even when nothing is written. `write_rules/budget_refresh.py`
updates the condition in that case.
"""

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Final

from admission.quota.model.usage import QuotaLimit, Usage
from apis.garden.v1beta1.common.amounts import money_text, shown_amount
from apis.garden.v1beta1.common.fields import BELOW_THRESHOLD, EXHAUSTED, NEAR_LIMIT
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.quotas.budget_use import BudgetUse
from apis.meta.abridging import abridged
from apis.meta.types.times import format_rfc3339
from apis.meta.types.units import ZERO, Nanos
from apis.meta.unstructured import dict_at, find_condition
from apis.meta.values import Object, valueclass

MAX_NAMED_METRICS: Final = 10


@valueclass
class NearMetric:
    """A limit that is nearly or fully used, with its current usage in nanos (10^-9)."""

    limit: QuotaLimit[Nanos]
    used: Nanos
    currency: str = ""

    @property
    def is_exhausted(self) -> bool:
        return self.used >= self.limit.nanos

    def __str__(self) -> str:
        """Returns text such as `cpu 25 of 30 (83%)`."""
        metric = self.limit.metric
        most = self.limit.nanos
        used, limited = (shown_amount(metric, nanos, self.limit.format) for nanos in (self.used, most))
        if metric == COST:
            used = money_text(self.used, "")
            limited = money_text(most, self.currency, per_hour=True)
        text = f"{self.limit.shown} {used} of {limited}"
        return f"{text} ({self.used * 100 // most}%)" if most else text


def near(limits: Sequence[QuotaLimit[Nanos]], used: Usage, percent: int) -> list[NearMetric]:
    """Returns the metrics whose usage is at least `percent` of their limit.

    Unused metrics are never included, even if their limit is 0.
    """
    return [
        NearMetric(limit, amount)
        for limit in limits
        if (amount := used.get(limit.metric, ZERO)) and amount * 100 >= percent * limit.nanos
    ]


def describe(metrics: Sequence[NearMetric | BudgetUse]) -> str:
    named = [str(metric) for metric in metrics[:MAX_NAMED_METRICS]]
    return ", ".join(abridged(named, MAX_NAMED_METRICS, total=len(metrics)))


def set_near_limit(
    status: Object,
    stored: Object | None,
    metrics: Sequence[NearMetric | BudgetUse],
    percent: int,
    clock: Callable[[], datetime],
) -> None:
    """Sets the `NearLimit` condition in `status`. `stored` is the status before this write.

    The condition is only added once usage has reached the warning threshold for the first time.

    `lastUpdateTime` also changes whenever a budget changes its state, for example by reaching the warning
    threshold. Suppose that a limit is already exhausted, and then a budget starts to run out. The condition's
    reason stays the same, so only the new timestamp draws attention to the budget.
    """
    before = find_condition(stored, NEAR_LIMIT)
    others = [other for other in status.get("conditions") or () if other.get("type") != NEAR_LIMIT]
    if metrics or before is not None:
        condition = _condition(before, metrics, percent, clock)
        if reached_budgets(status) != reached_budgets(stored):
            condition["lastUpdateTime"] = format_rfc3339(clock())
        others.insert(0, condition)
    if others:
        status["conditions"] = others
    else:
        status.pop("conditions", None)


def reached_budgets(status: Object | None) -> dict[str, str]:
    """Returns the state of each budget that has reached the warning threshold. The keys are metric names."""
    entries = sorted(dict_at(status, "budget", "metrics").items())
    return {name: entry["state"] for name, entry in entries if entry["state"] != BELOW_THRESHOLD}


def _condition(
    before: Object | None, metrics: Sequence[NearMetric | BudgetUse], percent: int, clock: Callable[[], datetime]
) -> Object:
    value = "False"
    reason = BELOW_THRESHOLD
    message = f"usage is below {percent}% of every limit"
    if metrics:
        exhausted = any(metric.is_exhausted for metric in metrics)
        value = "True"
        reason = EXHAUSTED if exhausted else NEAR_LIMIT
        message = describe(metrics)
    return {
        "type": NEAR_LIMIT,
        "status": value,
        **_times(before, value, reason, clock),
        "reason": reason,
        "message": message,
    }


def _times(before: Object | None, value: str, reason: str, clock: Callable[[], datetime]) -> Object:
    """Returns the condition's timestamps.

    `lastTransitionTime` changes when the status does, and `lastUpdateTime` changes when the status or the
    reason does.
    """
    if before is None or before["status"] != value:
        changed = format_rfc3339(clock())
        return {"lastTransitionTime": changed, "lastUpdateTime": changed}
    names = ("lastTransitionTime", "lastUpdateTime")
    times = {name: before[name] for name in names if name in before}
    return times if before["reason"] == reason else {**times, "lastUpdateTime": format_rfc3339(clock())}
