"""Collects the keys of changed objects, and hands them to the controller at random intervals, called *ticks*.

Every replica of the meter sees every event. If they all reacted after the same delay, each would send the
same write, and all but one would fail. With random ticks, one replica nearly always comes first, and the
others see its write before their own tick. The keys of one tick also share a batch, which is much cheaper
than a request for each.

The ticks don't depend on the events, so every event has the same average delay. On average, a pod's start is
recorded just as late as its end, so the two delays cancel out in the bill.

Each replica goes through the namespaces in an order of its own, so the replicas share bulk work instead of repeating
it. Lists have the same order everywhere, so bulk work is held back until a list is complete. The keys of a namespace
stay together, which lets the server write its ledger once for all of them.
"""

import asyncio
import random
from collections import defaultdict
from typing import Final, NoReturn

from quotaapi.kube.controller_loop import ControllerLoop
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.cache import Inventory

SHORTEST_SECONDS: Final = 0.25
LONGEST_SECONDS: Final = 1.5

_MIN_DELAY_SECONDS: Final = 0.05
"""The minimum time that a key waits.

An object and its claim arrive through two separate watches, which have usually both caught up by then.
"""


class Tick:
    """Collects an inventory's keys, and adds each distinct one to `loop` at a tick."""

    def __init__(self, loop: ControllerLoop[Key], inventory: Inventory) -> None:
        self._loop = loop
        self._inventory = inventory
        self._urgent: set[Key] = set()
        self._bulk: defaultdict[str, set[Key]] = defaultdict(set)

    def add(self, key: Key) -> None:
        if key in self._inventory.changes.urgent:
            self._urgent.add(key)
        else:
            self._bulk[key.namespace].add(key)

    async def run(self) -> NoReturn:
        while True:
            seconds = random.uniform(SHORTEST_SECONDS, LONGEST_SECONDS)  # noqa: S311 -- not a secret
            await asyncio.sleep(seconds - _MIN_DELAY_SECONDS)
            due = self._urgent
            self._urgent = set()
            await asyncio.sleep(_MIN_DELAY_SECONDS)
            for key in due:
                self._loop.add(key, bulk=key not in self._inventory.changes.urgent)
            if self._inventory.claims.informer.is_watching and not self._inventory.repricer.has_old_prices:
                self._deliver_bulk()

    def _deliver_bulk(self) -> None:
        for namespace in random.sample(list(self._bulk), len(self._bulk)):
            for key in self._bulk.pop(namespace):
                self._loop.add(key, bulk=True)
