"""Describes what would happen if a quota request were granted.

It says how the namespace's limits would change, and whether the namespace's other quotas have enough
headroom.

The web UI and the plugin show the same sentences before an administrator decides. Only the server can tell
whether a grant overcommits a parent quota, so the web UI and the plugin also show the warnings from a dry
run.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from apis.garden.v1beta1.common.amounts import (
    PlainUnit,
    decimal_text,
    in_one_unit,
    is_size,
    money_text,
    parsed_nanos,
    readable,
)
from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import COST, canonical_name, format_of
from apis.garden.v1beta1.common.metric_nouns import metric_noun, metric_title
from apis.garden.v1beta1.quotas.appliedquota import currency_of
from apis.garden.v1beta1.quotas.budget import budget_metrics, spending_text, unit_suffix
from apis.garden.v1beta1.quotas.quotarequest import is_granted
from apis.garden.v1beta1.wire.quota import RawAnyQuota, RawAppliedQuota, RawQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.types.quantity import NANOS, Quantity, nanos_of
from apis.meta.types.units import NanoHours
from apis.meta.unstructured import dict_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.console.model.bindings import binding_refs
from quotaapi.console.model.limits import AppliedLimit, applied_budgets, applied_limits, deletion_text, is_shared
from quotaapi.console.text.names import metric_word, quota_name_of


@dataclass(frozen=True, slots=True)
class OtherLimit:
    """A sentence about another quota's limit on the requested metric.

    `enough` is true if that other quota would let the namespace use the whole grant.
    """

    text: str
    enough: bool


@dataclass(frozen=True, slots=True)
class Increase:
    """The effect of a grant on one limit, budget or cluster lifetime.

    An example of `text` is "from 12 to 20 (8 more)". `shortfall` is a sentence if the raised budget is still spent,
    or the raised limit is still exceeded.
    """

    subject: str
    text: str
    used: str
    other_limits: Sequence[OtherLimit]
    is_budget: bool = False
    shortfall: str = ""

    @property
    def usable(self) -> bool:
        """Reports whether the namespace could use all of the raised limit today, without any quota refusing it."""
        return not self.shortfall and all(other.enough for other in self.other_limits)


def increases(
    request: RawQuotaRequest,
    terms: Object,
    applied: Sequence[RawAppliedQuota],
    unapplied: RawQuota | None = None,
    *,
    from_now: bool = False,
) -> list[Increase]:
    """Returns the effects of granting `terms` for a quota request.

    If the request was granted before, the new terms are treated as replacing that grant. `applied` are the
    AppliedQuotas of the request's namespace, and `unapplied` is the requested Quota if it isn't among them.
    Terms that the API would reject are left out.

    The texts compare the result with the limits without any grant for this request. With `from_now`, they compare it
    with the present limits, and also cover what the new terms take back.
    """
    earlier = request["status"]["granted"] if is_granted(request) else {}
    quota = next((candidate for candidate in applied if quota_of(candidate) == quota_of(request)), None)
    if quota is None:
        return (
            _raised_limits(unapplied, terms, earlier, (), from_now=from_now)
            if unapplied and is_shared(unapplied)
            else []
        )
    others = companions(quota, applied)
    found = _raised_limits(quota, terms, earlier, others, from_now=from_now)
    days = terms.get("additionalLifetimeDays", 0)
    now = quota["status"].get("clusterLifetimeDays")
    if now and (days or (from_now and earlier.get("additionalLifetimeDays"))):
        before = now - earlier.get("additionalLifetimeDays", 0)
        other_limits = [*_shorter_lifetimes(others, before + days), *_earlier_deletions([quota, *others])]
        old = now if from_now else before
        text = _change_text(before + days - old, str(old), str(before + days), str(abs(before + days - old)))
        found.append(Increase("days of lifetime", text, "", other_limits))
    return found


def _raised_limits(
    quota: RawAnyQuota, terms: Object, earlier: ReadOnlyObject, others: Sequence[RawAppliedQuota], *, from_now: bool
) -> list[Increase]:
    """Returns the effects on a quota's limits and budgets if `terms` replace the grant `earlier`."""
    found = []
    for limits_of, path in ((applied_limits, ("metrics",)), (_budgets_as_limits, ("budget", "metrics"))):
        asked = _nanos(terms, path)
        replaced = _nanos(earlier, path)
        for own in limits_of([quota]):
            more, taken = asked.get(own.metric, 0), replaced.get(own.metric, 0)
            if more or (from_now and taken):
                before, more = (own.limit.nanos, more - taken) if from_now else (own.limit.nanos - taken, more)
                same = [limit for limit in limits_of(others) if limit.metric == own.metric]
                found.append(_increase(own, before, more, same, is_budget="budget" in path))
    return found


def companions(quota: RawAppliedQuota, applied: Sequence[RawAppliedQuota]) -> list[RawAppliedQuota]:
    """Returns the other quotas in `applied` that an object could count against together with `quota`.

    An object that fits into `quota` can still be refused by one of them. A quota is only left out if both it
    and `quota` apply through bindings, and they have no binding in common.
    """
    own = binding_refs(quota).keys()
    return [
        other
        for other in applied
        if quota_of(other) != quota_of(quota) and (not own or not binding_refs(other) or own & binding_refs(other))
    ]


def more_text(terms: ReadOnlyObject, currency: str = "") -> str:
    """Formats the terms of a quota request as increases, as in "2 more GPUs, 14 more days of lifetime"."""
    metrics = dict_at(terms, "metrics")
    budget = dict_at(terms, "budget", "metrics")
    parts = [
        more_phrase(name, _without_millis(name, readable(name, amount)), currency, metrics)
        for name, amount in sorted(metrics.items())
    ]
    for name, amount in sorted(budget.items()):
        if name == COST:
            parts.append(f"{spending_text(COST, amount, currency)} more budget")
        else:
            parts.append(f"{_without_millis(name, amount)} more {metric_noun(name, budget, 'hours')}")
    if days := terms.get("additionalLifetimeDays"):
        parts.append(f"{days} more {'day' if days == 1 else 'days'} of lifetime")
    return ", ".join(parts)


def more_phrase(metric: str, amount: str, currency: str = "", among: Iterable[str] = ()) -> str:
    """Describes an increase by a formatted amount, as in "1 more pod" or "2.41 EUR more per hour"."""
    if metric == COST:
        return f"{amount}{unit_suffix(COST, currency)} more per hour"
    noun = metric_noun(metric, among)
    is_singular = amount == "1" and metric_title(metric) != metric
    return f"{amount} more {noun.removesuffix('s') if is_singular else noun}"


def _without_millis(metric: str, amount: str) -> str:
    """Writes an amount such as `500m` as `0.5`, which is how the limits beside it are shown."""
    nanos = parsed_nanos(amount)
    return decimal_text(nanos) if nanos and amount.endswith("m") and not is_size(metric) else amount


def _budgets_as_limits(quotas: Iterable[RawAnyQuota]) -> list[AppliedLimit]:
    """Converts the quotas' budgets to AppliedLimits, treating the amount spent as the usage."""
    return [
        AppliedLimit(quota, name, Quantity.parse(entry["hard"]), nanos_of(entry["spent"]))
        for quota in quotas
        for name, entry in sorted(budget_metrics(quota, "status").items())
    ]


def _increase(
    own: AppliedLimit, before: int, more: int, others: Sequence[AppliedLimit], *, is_budget: bool
) -> Increase:
    after = Quantity(before + more, own.limit.format if before else format_of(own.metric))
    new, old, added, used = _texts(own, after, before, abs(more), own.used_nanos, is_budget=is_budget)
    added_nanos = max(0, after.nanos - own.used_nanos)
    unit = "" if own.metric == COST else " in hours"
    subject = metric_word(own.name) + (f" budget{unit}" if is_budget else "")
    rate = " per hour" if own.metric == COST and not is_budget else ""
    sharing = ", shared by all of the quota's namespaces" if own.shared else ""
    text = _change_text(more, old, new + rate, added) + sharing
    other_limits = [_other_limit(own, other, added_nanos, is_budget=is_budget) for other in others]
    shortfall = _still_spent(own, after) if is_budget else _still_exceeded(own, after)
    return Increase(subject, text, used, other_limits, is_budget, shortfall)


def _change_text(sign: int, old: str, new: str, difference: str) -> str:
    return f"from {old} to {new} ({difference} {'more' if sign > 0 else 'less'})" if sign else f"stays at {new}"


def _texts(of: AppliedLimit, limit: Quantity, *amounts: int, is_budget: bool) -> list[str]:
    """Formats a limit and amounts in nanos. Budgets and money look as they do on the bill."""
    values = (limit.nanos, *amounts)
    texts = in_one_unit(of.name, limit, *amounts)
    if of.metric == COST:
        currency = currency_of(of.quota)
        # A small hourly cost needs more decimals than two.
        return [
            money_text(nanos, currency) if is_budget or nanos >= NANOS else text + unit_suffix(COST, currency)
            for nanos, text in zip(values, texts, strict=True)
        ]
    is_plain = is_budget and not is_size(of.metric) and limit.format != "BinarySI"
    return list(map(PlainUnit.of(of.metric).text, values)) if is_plain else texts


def _still_spent(own: AppliedLimit, after: Quantity) -> str:
    (budget,) = (budget for budget in applied_budgets([own.quota]) if budget.name == own.name)
    raised = replace(budget, use=replace(budget.use, hard=NanoHours(after.nanos)))
    if not raised.use.is_exhausted:
        return ""
    return f"With the grant, the {metric_noun(own.name, before='budget')} is still spent. {raised.forecast}."


def _still_exceeded(own: AppliedLimit, after: Quantity) -> str:
    raised = replace(own, limit=after)
    return f"With the grant, the limit is still exceeded. {raised.summary}." if raised.level == "over" else ""


def _other_limit(own: AppliedLimit, other: AppliedLimit, added_nanos: int, *, is_budget: bool) -> OtherLimit:
    hard, _, left, wanted = _texts(
        other, other.limit, other.used_nanos, other.left_nanos, added_nanos, is_budget=is_budget
    )
    name = f"{'the shared quota' if other.shared else 'the quota'} {other.quota_name}"
    if added_nanos <= other.left_nanos:
        return OtherLimit(f"At present, {name} has {left} of {hard} left.", enough=True)
    if other.only_warns:
        return OtherLimit(f"At present, {name} has {left} of {hard} left, but it only warns.", enough=True)
    text = f"With the grant, {own.quota_name} has {wanted} left, but {name} has {left} of {hard} left."
    return OtherLimit(text, enough=False)


def _shorter_lifetimes(others: Sequence[RawAppliedQuota], days: int) -> Iterator[OtherLimit]:
    for quota in others:
        if (most := quota["status"].get("clusterLifetimeDays", days)) < days:
            name = quota_name_of(quota)
            yield OtherLimit(f"The quota {name} still deletes clusters after {most} days.", enough=False)


def _earlier_deletions(quotas: Sequence[RawAppliedQuota]) -> Iterator[OtherLimit]:
    if text := deletion_text(quotas):
        falls_short = any(budget.deletes_clusters and budget.falls_short for budget in applied_budgets(quotas))
        yield OtherLimit(f"{text}, whatever their age.", enough=not falls_short)


def _nanos(terms: ReadOnlyObject, path: Sequence[str]) -> dict[str, int]:
    amounts = dict_at(terms, *path).items()
    return {canonical_name(metric): parsed_nanos(text) or 0 for metric, text in amounts}
