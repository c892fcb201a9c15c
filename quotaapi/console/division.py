"""Reads trees of parent and child quotas.

For each quota, a tree contains the limits, the usage, and the amounts given to child quotas.

The server computes all amounts. They are read from the parent's UsageReport, because a department admin isn't
allowed to read the parent Quota itself.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import cast

from apis.garden.v1beta1.amounts import PlainUnit, in_one_unit, parsed_nanos
from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import canonical_name
from apis.garden.v1beta1.quota import DEFAULT_WARN_AT_PERCENT, Scope, parent_of
from apis.garden.v1beta1.usagereport import DESCENDANTS
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.garden.v1beta1.wire.usagereport import RawDescendant, RawSum, RawUsageReport
from apis.meta.types.quantity import Quantity, nanos_of
from apis.meta.values import ReadOnlyObject
from quotaapi.console import reader
from quotaapi.console.names import namespace_and_name


@dataclass(frozen=True, slots=True)
class DividedLimit:
    """A limit or a budget of one quota in a quota tree. Amounts are in nanos.

    * `period` is the period of a budget. It is empty if this is not a budget.
    * `limit` is the maximum for all of the quota's namespaces together.
    * `granted` is the part of `limit` that comes from approved quota requests.
    * `per_namespace` is None unless the quota has `scope: project`.
    * `used` is None if the usage is unknown.
    * `given` is the amount given to child quotas, or None if there are no children.
    """

    metric: str
    period: str
    limit: Quantity
    per_namespace: Quantity | None
    granted: int
    used: int | None
    given: int | None
    overcommitted_by: int

    @property
    def key(self) -> tuple[str, str]:
        """The canonical metric name and the period. This key is used to find the matching limit in other quotas."""
        return canonical_name(self.metric), self.period

    @property
    def percent(self) -> int:
        """The percentage of the limit that is in use, rounded down."""
        if not self.used:
            return 0
        return self.used * 100 // self.limit.nanos if self.limit.nanos else 100

    def text(self, nanos: int) -> str:
        """Formats one of the amounts in the unit of the limit."""
        declared = self.per_namespace or self.limit
        if self.period:
            return PlainUnit.of(self.metric, in_bytes=declared.format == "BinarySI").text(nanos)
        return in_one_unit(self.metric, declared, nanos)[1]


@dataclass(frozen=True, slots=True)
class Branch:
    """One quota in a quota tree. The root has a `depth` of 0.

    `quota` is None for a root whose Quota object the user may not read. `namespaces` is the number of
    namespaces that a child quota covers.
    """

    key: reader.QuotaKey
    depth: int
    quota: ReadOnlyObject | None
    namespaces: int
    warn_at_percent: int
    limits: Sequence[DividedLimit]

    @property
    def name(self) -> str:
        return "/".join(self.key)


@dataclass(frozen=True, slots=True)
class Tree:
    """A quota and its descendants. `branches` lists them in depth-first order."""

    branches: Sequence[Branch]
    currency: str = ""

    @property
    def root(self) -> Branch:
        return self.branches[0]

    @property
    def columns(self) -> list[DividedLimit]:
        """The limits and budgets that get a column when the tree is shown as a table.

        Only the limits and budgets of parent quotas get a column. If several parents limit the same metric,
        their limits share a column. Budgets share a column if they have the same metric and period.
        """
        found: dict[tuple[str, str], DividedLimit] = {}
        for branch in self.branches:
            for limit in branch.limits:
                if limit.given is not None:
                    found.setdefault(limit.key, limit)
        return list(found.values())


async def read_trees(asker: reader.Asker, quotas: Sequence[RawQuota]) -> list[Tree]:
    """Returns the quota trees that the given Quotas belong to.

    A Quota belongs to a tree if it has a parent or children.

    Trees that the user may not read are left out. Raises KubeError.
    """
    known = {namespace_and_name(quota): quota for quota in quotas}
    keys = set(filter(None, map(parent_of, quotas)))
    # If the quotas of all namespaces were listed, the children's references already include every parent.
    if not asker.everywhere or len(quotas) == 1:
        keys.update(key for key, quota in known.items() if quota["spec"]["scope"] == Scope.SHARED)
    reports = await _reports(asker, sorted(keys))
    divided = [report for report in reports if report.get(DESCENDANTS)]
    below = {namespace_and_name(child) for report in divided for child in report[DESCENDANTS]}
    return [
        _tree(report, known.get(quota_of(report)))
        for report in divided
        if quota_of(report) not in below
    ]


async def read_tree(asker: reader.Asker, key: reader.QuotaKey) -> Tree | None:
    """Returns the tree rooted at one quota, even if it has no children, or None if the user may not read it.
    Raises KubeError.
    """
    reports = await _reports(asker, [key])
    return _tree(reports[0], None) if reports else None


async def _reports(asker: reader.Asker, keys: Sequence[reader.QuotaKey]) -> list[RawUsageReport]:
    return cast("list[RawUsageReport]", await reader.reports(asker, keys, include=DESCENDANTS))


def _tree(report: RawUsageReport, quota: RawQuota | None) -> Tree:
    root = _branch(quota_of(report), 0, quota, report)
    return Tree([root, *_below(root, report.get(DESCENDANTS, ()))], currency_of(report))


def _below(parent: Branch, descendants: Sequence[RawDescendant]) -> Iterator[Branch]:
    for child in descendants:
        if parent_of(child) == parent.key:
            branch = _branch(
                namespace_and_name(child),
                parent.depth + 1,
                dict(child),
                child,
                child.get("namespaces", 0),
            )
            yield branch
            yield from _below(branch, descendants)


def _branch(
    key: reader.QuotaKey,
    depth: int,
    quota: ReadOnlyObject | None,
    reported: RawUsageReport | RawDescendant,
    namespaces: int = 0,
) -> Branch:
    """Builds the Branch for one quota. `reported` is either a UsageReport or one of the descendants listed in it."""
    return Branch(
        key=key,
        depth=depth,
        quota=quota,
        namespaces=namespaces,
        warn_at_percent=reported["spec"].get("warnAtPercent", DEFAULT_WARN_AT_PERCENT),
        limits=[_limit(item) for item in reported.get("sums", ())],
    )


def _limit(item: RawSum) -> DividedLimit:
    per_namespace = item.get("limitPerNamespace")
    return DividedLimit(
        metric=item["metric"],
        period=item.get("period", ""),
        limit=Quantity.parse(item["limit"]),
        per_namespace=None if per_namespace is None else Quantity.parse(per_namespace),
        granted=nanos_of(item.get("granted", "0")),
        used=parsed_nanos(item.get("used")),
        given=parsed_nanos(item.get("givenToChildren")),
        overcommitted_by=nanos_of(item.get("overcommittedBy", "0")),
    )
