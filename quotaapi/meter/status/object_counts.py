"""Counts the objects of one Meter for its status."""

import asyncio
from collections import Counter
from typing import Final, NamedTuple

from apis.garden.v1beta1.metering.meter_status import MAX_UNCONTROLLED
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.config import MeterConfig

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


class ObjectCounter:
    """Counts the objects in an inventory. It remembers the result for each namespace until that namespace changes."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self._by_namespace: dict[str, Census] = {}
        self._counted = 0

    async def count(self) -> Census:
        """Returns the current counts. It regularly yields to other tasks, so that it doesn't delay reviews."""
        config = self._inventory.config
        changed = self._inventory.index.changed_namespaces
        for namespace in list(changed):
            changed.remove(namespace)
            self._by_namespace.pop(namespace, None)
            if (census := await self._count_in(config, namespace)).objects:
                self._by_namespace[namespace] = census
        count = 0
        unpriced: dict[Key, str] = {}
        running: Counter[str] = Counter()
        for census in self._by_namespace.values():
            count += census.objects
            unpriced.update(census.unpriced)
            running.update(census.uncontrolled)
        return Census(count, unpriced, _uncontrolled(config, running))

    async def _count_in(self, config: MeterConfig, namespace: str) -> Census:
        inventory = self._inventory
        objects = {key: inventory.objects.values[key] for key in inventory.index.keys_by_namespace.get(namespace, ())}
        if not objects or not inventory.is_selected(next(iter(objects))):
            return Census(0, {}, {})
        unpriced: dict[Key, str] = {}
        running: Counter[str] = Counter()
        for key, found in objects.items():
            running.update(config.pricer.uncontrolled(found.price, inventory.context.limited))
            if isinstance(why := found.amounts(inventory.context.limited), str):
                unpriced[key] = why
            self._counted += 1
            if self._counted % COUNTED_AT_ONCE == 0:
                await asyncio.sleep(0)
        return Census(len(objects), unpriced, running)


def _uncontrolled(config: MeterConfig, running: Counter[str]) -> dict[str, int]:
    metrics = list(running)
    # Resources that nodes really offer come first. A kubelet also starts pods that request made-up resources,
    # so a tenant could otherwise push a real resource off the list.
    offered = config.nodes.offered_metrics() if metrics else set()
    metrics.sort(key=lambda metric: (metric not in offered, metric))
    return {metric: running[metric] for metric in metrics[:MAX_UNCONTROLLED]}
