"""Counts the objects of one Meter for its status."""

import asyncio
from collections import Counter
from typing import Final, NamedTuple

from apis.garden.v1beta1.meter_status import MAX_UNCONTROLLED
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory import Inventory

COUNTED_AT_ONCE: Final = 1000
"""The number of objects that are counted before other tasks run. They take a few milliseconds."""


class Census(NamedTuple):
    """The number of metered objects, and the problem of each object that has no price.

    `uncontrolled` has the number of running objects for each resource that has neither a limit nor a price.
    """

    objects: int
    unpriced: dict[Key, str]
    uncontrolled: dict[str, int]


async def count_objects(inventory: Inventory) -> Census:
    """Counts a copy of the objects, and lets other tasks run in between, so that a large cluster does not delay reviews."""
    count = 0
    unpriced: dict[Key, str] = {}
    selected: dict[str, bool] = {}
    running: Counter[str] = Counter()
    for number, (key, found) in enumerate(inventory.objects.values.copy().items(), 1):
        if key.namespace not in selected:
            selected[key.namespace] = inventory.is_selected(key)
        if selected[key.namespace]:
            count += 1
            running.update(found.price.running.keys())
            if isinstance(why := found.amounts(inventory.context.limited), str):
                unpriced[key] = why
        if number % COUNTED_AT_ONCE == 0:
            await asyncio.sleep(0)
    return Census(count, unpriced, _uncontrolled(inventory, running))


def _uncontrolled(inventory: Inventory, running: Counter[str]) -> dict[str, int]:
    unlimited = running.keys() - inventory.context.limited
    metrics = [metric for metric in unlimited if inventory.pricer.needs_limit(metric)]
    # A kubelet starts pods with invented resources, so a tenant could otherwise push a real one off the list.
    offered = inventory.nodes.offered_metrics() if metrics else set()
    metrics.sort(key=lambda metric: (metric not in offered, metric))
    return {metric: running[metric] for metric in metrics[:MAX_UNCONTROLLED]}
