"""Reads this month's bill, and summarises a namespace's cost, usage and largest workloads.

All sums come from the server's bill. A user who may only read some quotas gets a separate bill for each of
them. Because those bills may overlap, a view shows only one, which the query parameter `under` selects.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from apis.garden.v1beta1.metric_names import measured
from apis.garden.v1beta1.usagereport import WORKLOAD
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import PRESENT, BillQuery, read_bill, read_bills, scope_of
from quotaapi.console.calls import if_allowed
from quotaapi.console.object_groups import read_groups
from quotaapi.console.web.models.columns import main_measure
from quotaapi.console.web.models.month_chart import MonthChart, month_chart
from quotaapi.console.web.visit import Visit

_RANKED: Final = 5
_HEADLINE: Final = ("gpu", "cpu", "memory", "requests.storage", "pods")


@dataclass(frozen=True, slots=True)
class Summary:
    """A summary of one namespace's usage and cost. Amounts are in nanos.

    `bill` is the source of the data, and `chart` is None if there are no prices. `workloads` contains the
    workloads whose running pods use the most of the metric `measure`.
    """

    bill: Bill
    chart: MonthChart | None
    running: Mapping[str, int]
    measure: str
    workloads: Mapping[str, int]


async def this_month(visit: Visit, namespace: str = "") -> list[Bill]:
    """Returns this month's bills, as far as the user may see them.

    If `namespace` is set, the bills cover only that namespace.
    """
    query = BillQuery(namespace=namespace, outlook=True)
    return await if_allowed(read_bills(visit, query, past=True)) or []


async def with_present_usage(visit: Visit, bill: Bill) -> Bill:
    """Returns a copy of the bill with fresh figures for the current usage.

    A month's bill is expensive to compute, so live updates cache it for as long as possible. Its figures can
    therefore be out of date. The fresh figures come from a bill for the `PRESENT` period. That bill contains
    no history, and is cheap enough to read more often.
    """
    if visit.reads is None:
        return bill
    present = await read_bill(
        visit, replace(scope_of(bill), period=PRESENT, group_by=bill.group_by)
    )
    return replace(
        bill, in_use=present.in_use, in_use_total=present.in_use_total, teams=present.teams
    )


def chosen(visit: Visit, bills: Sequence[Bill]) -> Bill:
    """Returns the bill that the query parameter `under` selects or, by default, the one that covers the most
    namespaces.
    """
    asked = visit.query.get("under")
    return max(bills, key=lambda bill: (asked == bill.subject, len(bill.in_use), len(bill.rows)))


def measure_of(bill: Bill) -> str:
    """Chooses the metric by which to rank the current usage in a bill.

    The choice is based on the running objects. If nothing is running, it is based on the pending ones.
    """
    running = [row.running for row in bill.in_use if row.running]
    return main_measure(running or [row.pending for row in bill.in_use])


async def summary(visit: Visit, bills: Sequence[Bill]) -> Summary | None:
    """Returns a summary of a namespace, based on whichever of its `bills` the user selected.

    Returns None if there are no bills.
    """
    if not bills:
        return None
    bill = await with_present_usage(visit, chosen(visit, bills))
    measure = measure_of(bill)
    in_use = bill.in_use_total.running if bill.in_use_total else {}
    running = {metric: measured(in_use, metric) for metric in _HEADLINE}
    # Read one extra group, because one of them may consist of the objects without a workload.
    groups = (await read_groups(visit, bill, WORKLOAD, measure, _RANKED + 1)).groups
    workloads = Counter(
        {group.name: measured(group.running, measure) for group in groups if group.name}
    )
    return Summary(
        bill=bill,
        chart=month_chart(bill),
        running={metric: nanos for metric, nanos in running.items() if nanos},
        measure=measure,
        workloads=dict((+workloads).most_common(_RANKED)),
    )
