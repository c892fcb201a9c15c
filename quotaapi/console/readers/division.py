"""Reads trees of parent and child quotas.

For each quota, a tree contains the limits, the usage, and the amounts given to child quotas.

The server computes all amounts. They are read from the parent's UsageReport, because a department admin isn't
allowed to read the parent Quota itself.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from apis.garden.v1beta1.common.amounts import PlainUnit, in_one_unit, parsed_nanos
from apis.garden.v1beta1.common.fields import is_counting
from apis.garden.v1beta1.common.metric_names import canonical_name
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.quota import parent_of
from apis.garden.v1beta1.quotas.quota_fields import DEFAULT_WARN_AT_PERCENT, Scope
from apis.garden.v1beta1.reports.groupings import BY_QUOTA
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.garden.v1beta1.wire.usagereport import RawLimit
from apis.meta.types.quantity import Format, Quantity, nanos_of
from quotaapi.console.client.calls import if_readable
from quotaapi.console.model.usage_values import UsageReport, UsageRow
from quotaapi.console.readers import quota_reader
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage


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
    def key(self) -> tuple[str, bool]:
        """The canonical metric name, and whether this is a budget. Budgets of different periods share a column."""
        return canonical_name(self.metric), bool(self.period)

    @property
    def percent(self) -> int:
        """The percentage of the limit that is in use, rounded down."""
        if not self.used:
            return 0
        return self.used * 100 // self.limit.nanos if self.limit.nanos else 100

    def text(self, nanos: int) -> str:
        """Formats one of the amounts in a unit that suits the limit and its usage."""
        declared = self.per_namespace or self.limit
        if self.period:
            return PlainUnit.of(self.metric, in_bytes=declared.format == "BinarySI").text(nanos)
        return in_one_unit(self.metric, declared, nanos, self.used or 0)[1]


@dataclass(frozen=True, slots=True)
class Branch:
    """One quota in a quota tree. The root has a `depth` of 0.

    `quota` has only the fields that a UsageReport shows. `namespaces` is the number of namespaces that it covers.
    """

    key: QuotaRef
    depth: int
    quota: RawQuota
    namespaces: int
    warn_at_percent: int
    limits: Sequence[DividedLimit]
    usage: UsageRow

    @property
    def name(self) -> str:
        return str(self.key)

    @property
    def is_stranded(self) -> bool:
        """Whether this is a child quota that applies to no namespace."""
        return self.depth > 0 and self.namespaces == 0 and not is_counting(self.quota)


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

        Every budget gets a column, but a limit only gets one if a parent quota has it.
        """
        found: dict[tuple[str, bool], DividedLimit] = {}
        for branch in self.branches:
            for limit in branch.limits:
                if limit.given is not None or limit.period:
                    found.setdefault(limit.key, limit)
        return list(found.values())


async def read_trees(asker: quota_reader.Asker, quotas: Sequence[RawQuota]) -> list[Tree]:
    """Returns the quota trees that the given Quotas belong to.

    A Quota belongs to a tree if it has a parent or children.

    Trees that the user may not read are left out. Raises KubeError.
    """
    known = {QuotaRef.to(quota): quota for quota in quotas}
    keys = set(filter(None, map(parent_of, quotas)))
    # If the quotas of all namespaces were listed, the children's references already include every parent.
    if not asker.everywhere or len(quotas) == 1:
        keys.update(key for key, quota in known.items() if quota["spec"]["scope"] == Scope.SHARED)
    trees = [await read_tree(asker, key) for key in sorted(keys)]
    divided = [tree for tree in trees if tree and len(tree.branches) > 1]
    below = {branch.key for tree in divided for branch in tree.branches[1:]}
    return [tree for tree in divided if tree.root.key not in below]


async def read_tree(asker: quota_reader.Asker, key: QuotaRef) -> Tree | None:
    """Returns the tree rooted at one quota, even if it has no children.

    Returns None if the user may not read it. Raises KubeError.
    """
    report = await if_readable(read_usage(asker, UsageQuery(BY_QUOTA, quota=key)))
    trees = trees_of(report) if report else ()
    return next((tree for tree in trees if tree.root.key == key), None)


def trees_of(report: UsageReport) -> list[Tree]:
    """Arranges the quotas of a report that is grouped by quota in trees. Each quota is in exactly one tree."""
    rows = {QuotaRef.to(row.body["quota"]): row for row in report.rows if "quota" in row.body}
    parents = {key: parent_of(row.body["quota"]) for key, row in rows.items()}
    if report.quota_ref in parents:
        parents[report.quota_ref] = None
    trees: list[list[Branch]] = []
    for key, depth in in_tree_order(parents):
        if depth == 0:
            trees.append([])
        trees[-1].append(_branch(key, depth, rows[key], report))
    return [Tree(branches, report.currency) for branches in trees]


def in_tree_order[KeyT](parents: Mapping[KeyT, KeyT | None]) -> Iterator[tuple[KeyT, int]]:
    """Yields each key once, with its depth, followed by its descendants. Siblings keep their order."""
    children: dict[KeyT | None, list[KeyT]] = {}
    for key, parent in parents.items():
        children.setdefault(parent, []).append(key)
    # Quotas whose parents form a cycle have no root, so any quota that remains starts a tree of its own.
    roots_first = sorted(parents, key=lambda key: parents[key] in parents)
    waiting = [(key, 0) for key in reversed(roots_first)]
    seen: set[KeyT] = set()
    while waiting:
        key, depth = waiting.pop()
        if key not in seen:
            seen.add(key)
            yield key, depth
            waiting += ((child, depth + 1) for child in reversed(children.get(key, ())))


def _branch(key: QuotaRef, depth: int, row: UsageRow, report: UsageReport) -> Branch:
    quota = row.body["quota"]
    return Branch(
        key=key,
        depth=depth,
        quota=quota,
        namespaces=row.body.get("namespaceCount", 0),
        warn_at_percent=quota["spec"].get("warnAtPercent", DEFAULT_WARN_AT_PERCENT),
        limits=[_limit(item, report, is_counted=not is_counting(quota)) for item in row.body.get("limits", ())],
        usage=row,
    )


def _limit(item: RawLimit, report: UsageReport, *, is_counted: bool) -> DividedLimit:
    # The amounts in a report have no suffix, so only its units say which of them are sizes.
    metric = canonical_name(item["metric"])
    unit = report.units.get(metric) or PlainUnit.of(metric)
    form: Format = "BinarySI" if unit.is_size else "DecimalSI"
    per_namespace = parsed_nanos(item.get("hardPerNamespace"))
    return DividedLimit(
        metric=item["metric"],
        period=item.get("period", ""),
        limit=Quantity(nanos_of(item["hard"]), form),
        per_namespace=None if per_namespace is None else Quantity(per_namespace, form),
        granted=nanos_of(item.get("granted", "0")),
        used=parsed_nanos(item.get("spent" if "period" in item else "used")) if is_counted else None,
        given=parsed_nanos(item.get("givenToChildren")),
        overcommitted_by=nanos_of(item.get("overcommittedBy", "0")),
    )
