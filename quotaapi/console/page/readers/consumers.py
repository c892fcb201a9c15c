"""Reads who spends and uses the most: namespaces, and their objects by workload, label or creator.

All sums come from the server's bill. Someone who may read only some quotas gets a bill for each of them. Those bills
may overlap, so a view shows one of them, which the query parameter `under` chooses.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from apis.garden.v1beta1.metric_names import COST, measured
from apis.garden.v1beta1.usagereport import WORKLOAD
from apis.meta.types.times import next_month
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import PRESENT, BillQuery, read_bill, read_bills, scope_of
from quotaapi.console.calls import if_allowed
from quotaapi.console.object_groups import read_groups
from quotaapi.console.page.models.columns import main_measure
from quotaapi.console.page.visit import Visit
from quotaapi.console.periods import HOURS_PER_MONTH

_RANKED: Final = 5
_HEADLINE: Final = ("gpu", "cpu", "memory", "requests.storage", "pods")


@dataclass(frozen=True, slots=True)
class Summary:
    """The numbers of a start page, in nanos. Money is this month's, and `forecast` assumes the present `rate`.

    `workloads` are ranked by the metric `measure`. `projects` are ranked by spending, or by `measure` if nothing was spent.
    `bill` is where the numbers come from, and `choices` has all bills that the visitor could choose.
    """

    bill: Bill
    choices: Sequence[Bill]
    spent: int
    rate: int
    forecast: int
    charged: Mapping[str, int]
    measure: str
    projects: Mapping[str, int]
    workloads: Mapping[str, int]
    observing: bool

    @property
    def monthly(self) -> int:
        return self.rate * HOURS_PER_MONTH


async def this_month(visit: Visit, project: str = "") -> list[Bill]:
    """Returns this month's bills for everything that the visitor may see, or for one namespace."""
    return await if_allowed(read_bills(visit, BillQuery(namespace=project), past=True)) or []


async def with_present_usage(visit: Visit, bill: Bill) -> Bill:
    """Returns the bill with up-to-date usage.

    An open page keeps a month's bill for as long as possible, because the server has to read each of its days.
    A bill for the present has the same usage, and is cheap enough to be read more often.
    """
    if visit.reads is None:
        return bill
    present = await read_bill(visit, replace(scope_of(bill), period=PRESENT))
    return replace(bill, in_use=present.in_use, in_use_total=present.in_use_total)


def chosen(visit: Visit, bills: Sequence[Bill]) -> Bill:
    """Returns the bill that the query chooses, or else the one that covers the most namespaces."""
    asked = visit.query.get("under")
    return max(bills, key=lambda bill: (asked == bill.subject, len(bill.in_use), len(bill.rows)))


def measure_of(bill: Bill) -> str:
    """Returns the metric by which the present usage in a bill is ranked."""
    return main_measure(row.charged for row in bill.in_use)


async def summary(
    visit: Visit, bills: Sequence[Bill], *, observing: bool = False
) -> Summary | None:
    """Summarises the chosen bill, or returns None if there is none. `observing` says that nothing is limited."""
    if not bills:
        return None
    bill = await with_present_usage(visit, chosen(visit, bills))
    measure = measure_of(bill)
    in_use = bill.in_use_total
    rate = in_use.running.get(COST, 0) if in_use else 0
    spent = bill.total.rounded_cost if bill.total else 0
    if observing and spent < rate * 24:
        spent = 0  # Counting has only just begun, so only the rate is meaningful.
    if spent:
        ranked = {row.name: row.net.get(COST, 0) for row in bill.rows if not row.correction}
    else:
        ranked = {row.name: measured(row.charged, measure) for row in bill.in_use}
    charged = {metric: measured(in_use.charged, metric) for metric in _HEADLINE} if in_use else {}
    # One of the groups may be that of the objects without a workload.
    workloads = (await read_groups(visit, bill, WORKLOAD, measure, _RANKED + 1)).groups
    remaining_seconds = int((next_month(bill.as_of) - bill.as_of).total_seconds())
    return Summary(
        bill=bill,
        choices=bills,
        spent=spent,
        rate=rate,
        forecast=spent + rate * remaining_seconds // 3600,
        charged={metric: nanos for metric, nanos in charged.items() if nanos},
        measure=measure,
        projects=_largest(ranked),
        workloads=_largest(
            {group.name: measured(group.charged, measure) for group in workloads if group.name}
        ),
        observing=observing,
    )


def _largest(amounts: Mapping[str, int]) -> dict[str, int]:
    return dict((+Counter(amounts)).most_common(_RANKED))
