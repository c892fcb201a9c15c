"""Answers "what is left" with one amount for each metric, however many quotas apply.

A cluster or claim needs room in every quota that selects its namespace, and in every quota of its binding. So the
quota with the least room sets what is left, and the answer can differ from one binding to the next.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from apis.garden.v1beta1.common import Action, action_of, quota_of
from apis.garden.v1beta1.metric_names import canonical_name
from apis.garden.v1beta1.quotarequest import is_granted
from apis.garden.v1beta1.secretbindings import quotas_of
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.values import Object
from quotaapi.console.limits import (
    AppliedBudget,
    AppliedLimit,
    applied_budgets,
    applied_limits,
    is_requestable,
)
from quotaapi.console.names import quota_name_of


@dataclass(frozen=True, slots=True)
class Headroom:
    """The room that a namespace has left through any of `bindings`, or without a binding if there are none.

    `quotas` are the AppliedQuotas that count, and `limits` has the tightest limit of each metric. If `closed` is set,
    the bindings admit nothing, because they are being deleted or wait for a quota.
    """

    bindings: Sequence[str]
    quotas: Sequence[Object]
    limits: Sequence[AppliedLimit]
    closed: bool = False

    @property
    def lifetime(self) -> tuple[int, str] | None:
        """The days that a cluster may live and the quota that sets them, or None if no quota does."""
        lifetimes = (
            (days, quota_name_of(quota))
            for quota in self.quotas
            if (days := quota["status"].get("clusterLifetimeDays"))
        )
        return min(lifetimes, default=None)

    @property
    def spent(self) -> list[AppliedBudget]:
        """The spent budgets that refuse requests. Their metrics cannot grow, whatever the limits have left."""
        denying = [quota for quota in self.quotas if action_of(quota) is Action.DENY]
        return [budget for budget in applied_budgets(denying) if budget.use.is_exhausted]

    @property
    def machine_types(self) -> list[str] | None:
        """The machine types that all quotas allow, or None if none of them restricts the types."""
        specs = (quota["spec"] for quota in self.quotas)
        allowed = [set(spec["machineTypes"]) for spec in specs if "machineTypes" in spec]
        return sorted(set.intersection(*allowed)) if allowed else None


def bindings_of(quota: Object) -> set[str]:
    """Returns the names of the bindings through which an AppliedQuota applies; none if it selects the namespace."""
    return set(quota["status"].get("bindings") or ())


def headroom_of(
    applied: Sequence[Object], binding: str = "", bindings: Iterable[Object] = ()
) -> Headroom:
    """Returns what is left through the binding of that name, or without a binding if the name is empty.

    `applied` and `bindings` are those of one namespace. The latter may be left out if they cannot be read.
    """
    quotas = [each for each in applied if binding in bindings_of(each) or not bindings_of(each)]
    tightest: dict[str, AppliedLimit] = {}
    # Of two limits with equal room the shared one is named, because raising the other would not help.
    for each in sorted(applied_limits(quotas), key=lambda it: (it.left_nanos, not it.shared)):
        tightest.setdefault(each.metric, each)
    existing = {quota_of(each) for each in applied}
    closed = any(
        binding in each["status"].get("terminatingBindings", ()) for each in quotas
    ) or any(
        "deletionTimestamp" in each["metadata"] or not existing.issuperset(quotas_of(each))
        for each in bindings
        if each["metadata"]["name"] == binding
    )
    limits = [tightest[metric] for metric in sorted(tightest)]
    return Headroom([binding] if binding else [], quotas, limits, closed)


def headroom_by_binding(
    applied: Sequence[Object], bindings: Sequence[Object] = ()
) -> list[Headroom]:
    """Returns what is left in one namespace, with as few answers as its quotas permit.

    Bindings with the same quotas share an answer. If there are several answers, the metrics that are limited only
    for the whole namespace come last, in one without bindings.
    """
    names = {each["metadata"]["name"] for each in bindings}.union(*map(bindings_of, applied))
    groups: defaultdict[object, list[Headroom]] = defaultdict(list)
    for name in sorted(names):
        one = headroom_of(applied, name, bindings)
        groups[one.closed, *map(quota_of, one.quotas)].append(one)
    found = [
        replace(group[0], bindings=[one.bindings[0] for one in group]) for group in groups.values()
    ]
    if not applied or (len(found) == 1 and not found[0].closed):
        return found if applied else []
    bound = {each.metric for each in applied_limits(filter(bindings_of, applied))}
    found = [replace(one, limits=[it for it in one.limits if it.metric in bound]) for one in found]
    rest = headroom_of(applied)
    if any(not one.closed for one in found):
        rest = replace(rest, limits=[it for it in rest.limits if it.metric not in bound])
    return [*found, rest] if rest.limits or not found else found


def quota_to_request(found: Iterable[Headroom]) -> str:
    """Returns the quota that a namespace most likely needs more of, as `namespace/name`, or "" if none can be raised.

    Of the limits that set the remaining quota, and of the budgets, it takes the one that is closest to its end.
    """
    usable = [headroom for headroom in found if not headroom.closed]
    restrictions: list[AppliedLimit | AppliedBudget] = []
    for headroom in usable:
        restrictions += (*headroom.limits, *applied_budgets(headroom.quotas))
    restrictions.sort(key=lambda restriction: restriction.percent, reverse=True)
    quotas = [restriction.quota for restriction in restrictions]
    quotas += (quota for headroom in usable for quota in headroom.quotas)
    return next((quota_name_of(quota) for quota in quotas if is_requestable(quota)), "")


def grants_of(headroom: Headroom, requests: Iterable[RawQuotaRequest]) -> list[RawQuotaRequest]:
    """Returns the granted QuotaRequests that raise the limits in `headroom`, the first to end first."""
    quotas = set(map(quota_of, headroom.quotas))
    metrics = {each.metric for each in headroom.limits}

    def counts(request: RawQuotaRequest) -> bool:
        raised = request["status"].get("granted", {}).get("metrics")
        return not raised or not metrics.isdisjoint(map(canonical_name, raised))

    found = (each for each in requests if is_granted(each) and quota_of(each) in quotas)
    return sorted(
        filter(counts, found), key=lambda it: it["status"]["granted"].get("until", "never")
    )
