"""Counts the objects of one Meter for its status."""

import asyncio
from collections import Counter
from typing import Final, NamedTuple

from apis.garden.v1beta1.metering.meter_status import MAX_UNCONTROLLED
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.cache import Inventory

COUNTED_AT_ONCE: Final = 1000
"""The number of objects to count before yielding to other tasks. Counting them takes a few milliseconds."""


class Census(NamedTuple):
    """The result of counting a Meter's objects.

    `objects` is the number of metered objects. `unpriced` lists the objects that can't be priced, each with
    the reason.

    `uncontrolled` lists the resources, such as devices, that are in use but have neither a limit nor a price.
    It also says how many running objects use each one.
    """

    objects: int
    unpriced: dict[Key, str]
    uncontrolled: dict[str, int]


async def count_objects(inventory: Inventory) -> Census:
    """Counts the objects in an inventory.

    It works on a copy and regularly yields to other tasks, so that a large cluster doesn't delay admission
    reviews.
    """
    count = 0
    unpriced: dict[Key, str] = {}
    selected: dict[str, bool] = {}
    running: Counter[str] = Counter()
    for number, (key, found) in enumerate(inventory.objects.values.copy().items(), 1):
        if key.namespace not in selected:
            selected[key.namespace] = inventory.is_selected(key)
        if selected[key.namespace]:
            count += 1
            running.update(inventory.pricer.uncontrolled(found.price, inventory.context.limited))
            if isinstance(why := found.amounts(inventory.context.limited), str):
                unpriced[key] = why
        if number % COUNTED_AT_ONCE == 0:
            await asyncio.sleep(0)
    return Census(count, unpriced, _uncontrolled(inventory, running))


def _uncontrolled(inventory: Inventory, running: Counter[str]) -> dict[str, int]:
    metrics = list(running)
    # Resources that nodes really offer come first. A kubelet also starts pods that request made-up resources,
    # so a tenant could otherwise push a real resource off the list.
    offered = inventory.nodes.offered_metrics() if metrics else set()
    metrics.sort(key=lambda metric: (metric not in offered, metric))
    return {metric: running[metric] for metric in metrics[:MAX_UNCONTROLLED]}
