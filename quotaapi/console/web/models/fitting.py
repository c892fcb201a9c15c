"""Computes the answer for the "Would it fit?" form.

The form describes a Gardener cluster, pods or other amounts. The server checks it in a QuotaReview, and this
module interprets the result. The answer says by how much each quota would be exceeded, and which other
machine types might fit.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final, cast

from apis.garden.v1beta1.common.amounts import exact_text, in_one_unit, is_size, parsed_nanos
from apis.garden.v1beta1.common.fields import Action, action_of, quota_of
from apis.garden.v1beta1.common.metric_names import COST, format_of
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.cloudprofile import MACHINE_PRICE
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.types.quantity import NANOS, Quantity, coerce, nanos_of, text_of
from apis.meta.types.units import spent_during, to_nano_hours
from apis.meta.values import Object
from quotaapi.console.model.headroom import Headroom
from quotaapi.console.model.limits import AppliedLimit, applied_budgets, applied_limits

_MEBI: Final = 2**20 * NANOS
_MACHINE_FIELDS: Final = {"gpu": "gpu", "cpu": "cpu", "memory": "memory", COST: MACHINE_PRICE}
"""Maps each metric that depends on the machine type to the corresponding field of a CloudProfile's machine type."""


@dataclass(frozen=True, slots=True)
class Need:
    """The amount (`nanos`) that a cluster or claim would add to the usage of one limit (`of`)."""

    of: AppliedLimit
    nanos: int
    is_enforced: bool = True

    @property
    def missing(self) -> int:
        """The amount, in nanos, by which the limit would have to be raised for the object to fit."""
        limit = self.of
        return max(0, limit.used_nanos + self.nanos - limit.limit.nanos) if self.nanos > 0 else 0

    @property
    def only_warns(self) -> bool:
        return action_of(self.of.quota) is Action.WARN or not self.is_enforced

    def texts(self) -> dict[str, str]:
        """Returns the amounts `hard`, `left`, `needs` and `missing`, formatted for display."""
        return _texts(self.of.name, self.of.limit, self.of.used_nanos, self.nanos)

    def to_ask(self) -> str:
        """Returns the missing amount as a quantity for a quota request. An odd size is rounded up to whole Mi."""
        text = self.texts()["missing"]
        if parsed_nanos(text) == self.missing:
            return text
        if is_size(self.of.metric):
            return text_of(self.missing + -self.missing % _MEBI, "BinarySI")
        return exact_text(Quantity(self.missing, self.of.limit.format))


def limit_texts(limit: ExceededLimit) -> dict[str, str]:
    """Like `Need.texts`, but for the cause of a refusal."""
    return _texts(limit.name, Quantity(limit.limited, limit.format), limit.used, limit.requested)


def _texts(metric: str, hard: Quantity, used: int, needed: int) -> dict[str, str]:
    amounts = max(0, hard.nanos - used), needed, max(0, used + needed - hard.nanos)
    texts = dict(zip(("hard", "left", "needs", "missing"), in_one_unit(metric, hard, *amounts), strict=True))
    # Under a limit such as 100G, the 64Gi that the user has entered would be hard to recognize.
    if texts["needs"].startswith("~") and is_size(metric) and needed % _MEBI == 0:
        texts["needs"] = text_of(needed, "BinarySI")
    return texts


def lacking(quota: RawAppliedQuota, now: datetime) -> Object:
    """Suggests the amounts for a request to raise an AppliedQuota.

    For each limit that is exceeded, it suggests the excess. For each budget, it suggests the extra amount
    needed to keep spending at the current rate until the budget renews.
    """
    over = (limit for limit in applied_limits([quota]) if limit.level == "over")
    metrics = {
        limit.name: exact_text(Quantity(limit.used_nanos - limit.limit.nanos, limit.limit.format)) for limit in over
    }
    budgets = {}
    end = {}
    for budget in applied_budgets([quota], now):
        use = budget.use
        seconds = int(((budget.renews or budget.now) - budget.now).total_seconds())
        missing = use.spent + to_nano_hours(spent_during(use.rate, seconds * 1000)) - use.hard
        if missing > 0 or use.is_exhausted:
            # Ask for one more unit, because a budget that is exactly spent still causes refusals.
            budgets[budget.name] = f"{missing // use.unit.nanos + 1}{'Gi' * use.is_size}"
            end = {"expirationTime": f"{budget.renews - timedelta(days=1):%Y-%m-%d}"} if budget.renews else {}
    return {"metrics": metrics, "budget": {"metrics": budgets}, **end}


def needs_of_review(review: Object, applied: Sequence[RawAppliedQuota]) -> list[Need]:
    """Returns a Need for each limit in a QuotaReview's status.

    All amounts come from the review. `applied` is only used to look up whom to contact about each quota.
    """
    specs: dict[QuotaRef, Any] = {quota_of(quota): quota["spec"] for quota in applied}
    found = []
    for reviewed in review.get("quotas", ()):
        reference = {"namespace": reviewed["namespace"], "name": reviewed["name"]}
        spec = specs.get(QuotaRef(reviewed["namespace"], reviewed["name"]), {})
        quota = {"spec": spec | {"quotaRef": reference, "scope": reviewed["scope"]}}
        metrics = reviewed["metrics"]
        status = {key: {name: metrics[name][key] for name in metrics} for key in ("hard", "used")}
        found += [
            Need(limit, nanos_of(metrics[limit.name]["requested"]))
            for limit in applied_limits([cast("RawAppliedQuota", quota | {"status": status})])
        ]
    return found


def headroom_of_review(review: Object, applied: Sequence[RawAppliedQuota]) -> Headroom:
    """Returns a Headroom whose `quotas` are the ones that the reviewed cluster would count against.

    They are picked from `applied`. The Headroom has no `limits`.
    """
    charged = {QuotaRef(quota["namespace"], quota["name"]) for quota in review.get("quotas", ())}
    return Headroom((), [quota for quota in applied if quota_of(quota) in charged], ())


def allowed_types(types: Iterable[Object], headroom: Headroom) -> list[Object]:
    """Returns the machine types that the quotas allow.

    If the budget for a metric is spent, the types that use that metric are left out.
    """
    names = headroom.machine_types
    spent = [budget.metric for budget in headroom.spent]
    return [
        machine
        for machine in types
        if (names is None or machine["name"] in names) and not any(map(resources_of(machine).get, spent))
    ]


def deciding(needs: Iterable[Need]) -> list[Need]:
    """Returns one Need for each metric whose usage would change.

    If several quotas limit the metric, the one with the least headroom is used, because it decides whether
    the object fits. A quota that only warns comes last. The Needs that exceed their limit come first.
    """
    found: dict[str, Need] = {}
    for need in sorted(
        needs, key=lambda candidate: (candidate.only_warns, -candidate.missing, candidate.of.left_nanos)
    ):
        if need.nanos:
            found.setdefault(need.of.metric, need)
    return sorted(found.values(), key=lambda need: (not need.missing, need.of.metric))


def candidates(needs: Sequence[Need], types: Sequence[Object], chosen: Object, machines: int) -> list[Object]:
    """Returns the machine types that could replace `chosen` without exceeding any limit.

    The most similar types come first. The API can still refuse any of them, because it also checks limit
    ranges and policies.
    """
    old = resources_of(chosen)
    denying = [need for need in needs if not need.only_warns]

    def fits(new: Mapping[str, int]) -> bool:
        change = {metric: (new[metric] - old[metric]) * machines for metric in old}
        return not any(Need(need.of, need.nanos + change.get(need.of.metric, 0)).missing for need in denying)

    def distance(machine: Object) -> list[int]:
        return [abs(nanos - old[metric]) for metric, nanos in resources_of(machine).items()]

    others = (machine for machine in types if machine["name"] != chosen["name"])
    return sorted((machine for machine in others if fits(resources_of(machine))), key=distance)


def resources_of(machine: Object) -> dict[str, int]:
    """Returns the quota usage of one machine of the given type, as a mapping from metric to nanos."""
    return {metric: nanos_of(coerce(machine.get(field, 0)) or "0") for metric, field in _MACHINE_FIELDS.items()}


def machine_facts(machine: Object) -> str:
    """Describes a machine type, as in "4 CPUs, 61Gi, 1 GPU, 0.9 per hour"."""
    nanos = resources_of(machine)
    text = {metric: in_one_unit(metric, Quantity(amount, format_of(metric)))[0] for metric, amount in nanos.items()}
    cpus, gpus = (f"{text[metric]} {metric.upper()}{'s' * (nanos[metric] != NANOS)}" for metric in ("cpu", "gpu"))
    price = f"{text[COST]} per hour" if MACHINE_PRICE in machine else ""
    return ", ".join(filter(None, (cpus, text["memory"], gpus if nanos["gpu"] else "", price)))
