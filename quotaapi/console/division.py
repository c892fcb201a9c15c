"""Reads the trees of divided quotas: each quota's limits, its usage, and how much it has given to its children.

The server computes all amounts. They come from the parent's UsageReport, because a department admin may not read the
parent itself.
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
from apis.garden.v1beta1.wire.usagereport import RawDescendant, RawSum, RawUsageReport
from apis.meta.types.quantity import Quantity, nanos_of
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.names import namespace_and_name


@dataclass(frozen=True, slots=True)
class DividedLimit:
    """A limit or a budget of a quota in a tree. Amounts are in nanos. `period` is that of a budget, and "" for a limit.

    `limit` is for all the quota's namespaces together, and includes `granted`. `per_namespace` is None unless the quota
    has scope `project`. `used` is None if it is unknown, and `given` is None if the quota has no children.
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
        """The canonical metric and the period, which identify the same limit in other quotas."""
        return canonical_name(self.metric), self.period

    @property
    def percent(self) -> int:
        """How much of the limit is used, rounded down."""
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
    """A quota in a tree, whose root has the `depth` 0.

    `quota` is None for a root whose Quota the person may not read. `namespaces` is the number of namespaces of a child.
    """

    key: reader.QuotaKey
    depth: int
    quota: Object | None
    namespaces: int
    warn_at_percent: int
    limits: Sequence[DividedLimit]

    @property
    def name(self) -> str:
        return "/".join(self.key)


@dataclass(frozen=True, slots=True)
class Tree:
    """A quota and its descendants. In `branches`, each quota is followed by its own descendants."""

    branches: Sequence[Branch]
    currency: str = ""

    @property
    def root(self) -> Branch:
        return self.branches[0]

    @property
    def columns(self) -> list[DividedLimit]:
        """The columns of a table: one limit or budget for each metric and period that a parent in the tree restricts."""
        found: dict[tuple[str, str], DividedLimit] = {}
        for branch in self.branches:
            for limit in branch.limits:
                if limit.given is not None:
                    found.setdefault(limit.key, limit)
        return list(found.values())


async def read_trees(asker: reader.Asker, quotas: Sequence[Object]) -> list[Tree]:
    """Returns the trees of the Quotas and of their parents, as far as the user may read them. Raises KubeError."""
    known = {namespace_and_name(quota): quota for quota in quotas}
    keys = set(filter(None, map(parent_of, quotas)))
    # In a list of all namespaces, the children have named every parent.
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
    """Returns the tree of one quota, even without children, or None if it may not be read. Raises KubeError."""
    reports = await _reports(asker, [key])
    return _tree(reports[0], None) if reports else None


async def _reports(asker: reader.Asker, keys: Sequence[reader.QuotaKey]) -> list[RawUsageReport]:
    return cast("list[RawUsageReport]", await reader.reports(asker, keys, include=DESCENDANTS))


def _tree(report: RawUsageReport, quota: Object | None) -> Tree:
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
    quota: Object | None,
    reported: RawUsageReport | RawDescendant,
    namespaces: int = 0,
) -> Branch:
    """Decodes a quota's part of a report: `reported` is the UsageReport itself, or one of its descendants."""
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
