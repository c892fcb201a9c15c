"""Finds the limits and budgets that an API request would exceed, and builds the error that refuses it."""

from collections.abc import Mapping, Sequence
from itertools import islice

from admission.attributes import Attributes
from admission.quota.model.spending import SECOND, Spending, moment_of
from admission.quota.model.usage import QuotaLimit, Usage
from admission.quota.model.views import QuotaBudget
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT
from apis.garden.v1beta1.common.omitted_resources import Omitted
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.refusal_causes import (
    NO_NEXT_STEPS,
    NOTE,
    OBJECTION,
    ExceededLimit,
    ExhaustedBudget,
    NextSteps,
    OmittedResource,
    Shortage,
    TooFastForBudget,
    refusal_message,
)
from apis.meta import errors, field_errors
from apis.meta.types.units import ZERO, Nanos, spent_during, to_nano_hours, to_nano_millis


def exceeded(
    quota: QuotaRef,
    limits: Sequence[QuotaLimit[Nanos]],
    used: Usage,
    asked: Usage,
    next_steps: NextSteps = NO_NEXT_STEPS,
    currency: str = "",
) -> list[ExceededLimit]:
    """Returns the limits that would be exceeded if the usage increased by `asked`.

    `quota` is the namespace and name of the quota. Only increases are checked, so a metric that is already
    over its limit may stay the same or decrease. Reaching a limit exactly is allowed.
    """
    return [
        ExceededLimit(quota, limit.shown, limit.format, grown, before, limit.nanos, next_steps, currency)
        for limit in limits
        if (grown := asked.get(limit.metric, ZERO)) > 0
        and (before := used.get(limit.metric, ZERO)) + grown > limit.nanos
    ]


def unspecified(quota: QuotaRef, limits: Sequence[QuotaLimit[Nanos]], omitted: Omitted) -> list[OmittedResource]:
    """Returns the limits whose metrics a new pod omits. They refuse it, however much quota remains."""
    return [
        OmittedResource(quota, limit.shown, limit.format, tuple(omitted[limit.metric]))
        for limit in limits
        if limit.metric in omitted
    ]


def spent_budgets(
    quota: QuotaRef, budget: QuotaBudget, spending: Spending, asked: Usage, next_steps: NextSteps, currency: str
) -> list[ExhaustedBudget]:
    """Returns the budgets that refuse a request because they are fully spent.

    Only the metrics that increase in `asked` are checked. There is no way to know how long the new usage will
    last, so an increase is admitted as long as some budget is left.
    """
    renewal = spending.renews_at(budget.period)
    renews_at = None if renewal is None else moment_of(renewal)
    return [
        ExhaustedBudget(quota, limit.shown, limit.format, spent, limit.nanos, renews_at, next_steps, currency)
        for limit in budget.limits
        if asked.get(limit.metric, ZERO) > 0
        and (spent := to_nano_hours(spending.spent(budget.period, limit.metric))) >= limit.nanos
    ]


def too_fast(quota: QuotaRef, budget: QuotaBudget, asked: Usage, currency: str) -> list[TooFastForBudget]:
    """Returns the budgets that the new usage, `asked`, would use up completely within a minute."""
    return [
        TooFastForBudget(quota, limit.shown, limit.format, grown, limit.nanos, currency)
        for limit in budget.limits
        if (grown := asked.get(limit.metric, ZERO)) > 0
        and spent_during(grown, 60 * SECOND) >= to_nano_millis(limit.nanos)
    ]


def refusal(
    attributes: Attributes,
    shortages: Sequence[Shortage],
    objections: Sequence[str] = (),
    claim_bound: str | None = None,
    defaulted: Mapping[str, str] | None = None,
    notes: Sequence[str] = (),
    *,
    with_advice: bool = True,
) -> errors.StatusError:
    """Builds the 403 error for a refused request.

    The error has one cause for each exceeded limit or budget in `shortages`, and one for each message in
    `objections`. `claim_bound` is a further objection, if the namespace has too many claims. Each field in
    `defaulted` gets a cause that says where its value came from. `notes` only explain the other causes.
    `with_advice` ends the message with how a team gets more quota.
    """
    causes = [shortage.cause() for shortage in sorted(shortages, key=lambda found: found.quota)]
    causes += [errors.Cause(OBJECTION, "", text) for text in objections]
    if defaulted:
        for path, by in islice(defaulted.items(), field_errors.MAX_DESCRIBED_DEFAULTS):
            causes += [errors.Cause(OBJECTION, path, text) for text in field_errors.describe_defaults({path: by})]
        objections = [*objections, *field_errors.describe_defaults(defaulted)]
    if claim_bound:
        causes.append(errors.Cause(OBJECTION, CLAIM_COUNT, claim_bound))
        objections = [*objections, claim_bound]
    causes += [errors.Cause(NOTE, "", text) for text in notes]
    why = refusal_message(shortages, [*objections, *notes], with_advice=with_advice)
    return errors.forbidden(attributes.resource, attributes.name, why, causes=causes)
