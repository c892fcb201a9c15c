"""The trees of divided quotas: what each parent has, what it has given away, and what is used.

All of it comes from the parents' UsageReports, since the head of a department may not read her parent itself.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from apis.garden.v1beta1.amounts import in_one_unit
from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.budget import Period
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.quota import Scope, parent_of
from apis.garden.v1beta1.usagereport import DESCENDANTS
from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.limits import (
    AppliedBudget,
    AppliedLimit,
    applied_budgets,
    applied_limits,
    as_whole,
    declared_budgets,
    is_shared,
)
from quotaapi.console.names import canonical, key_of


@dataclass(frozen=True, slots=True)
class Allotment:
    """A limit or a budget, in nanos. `period` is that of a budget, and "" for a limit.

    `used` is None if it is unknown, and `given` if the quota has no children. `text` formats any of the amounts.
    """

    name: str
    period: str
    hard: int
    used: int | None
    text: Callable[[int], str]
    given: int | None = None

    @property
    def key(self) -> tuple[str, str]:
        """The canonical metric and the period. Only amounts with equal keys can be added."""
        return canonical(self.name), self.period

    @property
    def excess(self) -> int:
        """The nanos by which the children add up to more than the quota has."""
        return max(0, (self.given or 0) - self.hard)


@dataclass(frozen=True, slots=True)
class Branch:
    """A quota in a tree, whose root has the `depth` 0."""

    quota: Object
    depth: int
    allotments: Sequence[Allotment]


@dataclass(frozen=True, slots=True)
class Tree:
    """A Quota, and the `descendants` and `currency` of its UsageReport."""

    root: Object
    descendants: Sequence[Object]
    currency: str = ""

    def branches(self, now: datetime) -> list[Branch]:
        """Returns all quotas, each followed by its descendants."""
        return list(self._below(self.root, 0, now))

    def _below(self, quota: Object, depth: int, now: datetime) -> Iterator[Branch]:
        children = [each for each in self.descendants if parent_of(each) == key_of(quota)]
        given = Counter[tuple[str, str]]()
        for child in children:
            times = 1 if is_shared(child) else child["namespaces"]
            given.update({it.key: it.hard * times for it in _allotments(child, now)})
        own = _allotments(quota, now)
        yield Branch(
            quota, depth, [replace(it, given=given[it.key]) for it in own] if children else own
        )
        for child in children:
            yield from self._below(child, depth + 1, now)


async def read_trees(asker: reader.Asker, quotas: Sequence[Object]) -> list[Tree]:
    """Returns the trees of the Quotas and of their parents, as far as the user may read them. Raises KubeError."""
    known = {key_of(each): each for each in quotas}
    keys = set(filter(None, map(parent_of, quotas)))
    # In a list of all namespaces, the children have named every parent.
    if not asker.everywhere or len(quotas) == 1:
        keys.update(key for key, each in known.items() if each["spec"]["scope"] == Scope.SHARED)
    reports = await reader.reports(asker, sorted(keys), include=DESCENDANTS)
    found = {quota_of(each): each[DESCENDANTS] for each in reports if each.get(DESCENDANTS)}
    below = {key_of(each) for descendants in found.values() for each in descendants}
    return [
        Tree(root, descendants, currency_of(*reports))
        for key, descendants in found.items()
        if key not in below and (root := known.get(key) or await reader.from_report(asker, key))
    ]


async def read_tree(asker: reader.Asker, key: reader.QuotaKey) -> Tree | None:
    """Returns the tree of one quota, even without children, or None if it may not be read. Raises KubeError."""
    for report in await reader.reports(asker, [key], include=DESCENDANTS):
        if root := await reader.from_report(asker, key):
            return Tree(root, report.get(DESCENDANTS, ()), currency_of(report))
    return None


def _allotments(quota: Object, now: datetime) -> list[Allotment]:
    whole, period = as_whole(quota), text_at(quota, "spec", "budget", "period") or Period.MONTH
    counted = applied_budgets([whole], now)
    budgets = counted or declared_budgets(whole, now)
    return [
        *(_limit(it, quota) for it in applied_limits([whole])),
        *(_budget(it, period, is_counted=bool(counted)) for it in budgets),
    ]


def _limit(it: AppliedLimit, quota: Object) -> Allotment:
    used = it.used_nanos if it.shared else nanos_of(text_at(quota, "charged", it.metric) or "0")
    name, limit = it.name, it.limit
    return Allotment(name, "", limit.nanos, used, lambda nanos: in_one_unit(name, limit, nanos)[1])


def _budget(it: AppliedBudget, period: str, *, is_counted: bool) -> Allotment:
    spent = it.use.spent if is_counted else None
    return Allotment(it.name, period, it.use.hard, spent, it.use.unit.text)
