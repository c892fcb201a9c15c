"""Finds the limits and budgets that refuse a write, and builds the refusal."""

from collections.abc import Sequence

from admission.attributes import Attributes
from admission.quota.spending import HOUR, Spending, moment_of
from admission.quota.usage import QuotaLimit, Usage
from admission.quota.views import QuotaBudget
from apis.garden.v1beta1.refusal_causes import (
    NO_NEXT_STEPS,
    OBJECTION,
    ExceededLimit,
    ExhaustedBudget,
    NextSteps,
    Shortage,
    TooFastForBudget,
    refusal_message,
)
from apis.meta import errors


def exceeded(
    quota: tuple[str, str],
    limits: Sequence[QuotaLimit],
    used: Usage,
    asked: Usage,
    next_steps: NextSteps = NO_NEXT_STEPS,
    currency: str = "",
) -> list[ExceededLimit]:
    """Returns the limits that `asked` would exceed. `quota` is the namespace and name of their quota.

    Only growth counts: a metric that is over its limit may stay or shrink. Reaching a limit exactly
    is allowed.
    """
    return [
        ExceededLimit(
            quota, limit.shown, limit.format, grown, before, limit.nanos, next_steps, currency
        )
        for limit in limits
        if (grown := asked.get(limit.metric, 0)) > 0
        and (before := used.get(limit.metric, 0)) + grown > limit.nanos
    ]


def spent_budgets(
    quota: tuple[str, str],
    budget: QuotaBudget,
    spending: Spending,
    asked: Usage,
    next_steps: NextSteps,
    currency: str,
) -> list[ExhaustedBudget]:
    """Returns the budgets that are spent, of the metrics that `asked` raises.

    How long the growth will last is unknown, so a budget admits any as long as something is left of it.
    """
    renewal = spending.renews_at(budget.period)
    renews_at = None if renewal is None else moment_of(renewal)
    return [
        ExhaustedBudget(
            quota, each.shown, each.format, spent, each.nanos, renews_at, next_steps, currency
        )
        for each in budget.limits
        if asked.get(each.metric, 0) > 0
        and (spent := spending.spent(budget.period, each.metric) // HOUR) >= each.nanos
    ]


def too_fast(
    quota: tuple[str, str], budget: QuotaBudget, asked: Usage, currency: str
) -> list[TooFastForBudget]:
    """Returns the budgets that the growth `asked` alone would spend whole within a minute."""
    return [
        TooFastForBudget(quota, each.shown, each.format, grown, each.nanos, currency)
        for each in budget.limits
        if (grown := asked.get(each.metric, 0)) >= 60 * each.nanos
    ]


def refusal(
    attributes: Attributes, shortages: Sequence[Shortage], objections: Sequence[str] = ()
) -> errors.StatusError:
    """Returns a 403 with a cause for each shortage and each objection."""
    causes = [each.cause() for each in sorted(shortages, key=lambda each: each.quota)]
    causes += [errors.Cause(OBJECTION, "", text) for text in objections]
    why = refusal_message(shortages, objections, with_advice=True)
    return errors.forbidden(attributes.resource, attributes.name, why, causes=causes)
