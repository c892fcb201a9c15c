"""Computes the answer to "Would it fit?": what is missing in which quota, and which machine types might fit."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from apis.garden.v1beta1.amounts import exact_text, in_one_unit
from apis.garden.v1beta1.cloudprofile import MACHINE_PRICE
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import COST, format_of
from apis.garden.v1beta1.refusal_causes import TooFastForBudget, refusal_message, shortages_of
from apis.meta.types.quantity import NANOS, Quantity, coerce, nanos_of
from apis.meta.values import Object
from quotaapi.console.headroom import Headroom
from quotaapi.console.limits import AppliedBudget, AppliedLimit, applied_budgets, applied_limits

_MACHINE_FIELDS: Final = {"gpu": "gpu", "cpu": "cpu", "memory": "memory", COST: MACHINE_PRICE}
"""The metrics that depend on the machine type, and its fields for them."""


@dataclass(frozen=True, slots=True)
class Need:
    """The amount that a cluster or claim would add to the usage of a limit, in nanos."""

    of: AppliedLimit
    nanos: int

    @property
    def missing(self) -> int:
        """The nanos by which the limit would have to be raised."""
        limit = self.of
        return max(0, limit.used_nanos + self.nanos - limit.limit.nanos) if self.nanos > 0 else 0

    def texts(self) -> dict[str, str]:
        """Returns `hard`, `left`, `needs` and `missing` in one unit."""
        hard, _, left, needs, missing = self.of.texts(self.nanos, self.missing)
        return {"hard": hard, "left": left, "needs": needs, "missing": missing}

    def to_ask(self) -> str:
        """Returns the missing amount as an exact quantity, for a request."""
        text = self.texts()["missing"]
        return exact_text(Quantity(self.missing, self.of.limit.format)) if "~" in text else text


def lacking(quota: Object, now: datetime) -> Object:
    """Returns the terms of a request for what an AppliedQuota is known to lack.

    That is what a limit is exceeded by, and what a budget needs to last until it renews at the present rate.
    """
    over = (it for it in applied_limits([quota]) if it.level == "over")
    metrics = {
        it.name: exact_text(Quantity(it.used_nanos - it.limit.nanos, it.limit.format))
        for it in over
    }
    budgets = {}
    end = {}
    for it in applied_budgets([quota], now):
        use = it.use
        seconds = int(((it.renews or it.now) - it.now).total_seconds())
        if (missing := use.spent + use.rate * seconds // 3600 - use.hard) > 0:
            # One unit more, because a budget that is spent exactly still refuses.
            budgets[it.name] = f"{missing // use.unit.nanos + 1}{'Gi' * use.is_size}"
            end = {"until": f"{it.renews - timedelta(days=1):%Y-%m-%d}"} if it.renews else {}
    return {"metrics": metrics, "budget": {"metrics": budgets}, **end}


def needs_of_review(review: Object, applied: Sequence[Object]) -> list[Need]:
    """Returns the needs in a QuotaReview's status. The AppliedQuotas only add whom to ask."""
    specs = {quota_of(each): each["spec"] for each in applied}
    found = []
    for each in review.get("quotas", ()):
        reference = {"namespace": each["namespace"], "name": each["name"]}
        spec = specs.get((each["namespace"], each["name"]), {})
        quota = {"spec": spec | {"quotaRef": reference, "scope": each["scope"]}}
        metrics = each["metrics"]
        status = {key: {name: metrics[name][key] for name in metrics} for key in ("hard", "used")}
        found += [
            Need(limit, nanos_of(metrics[limit.name]["requested"]))
            for limit in applied_limits([quota | {"status": status}])
        ]
    return found


def headroom_of_review(review: Object, applied: Sequence[Object]) -> Headroom:
    """Returns those of the AppliedQuotas that the reviewed cluster is charged on."""
    charged = {(each["namespace"], each["name"]) for each in review.get("quotas", ())}
    return Headroom((), [each for each in applied if quota_of(each) in charged], ())


def refusing_budgets(review: Object, headroom: Headroom) -> list[AppliedBudget]:
    """Returns the spent budgets among the causes of a QuotaReview."""
    named = {(it.quota, it.metric) for it in shortages_of(review.get("causes", ()))}
    return [it for it in headroom.spent if (quota_of(it.quota), it.metric) in named]


def too_fast(review: Object) -> list[str]:
    """Returns a sentence for each budget that the object of a QuotaReview would spend within a minute."""
    shortages = shortages_of(review.get("causes", ()))
    return [refusal_message([it]) for it in shortages if isinstance(it, TooFastForBudget)]


def allowed_types(types: Iterable[Object], headroom: Headroom) -> list[Object]:
    """Returns the machine types that the quotas allow, and that need nothing of a spent budget."""
    names = headroom.machine_types
    spent = [each.metric for each in headroom.spent]
    return [
        each
        for each in types
        if (names is None or each["name"] in names) and not any(map(resources_of(each).get, spent))
    ]


def deciding(needs: Iterable[Need]) -> list[Need]:
    """Returns one need for each metric that changes: that in the quota with the least room. Shortages come first."""
    found: dict[str, Need] = {}
    for need in sorted(needs, key=lambda it: (-it.missing, it.of.left_nanos)):
        if need.nanos:
            found.setdefault(need.of.metric, need)
    return sorted(found.values(), key=lambda it: (not it.missing, it.of.metric))


def shortages(needs: Iterable[Need]) -> dict[str, list[Need]]:
    """Returns the needs that do not fit, by the name of their quota."""
    found: dict[str, list[Need]] = {}
    for need in needs:
        if need.missing:
            found.setdefault(need.of.quota_name, []).append(need)
    return found


def candidates(
    needs: Sequence[Need], types: Sequence[Object], chosen: Object, machines: int
) -> list[Object]:
    """Returns the machine types for which the limits have room in place of `chosen`, the most similar first.

    This only narrows the search: the API decides, since it also knows limit ranges and policies.
    """
    old = resources_of(chosen)

    def fits(new: Mapping[str, int]) -> bool:
        change = {metric: (new[metric] - old[metric]) * machines for metric in old}
        return not any(Need(it.of, it.nanos + change.get(it.of.metric, 0)).missing for it in needs)

    def distance(machine: Object) -> list[int]:
        return [abs(nanos - old[metric]) for metric, nanos in resources_of(machine).items()]

    others = (each for each in types if each["name"] != chosen["name"])
    return sorted((each for each in others if fits(resources_of(each))), key=distance)


def resources_of(machine: Object) -> dict[str, int]:
    """Returns the nanos that one machine of a CloudProfile's type is charged, by metric."""
    return {
        metric: nanos_of(coerce(machine.get(field, 0)) or "0")
        for metric, field in _MACHINE_FIELDS.items()
    }


def machine_facts(machine: Object) -> str:
    """Describes a machine type, as in "4 CPUs, 61Gi, 1 GPU, 0.9 per hour"."""
    nanos = resources_of(machine)
    text = {
        metric: in_one_unit(metric, Quantity(amount, format_of(metric)))[0]
        for metric, amount in nanos.items()
    }
    cpus, gpus = (f"{text[it]} {it.upper()}{'s' * (nanos[it] != NANOS)}" for it in ("cpu", "gpu"))
    price = f"{text[COST]} per hour" if MACHINE_PRICE in machine else ""
    return ", ".join(filter(None, (cpus, text["memory"], gpus if nanos["gpu"] else "", price)))
