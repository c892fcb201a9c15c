"""Adds up the usage of claims and Shoots by workload, creator or label, for usage reports and bills.

Every sum keeps the running and the pending amounts apart. Groups are ranked by their running amounts, so a
workload that has never started cannot look like a large spender.

A client can ask for only the first few groups. It then also gets the total, and the sum of the remaining
groups, so it never has to add up anything itself.

The objects can include both a Shoot (a Gardener cluster) and the pods that run inside it. Adding up both
would count the same hardware twice. So the groups then show the pods' requests, and leave out the CPUs,
memory and GPUs of the Shoot's machines. The Shoot's cost is still shown.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Final

from admission.charged_items import group_of
from admission.quota.usage import (
    Usage,
    add,
    decode,
    encode,
    pending_of,
    rate_of,
    without_adjustments,
)
from apis.garden.v1beta1.bill import GROUPS, GROUPS_REMAINDER, GROUPS_TOTAL
from apis.garden.v1beta1.metric_names import measured
from apis.garden.v1beta1.quotaclaim import PENDING, RUNNING
from apis.garden.v1beta1.register import SHOOT
from apis.meta.storage.record import Record
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.computed.inside_shoots import MACHINE_METRICS, hardware_requests
from quotaapi.quotaserver.computed.usage_query import Position

_RANK_DIGITS: Final = 48
"""The number of digits in a sort key. It is enough for any sum of amounts in nanos."""


@dataclass(slots=True)
class _Sum:
    """The number of objects in a group, and the sum of their usage.

    `charge` contains both the running and the pending amounts. For example, `cpu: 4, -cpu: 1` means that 3
    CPUs are running and 1 is pending.
    """

    count: int = 0
    running_count: int = 0
    pending_count: int = 0
    charge: Usage = field(default_factory=dict)

    def add(self, other: "_Sum") -> None:
        self.count += other.count
        self.running_count += other.running_count
        self.pending_count += other.pending_count
        add(self.charge, other.charge)

    def fields(self) -> Object:
        return {
            "count": self.count,
            "runningCount": self.running_count,
            "pendingCount": self.pending_count,
            "charged": encode(without_adjustments(self.charge)),
            "running": encode(rate_of(self.charge)),
            "pending": encode(pending_of(self.charge)),
        }


class RankedGroups:
    """Groups of objects, sorted in the order in which they appear in the response."""

    def __init__(self, sums: dict[str, _Sum], sort_by: str) -> None:
        self._sums = sums
        self._ranked = sorted(
            ((*rank(group.charge, sort_by), *name.split("/")), name) for name, group in sums.items()
        )

    def after(self, position: Position) -> Iterable[tuple[Position, Object]]:
        """Yields the groups that come after the given position, each together with its own position."""
        for own_position, name in self._ranked:
            if own_position > position:
                yield own_position, {"name": name, **self._sums[name].fields()}

    def first(self, limit: int) -> Object:
        """Returns the first `limit` groups, together with their `summary`."""
        listed = self._ranked[:limit]
        groups = [{"name": name, **self._sums[name].fields()} for _, name in listed]
        return {GROUPS: groups} | self.summary(listed[-1][0] if listed else ())

    def summary(self, last_listed: Position | None) -> Object:
        """Returns two sums as response fields: the total of all groups, and the sum of the unlisted groups.

        `last_listed` is the position of the last listed group, or None if all groups are listed.
        """
        fields = {GROUPS_TOTAL: self._sum_of(list(self._sums))}
        if last_listed is not None:
            unlisted = [name for position, name in self._ranked if position > last_listed]
            if unlisted:
                fields[GROUPS_REMAINDER] = self._sum_of(unlisted)
        return fields

    def _sum_of(self, names: Sequence[str]) -> Object:
        total = _Sum()
        for name in names:
            total.add(self._sums[name])
        return {"groupCount": len(names), **total.fields()}


async def ranked_groups(
    records: Sequence[Record],
    item_of: Callable[[Record], Object | None],
    group_by: str,
    sort_by: str,
) -> RankedGroups:
    """Groups the objects in `records` by `group_by`, and ranks the groups by the metric `sort_by`.

    `item_of` converts a record to a report item, or returns None to skip it. Other tasks can run while the
    records are being processed.
    """
    sums = defaultdict[str, _Sum](_Sum)
    shoots: list[tuple[str, str, _Sum]] = []
    shoots_with_pods: set[str] = set()
    async for some in in_parts(records):
        for record in some:
            if not (item := item_of(record)):
                continue
            state = item.get("state", RUNNING)
            charge = decode(record.header.charge)
            single = _Sum(1, int(state == RUNNING), int(state == PENDING), charge)
            if item["kind"] == SHOOT.kind:
                shoots.append((item["metadata"]["uid"], group_of(item, group_by), single))
                continue
            sums[group_of(item, group_by)].add(single)
            if "shootRef" in item and hardware_requests(charge):
                shoots_with_pods.add(text_at(item, "shootRef", "uid"))
    for uid, name, single in shoots:
        if uid in shoots_with_pods:
            for metric in MACHINE_METRICS:
                single.charge.pop(metric, None)
        sums[name].add(single)
    return RankedGroups(sums, sort_by)


def rank(charge: Usage, sort_by: str) -> Position:
    """Returns a sort key that puts the largest usage of the metric `sort_by` first.

    It compares the running amounts in `charge`, and breaks ties by the pending amounts. If `sort_by` is
    empty, the key is empty too.
    """
    if not sort_by:
        return ()
    amounts = (measured(rate_of(charge), sort_by), measured(pending_of(charge), sort_by))
    return tuple(str(10**_RANK_DIGITS - 1 - nanos).zfill(_RANK_DIGITS) for nanos in amounts)
