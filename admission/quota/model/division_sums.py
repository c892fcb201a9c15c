"""Adds up the limits and budgets of child quotas, and compares the sums with their parent's.

This is the only place where these sums are computed. They are used by the warnings about quotas and grants,
and by the UsageReport that the plugin and the web UI display. Admission decisions don't use them: children
may add up to more than their parent, in which case the parent's own limit is reached first (`division.py`).

A quota's share is the maximum that all its namespaces may use together:

* A quota with `scope: project` counts once for each namespace that it selects.
* Grants count, for the parent as well as for its children. A grant on a quota with `scope: project` only counts
  while the quota selects the grant's namespace.
* Budgets are only added up if they have the same period.
* A child without a limit on a metric adds nothing to that metric's sum.
"""

from collections import Counter
from collections.abc import Sequence, Set
from dataclasses import dataclass, field

from admission.quota.model.usage import QuotaLimit, decode
from admission.quota.model.views import QuotaView
from apis.garden.v1beta1.quotas.period import Period
from apis.meta.storage.record import Grants


@dataclass(frozen=True, slots=True)
class Share:
    """A quota, together with the namespaces and grants that determine how much it allows in total.

    `namespaces` are the namespaces that it selects, which only matter for `scope: project`. `grants` are
    keyed by the `namespace/name` of their QuotaRequests.
    """

    quota: QuotaView
    namespaces: Set[str] = frozenset()
    grants: Grants = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class DivisionSum:
    """Compares one limit or budget of a parent quota with the sum of its children's amounts.

    `declared` is the amount in the parent's spec. `total` is the amount that all the parent's namespaces may
    use together. `granted` is the part of `total` that comes from grants. `given` is the sum of the
    children's totals. `period` is the budget's period, or None for a limit. All amounts are in nanos (10^-9).
    """

    declared: QuotaLimit[int]
    period: Period | None
    total: int
    granted: int
    given: int

    @property
    def overcommitted(self) -> int:
        """The amount by which the children together exceed the parent's total, or 0 if they don't."""
        return max(0, self.given - self.total)


def division_sums(parent: Share, children: Sequence[Share]) -> list[DivisionSum]:
    """Compares a parent quota with the sum of its children.

    The result has one entry for each of the parent's limits, followed by one for each metric in the parent's
    budget.
    """
    quota = parent.quota
    sums = _sums(parent, children, None)
    if quota.budget is not None:
        sums += _sums(parent, children, quota.budget.period)
    return sums


def _sums(parent: Share, children: Sequence[Share], period: Period | None) -> list[DivisionSum]:
    """Returns the sums of the budgets with this period, or those of the limits if it is None."""
    limits = _declared(parent.quota, period)
    given = {limit.metric: 0 for limit in limits}
    for child in children:
        copies = _copies(child)
        granted = _granted(child, period)
        for limit in _declared(child.quota, period):
            if limit.metric in given:
                given[limit.metric] += limit.nanos * copies + granted.get(limit.metric, 0)
    granted = _granted(parent, period)
    sums = []
    for limit in limits:
        total = limit.nanos * _copies(parent) + granted[limit.metric]
        sums.append(DivisionSum(limit, period, total, granted[limit.metric], given[limit.metric]))
    return sums


def _declared(quota: QuotaView, period: Period | None) -> Sequence[QuotaLimit[int]]:
    if period is None:
        return quota.limits
    return quota.budget.limits if quota.budget is not None and quota.budget.period is period else ()


def _copies(share: Share) -> int:
    return 1 if share.quota.scope.has_total else len(share.namespaces)


def _granted(share: Share, period: Period | None) -> Counter[str]:
    """Returns the nanos that grants add to each metric's budget, or to its limit if `period` is None."""
    granted = Counter[str]()
    for request, grant in share.grants.items():
        if share.quota.scope.has_total or request.partition("/")[0] in share.namespaces:
            granted.update(decode(grant.get("metrics" if period is None else "budget")))
    return granted
