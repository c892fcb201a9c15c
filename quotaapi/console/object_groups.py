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
    """The total usage of the objects that share a workload, a creator or a label value. Amounts are in nanos.

    `name` is the shared value, and is empty for the objects that have none. `count` also includes finished
    and gated pods, so it can be higher than `running_count` plus `pending_count`.

    The same class represents the sum of several groups, such as a table's total. It then has no name, and
    `group_count` is the number of groups in the sum.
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
    """The largest groups of objects, ranked by the usage of their running objects.

    `remainder` is the sum of all groups that aren't listed, or None if there are none. The listed groups and
    the remainder add up to `total`.
    """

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
    """Groups the objects that a bill covers, and returns the `limit` groups that use the most of `metric`.

    `by` is the field to group by. If `within` is set, for example to `label:owner=ada`, only the objects that
    match it are grouped. Raises KubeError.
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
    """Returns the API paths at which the UsageReport of the query's quota can be read.

    The first path is for the quota's owner. If the query names a namespace, there is a second path for that
    namespace's users. The result is empty if the query names no quota.
    """
    if scope.quota is None:
        return ()
    for_users = [usage_path(*scope.quota, in_namespace=scope.namespace)] if scope.namespace else []
    return usage_path(*scope.quota), *for_users


async def _under_quota(asker: Asker, scope: BillQuery, grouping: ObjectGrouping) -> RawUsageReport:
    """Reads the groups from the quota's UsageReport.

    The report covers every object that counts against the quota. That includes the Shoots and claims whose
    binding lists the quota.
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
