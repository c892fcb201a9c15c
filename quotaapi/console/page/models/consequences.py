"""Says whom a change of a quota would restrict, so that a sponsor can confirm it."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from apis.garden.v1beta1.amounts import in_one_unit
from apis.garden.v1beta1.budget import Period, WhenSpent
from apis.garden.v1beta1.metric_names import format_of
from apis.garden.v1beta1.quota import Scope
from apis.meta.types.quantity import Quantity, nanos_of
from apis.meta.unstructured import dict_at, own_namespace
from apis.meta.values import Object
from quotaapi.console.names import canonical, metric_word
from quotaapi.console.page.models.budgets import (
    spent_budgets,
)
from quotaapi.console.page.models.form_fields import selector_text


def limit_consequences(
    quota: Object, spec: Object, usages: Sequence[Object] | None
) -> Iterator[str]:
    """Yields a sentence for each way in which a new, valid spec would restrict the quota's users.

    `usages` is None if the visitor may not read them.
    """
    old = quota["spec"]
    if selector_text(spec) != selector_text(old):
        yield (
            f"The labels change from {selector_text(old)} to {selector_text(spec)}. "
            "Namespaces that join bring their usage along, even beyond the limits."
        )
    if usages is not None and not usages:
        return
    days, before = spec.get("clusterLifetimeDays"), old.get("clusterLifetimeDays")
    if days and (before is None or days < before):
        where = ", ".join(map(own_namespace, usages)) if usages else "all bound projects"
        yield f"Existing clusters will be deleted once they are {days} days old, in {where}."
    types, allowed = spec.get("machineTypes"), old.get("machineTypes")
    if types is not None and (allowed is None or set(allowed) - set(types)):
        yield f"Clusters can only add machines of these types: {', '.join(types)}."
    limits, new_limits = _nanos(old, "metrics"), _nanos(spec, "metrics")
    for metric, limit in new_limits.items():
        if metric not in limits:
            yield f"{metric_word(metric)} has had no limit, so its usage is not known and may be higher already."
        elif limit < limits[metric]:
            yield from _left_over(quota, usages, metric, limits[metric] - limit)


def _left_over(
    quota: Object, usages: Sequence[Object] | None, metric: str, reduction: int
) -> Iterator[str]:
    if (ledgers := _ledgers(quota, usages)) is None:
        yield f"Projects may use more {metric_word(metric)} than that. You may not see their usage."
        return
    for who, ledger in ledgers.items():
        used = _nanos(ledger, "status", "used").get(metric, 0)
        # `hard` includes grants, which stay on top of the new limit.
        hard = _nanos(ledger, "status", "hard").get(metric, 0) - reduction
        if used > hard:
            limit, usage = in_one_unit(metric, Quantity(hard, format_of(metric)), used)
            amounts = f"{metric_word(metric)} {usage} of {limit}"
            yield f"{who} would be over the limit: {amounts}. What exists stays, but cannot grow."


def budget_consequences(
    quota: Object, spec: Object, usages: Sequence[Object] | None, now: datetime
) -> Iterator[str]:
    """Yields a sentence for each change of the budget that a sponsor should confirm.

    `spec` is the new, valid spec. `usages` is None if the visitor may not read them.
    """
    old, new = _nanos(quota["spec"], "budget", "metrics"), _nanos(spec, "budget", "metrics")
    for metric in sorted(old.keys() - new.keys()):
        yield f"The budget of {metric_word(metric)} is removed."
    before, after = dict_at(quota, "spec", "budget"), dict_at(spec, "budget")
    if after.get("whenSpent") == WhenSpent.EXPIRE != before.get("whenSpent"):
        yield "Once the budget is spent, the clusters that spend it will be deleted."
    if before and after.get("period") == Period.ONCE != before["period"]:
        yield "The budget will never renew, and what was spent in earlier months counts too."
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
    if (ledgers := _ledgers(quota, usages)) is None:
        yield f"Projects may have spent more {metric_word(metric)} than that. You may not see their usage."
        return
    for who, ledger in ledgers.items():
        for each in spent_budgets(quota, ledger["status"], now):
            # `hard` includes grants, which stay on top of the new budget.
            lower = replace(each, use=replace(each.use, hard=each.use.hard - reduction))
            if each.metric == metric and lower.use.is_exhausted:
                amounts = f"{metric_word(metric)} {lower.spent} of {lower.hard}{lower.unit}"
                fate = "be deleted" if each.deletes_clusters else "stay, but cannot grow"
                yield f"{who} would have spent the budget: {amounts}. Clusters will {fate}."


def _ledgers(quota: Object, usages: Sequence[Object] | None) -> Mapping[str, Object] | None:
    """Returns the objects whose status has usage, by the name of their user, or None if they may not be read."""
    if quota["spec"]["scope"] != Scope.PROJECT:
        return {"All projects together": quota}
    return None if usages is None else {own_namespace(usage): usage for usage in usages}


def _nanos(obj: Object, *path: str) -> dict[str, int]:
    amounts = dict_at(obj, *path)
    return {canonical(name): nanos_of(text) for name, text in amounts.items()}
