"""Says whom a change of a quota would restrict, so that a sponsor can confirm it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Final

from apis.garden.v1beta1.budget import WhenSpent, when_spent_of
from apis.garden.v1beta1.metric_names import format_of
from apis.garden.v1beta1.period import Period
from apis.meta.types.quantity import Quantity, nanos_of
from apis.meta.unstructured import dict_at, own_namespace
from apis.meta.values import Object
from quotaapi.console.limits import applied_budgets, applied_limits, as_whole, is_shared
from quotaapi.console.names import canonical, metric_word
from quotaapi.console.page.models.form_fields import selector_text

_ALL: Final = "All projects together"


def limit_consequences(
    quota: Object, spec: Object, usages: Sequence[Object] | None
) -> Iterator[str]:
    """Yields a sentence for each way in which a new, valid spec would restrict the quota's users.

    `usages` are the AppliedQuotas in use, or None if they may not be read.
    """
    old = quota["spec"]
    if selector_text(spec) != selector_text(old):
        yield (
            f"The labels change from {selector_text(old)} to {selector_text(spec)}. "
            "Namespaces that join bring their usage along, even beyond the limits."
        )
    if usages is not None and not usages:
        return
    days = spec.get("clusterLifetimeDays")
    before = old.get("clusterLifetimeDays")
    if days and (before is None or days < before):
        where = ", ".join(map(own_namespace, usages)) if usages else "all bound projects"
        yield f"Existing clusters will be deleted once they are {days} days old, in {where}."
    types = spec.get("machineTypes")
    allowed = old.get("machineTypes")
    if types is not None and (allowed is None or set(allowed) - set(types)):
        yield f"Clusters can only add machines of these types: {', '.join(types)}."
    limits = _nanos(old, "metrics")
    new_limits = _nanos(spec, "metrics")
    for metric, limit in new_limits.items():
        if metric not in limits:
            yield f"{metric_word(metric)} has had no limit, so its usage is not known and may be higher already."
        elif limit < limits[metric]:
            yield from _left_over(quota, usages, metric, limits[metric] - limit)


def _left_over(
    quota: Object, usages: Sequence[Object] | None, metric: str, reduction: int
) -> Iterator[str]:
    if (ledgers := [as_whole(quota)] if is_shared(quota) else usages) is None:
        yield f"Projects may use more {metric_word(metric)} than that. You may not see their usage."
        return
    for each in applied_limits(ledgers):
        # The limit includes grants, which stay on top of the new one.
        lower = replace(each, limit=Quantity(each.limit.nanos - reduction, format_of(metric)))
        if each.metric == metric and lower.level == "over":
            who = each.project or _ALL
            amounts = f"{metric_word(metric)} {lower.used} of {lower.hard}"
            yield f"{who} would be over the limit: {amounts}. What exists stays, but cannot grow."


def budget_consequences(
    quota: Object, spec: Object, usages: Sequence[Object] | None, now: datetime
) -> Iterator[str]:
    """Yields a sentence for each change of the budget that a sponsor should confirm.

    `spec` is the new, valid spec. `usages` are the AppliedQuotas in use, or None if they may not be read.
    """
    old = _nanos(quota["spec"], "budget", "metrics")
    new = _nanos(spec, "budget", "metrics")
    before = dict_at(quota, "spec", "budget")
    after = dict_at(spec, "budget")
    if when_spent_of({"spec": spec}) is WhenSpent.EXPIRE is not when_spent_of(quota):
        yield "Once the budget is spent, the clusters that spend it will be deleted."
    if before and after.get("period") == Period.ONCE != before["period"]:
        yield "The budget will never renew, and the spending of earlier periods counts too."
    if usages is not None and not usages:
        return
    for metric, amount in new.items():
        if metric not in old:
            yield f"{metric_word(metric)} has had no budget. What was spent so far counts, and may be more already."
        elif amount < old[metric]:
            yield from _left_spent(
                quota | {"spec": spec}, usages, metric, old[metric] - amount, now
            )


def _left_spent(
    quota: Object, usages: Sequence[Object] | None, metric: str, reduction: int, now: datetime
) -> Iterator[str]:
    if (ledgers := [as_whole(quota)] if is_shared(quota) else usages) is None:
        yield f"Projects may have spent more {metric_word(metric)} than that. You may not see their usage."
        return
    for each in applied_budgets(ledgers, now):
        # `hard` includes grants, which stay on top of the new budget.
        lower = replace(each, use=replace(each.use, hard=each.use.hard - reduction))
        if each.metric == metric and lower.use.is_exhausted:
            amounts = f"{metric_word(metric)} {lower.spent} of {lower.hard}{lower.unit}"
            deletes = when_spent_of(quota) is WhenSpent.EXPIRE
            fate = "Clusters will be deleted" if deletes else "What exists stays, but cannot grow"
            yield f"{each.project or _ALL} would have spent the budget: {amounts}. {fate}."


def _nanos(obj: Object, *path: str) -> dict[str, int]:
    amounts = dict_at(obj, *path)
    return {canonical(name): nanos_of(text) for name, text in amounts.items()}
