"""Divides a bill's cost among workloads, or among the values of an object label.

The amounts of the bill come from the books alone. They start out in the row with the empty name, and whatever the
recorded workloads explain is then moved to their rows. So the rows always add up to the total, and the books also
decide which namespaces and days a reader can see.
"""

from collections.abc import Iterator, Mapping
from datetime import date, timedelta
from typing import Final

from admission.quota.model.books import Day
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.reports.bill import MAX_NAMED_ROWS, WORKLOAD_DAYS
from apis.garden.v1beta1.reports.groupings import BY_WORKLOAD, OBJECT_LABEL_PREFIX
from apis.meta.types.units import ZERO, NanoHours
from quotaapi.apiserver.pacing import pause
from quotaapi.quotaserver.reports.accounts import included_accounts
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.workloads.heavy_hitters import HeavyHitters, largest
from quotaapi.quotaserver.workloads.recorder import WorkloadRecorder
from quotaapi.quotaserver.workloads.records import is_other_namespace

_CAPACITY: Final = 10 * MAX_NAMED_ROWS
"""The number of names to keep track of. No row loses more than the bill's total divided by this."""

_RECORDS_PER_READ: Final = 100


class WorkloadSums:
    """Adds up the recorded costs by name, for one page of a bill."""

    def __init__(self, recorder: WorkloadRecorder, query: BillQuery) -> None:
        self._recorder = recorder
        self._query = query
        self._oldest = query.now.date() - timedelta(WORKLOAD_DAYS)
        self._costs: HeavyHitters[NanoHours] = HeavyHitters(_CAPACITY)
        self._warnings: set[str] = set()

    async def add(self, when: date, days: Mapping[str, Day]) -> None:
        """Adds the workloads of one date, given its spending by account. Raises storage errors."""
        query = self._query
        namespaces = list(self._explained_namespaces(when, days))
        for start in range(0, len(namespaces), _RECORDS_PER_READ):
            some = namespaces[start : start + _RECORDS_PER_READ]
            for namespace, recorded in (await self._recorder.read(when, some, query.now)).items():
                if is_other_namespace(query.scope.namespace_uid, recorded.namespace_uid):
                    continue
                prefix = f"{namespace}/" if query.group_by == BY_WORKLOAD else ""
                costs = fitted(recorded.spent.get(query.group_by, {}), days[namespace].spent[COST])
                for name, cost in costs.items():
                    self._costs.add(prefix + name, cost)
            await pause()

    def take(self) -> dict[str, NanoHours]:
        """Returns the highest costs by name that were added since the previous call."""
        costs = self._costs.sums
        self._costs = HeavyHitters(_CAPACITY)
        if len(costs) > MAX_NAMED_ROWS:
            self._warnings.add(
                f"only the {MAX_NAMED_ROWS} most expensive rows have a name: to see others, ask for the bill "
                "of one namespace or quota"
            )
        return largest(costs, MAX_NAMED_ROWS)

    def warnings(self) -> Iterator[str]:
        """Yields the reasons why more of the cost may be in the remainder than the reader expects."""
        yield from sorted(self._warnings)
        if self._query.group_by.startswith(OBJECT_LABEL_PREFIX):
            key = self._query.group_by.removeprefix(OBJECT_LABEL_PREFIX)
            if key not in (known := self._recorder.label_keys()):
                yield (
                    f"the object label {key} is not being recorded. The recorded labels are: "
                    f"{', '.join(sorted(known)) or 'none'}. An administrator can add others to a Meter's spec.labels"
                )

    def _explained_namespaces(self, when: date, days: Mapping[str, Day]) -> Iterator[str]:
        owners = {account: days[account].owners for account in sorted(days)}
        for billed in included_accounts(self._query.scope, self._query.group_by, owners):
            if COST not in days[billed.account].spent:
                continue
            if billed.account != billed.namespace:
                # The namespace's workloads would reveal what runs under other quotas.
                self._warnings.add("workloads and their labels are not recorded for a quota with bindings")
            elif when < self._oldest:
                self._warnings.add(f"workloads and their labels before {self._oldest} are no longer stored")
            else:
                yield billed.namespace


def fitted(costs: Mapping[str, NanoHours], total: NanoHours) -> Mapping[str, NanoHours]:
    """Returns a namespace's recorded costs, adjusted so that they don't exceed the day's `total` in the books.

    They can be slightly higher, because a busy replica may date a change a moment too late. They are then scaled down.
    If they only fall short because each was rounded down, the highest gets the difference.
    """
    recorded = sum(costs.values(), ZERO)
    if not costs or total - recorded > NanoHours(len(costs)):
        return costs
    scaled = {name: NanoHours(min(cost * total // recorded, int(cost))) for name, cost in costs.items()}
    scaled[max(costs, key=costs.__getitem__)] += total - sum(scaled.values(), ZERO)
    return scaled
