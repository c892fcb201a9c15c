"""Reads the objects that are charged now, added up by the server by workload, creator or label."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from apis.garden.v1beta1.usagereport import GROUPS
from apis.meta.values import Object
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import PRESENT, BillQuery, ObjectGrouping, read_bill, scope_of
from quotaapi.console.charged import nanos_by_metric
from quotaapi.console.reader import Asker
from quotaapi.console.reads import ReportsRead
from quotaapi.console.usage_reports import usage_path

MAX_GROUPS: Final = 1000


@dataclass(frozen=True, slots=True)
class ObjectGroup:
    """The objects that share a workload, a creator or a label's value. `name` is empty for those without one."""

    name: str
    count: int
    charged: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class ObjectGroups:
    """The largest groups. `complete` is False if smaller groups were left out."""

    groups: Sequence[ObjectGroup]
    complete: bool


async def read_groups(
    asker: Asker, bill: Bill, by: str, metric: str, limit: int = MAX_GROUPS
) -> ObjectGroups:
    """Returns the `limit` largest groups by `metric`, among the objects that a bill covers. Raises KubeError."""
    scope = scope_of(bill)
    # One group more than the limit shows whether there are further ones.
    grouping = ObjectGrouping(by, metric, limit + 1)
    if scope.quota:
        items = await _under_quota(asker, scope, grouping)
    else:
        query = replace(scope, period=PRESENT, objects=grouping)
        items = (await read_bill(asker, query)).body.get("inUse", {}).get(GROUPS, [])
    groups = [
        ObjectGroup(item["name"], item["count"], nanos_by_metric(item["charged"]))
        for item in items[:limit]
    ]
    return ObjectGroups(groups, len(items) <= limit)


def _report_paths(scope: BillQuery) -> tuple[str, ...]:
    """Returns the paths of the UsageReports on a query's quota: one for the quota's owner, and one for the users of a namespace."""
    if scope.quota is None:
        return ()
    for_users = [usage_path(*scope.quota, member_of=scope.namespace)] if scope.namespace else []
    return usage_path(*scope.quota), *for_users


async def _under_quota(asker: Asker, scope: BillQuery, grouping: ObjectGrouping) -> list[Object]:
    """Reads the groups from the quota's UsageReport, which knows the objects that are charged through bindings."""
    parameters = (
        ("groupBy", grouping.by),
        ("sortBy", grouping.sort_by),
        ("limit", str(grouping.limit)),
        ("project", scope.namespace),
    )
    for path in _report_paths(scope):
        for report in (await asker.fetch(ReportsRead(asker.visitor, (path,), parameters))).items:
            return list(report[GROUPS])
    return []
