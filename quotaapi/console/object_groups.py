"""Reads the current usage grouped by workload, creator or label. The server computes the sums."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, cast

from apis.garden.v1beta1.bill import GROUPS, GROUPS_REMAINDER, GROUPS_TOTAL
from apis.garden.v1beta1.wire.bill import RawGroup, RawInUse, RawSumOfGroups
from apis.garden.v1beta1.wire.usagereport import RawUsageReport
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import PRESENT, BillQuery, ObjectGrouping, read_bill, scope_of
from quotaapi.console.charged import nanos_by_metric
from quotaapi.console.reader import Asker
from quotaapi.console.reads import ReportsRead
from quotaapi.console.usage_reports import usage_path

MAX_GROUPS: Final = 1000


@dataclass(frozen=True, slots=True)
class ObjectGroup:
    """The total usage of the objects that share a workload, a creator or a label value.

    `name` is empty for the objects that have no such value. Amounts are in nanos. `count` also includes
    finished and gated pods, which are neither running nor pending. A total or a remainder has no name, and is
    the sum of `group_count` groups.
    """

    name: str
    count: int
    charged: Mapping[str, int]
    running: Mapping[str, int]
    pending: Mapping[str, int]
    running_count: int
    pending_count: int
    group_count: int = 1


@dataclass(frozen=True, slots=True)
class ObjectGroups:
    """The groups with the largest running amounts. Together with the `remainder`, if any, they add up to the `total`."""

    groups: Sequence[ObjectGroup]
    remainder: ObjectGroup | None
    total: ObjectGroup

    @property
    def complete(self) -> bool:
        """Whether all groups are listed."""
        return self.remainder is None


async def read_groups(
    asker: Asker, bill: Bill, by: str, metric: str, limit: int = MAX_GROUPS, *, within: str = ""
) -> ObjectGroups:
    """Returns the `limit` largest groups by `metric`, among the objects that a bill covers. Raises KubeError.

    `within` restricts the result to the objects in another group, such as `label:owner=ada`.
    """
    scope = scope_of(bill)
    grouping = ObjectGrouping(by, metric, limit, within)
    if scope.quota:
        return parse_groups(await _under_quota(asker, scope, grouping))
    query = replace(scope, period=PRESENT, objects=grouping)
    return parse_groups((await read_bill(asker, query)).body.get("inUse", {}))


def parse_groups(body: RawUsageReport | RawInUse) -> ObjectGroups:
    """Converts the groups in a UsageReport, or in a Bill's `inUse` field, to typed values."""
    no_groups: RawSumOfGroups = {"groupCount": 0}
    return ObjectGroups(
        groups=[_group(item, name=item.get("name", "")) for item in body.get(GROUPS, ())],
        remainder=_sum(body[GROUPS_REMAINDER]) if GROUPS_REMAINDER in body else None,
        total=_sum(body.get(GROUPS_TOTAL, no_groups)),
    )


def _sum(item: RawSumOfGroups) -> ObjectGroup:
    return _group(item, group_count=item.get("groupCount", 1))


def _group(item: RawGroup | RawSumOfGroups, *, name: str = "", group_count: int = 1) -> ObjectGroup:
    return ObjectGroup(
        name=name,
        count=item.get("count", 0),
        charged=nanos_by_metric(item.get("charged", {})),
        running=nanos_by_metric(item.get("running", {})),
        pending=nanos_by_metric(item.get("pending", {})),
        running_count=item.get("runningCount", 0),
        pending_count=item.get("pendingCount", 0),
        group_count=group_count,
    )


def _report_paths(scope: BillQuery) -> tuple[str, ...]:
    """Returns the paths of the UsageReports on a query's quota: one for the quota's owner, and one for the users of a namespace."""
    if scope.quota is None:
        return ()
    for_users = [usage_path(*scope.quota, member_of=scope.namespace)] if scope.namespace else []
    return usage_path(*scope.quota), *for_users


async def _under_quota(asker: Asker, scope: BillQuery, grouping: ObjectGrouping) -> RawUsageReport:
    """Reads the groups from the quota's UsageReport, which also covers the objects that are charged through
    bindings.
    """
    parameters = (
        ("groupBy", grouping.by),
        ("within", grouping.within),
        ("sortBy", grouping.sort_by),
        ("limit", str(grouping.limit)),
        ("project", scope.namespace),
    )
    for path in _report_paths(scope):
        for report in (await asker.fetch(ReportsRead(asker.visitor, (path,), parameters))).items:
            return cast("RawUsageReport", report)
    return {}
