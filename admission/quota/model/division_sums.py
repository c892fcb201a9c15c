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

from admission.quota.model.grants import granted_budget, granted_limits
from admission.quota.model.usage import QuotaLimit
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
    def key(self) -> tuple[str, Period | None]:
        """The canonical metric and the period.

        A child's amount only counts towards its parent's if both have the same key.
        """
        return self.declared.metric, self.period

    @property
    def overcommitted(self) -> int:
        """The amount by which the children together exceed the parent's total, or 0 if they don't."""
        return max(0, self.given - self.total)


def division_sums(parent: Share, children: Sequence[Share]) -> list[DivisionSum]:
    """Compares a parent quota with the sum of its children.

    The result has one entry for each of the parent's limits, followed by one for each metric in the parent's
    budget.
    """
    given = Counter[tuple[str, Period | None]]()
    for child in children:
        given.update({amount.key: amount.total for amount in division_sums(child, ())})
    quota = parent.quota
    copies = 1 if quota.scope.has_total else len(parent.namespaces)
    sums = []
    for declared, raised, period in _with_grants(quota, _effective_grants(parent)):
        granted = raised.nanos - declared.nanos
        total = declared.nanos * copies + granted
        sums.append(DivisionSum(declared, period, total, granted, given[declared.metric, period]))
    return sums


def _effective_grants(share: Share) -> Grants:
    if share.quota.scope.has_total:
        return share.grants
    return {request: grant for request, grant in share.grants.items() if request.partition("/")[0] in share.namespaces}


def _with_grants(quota: QuotaView, grants: Grants) -> list[tuple[QuotaLimit[int], QuotaLimit[int], Period | None]]:
    """Returns three values for each limit and budget: the declared amount, the amount with grants, and the period."""
    limits = zip(quota.limits, granted_limits(quota.limits, grants), strict=True)
    found: list[tuple[QuotaLimit[int], QuotaLimit[int], Period | None]] = [(*pair, None) for pair in limits]
    if quota.budget is not None and (raised := granted_budget(quota.budget, grants)) is not None:
        budgets = zip(quota.budget.limits, raised.limits, strict=True)
        found += [(*pair, quota.budget.period) for pair in budgets]
    return found
