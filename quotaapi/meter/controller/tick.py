"""Collects the keys of changed objects, and hands them to the controller at random intervals, called *ticks*.

Every replica of the meter sees every event. If they all reacted after the same delay, each would send the
same write, and all but one would fail. With random ticks, one replica nearly always comes first, and the
others see its write before their own tick. The keys of one tick also share a batch, which is much cheaper
than a request for each.

The ticks don't depend on the events, so every event has the same average delay. On average, a pod's start is
recorded just as late as its end, so the two delays cancel out in the bill.

Each replica goes through the namespaces in an order of its own, so the replicas share bulk work instead of repeating
it. The keys of a namespace stay together, which lets the server write its ledger once for all of them.
"""

import asyncio
import random
from collections import defaultdict
from collections.abc import Callable
from typing import Final, NoReturn

from quotaapi.kube.keys import Key

SHORTEST_SECONDS: Final = 0.25
LONGEST_SECONDS: Final = 1.5

_SETTLE_SECONDS: Final = 0.05
"""The minimum time that a key waits.

An object and its claim arrive through two separate watches, which have usually both caught up by then.
"""


class Tick:
    """Collects keys, and calls `deliver` once for each distinct key at the next tick."""

    def __init__(self, deliver: Callable[[Key], None]) -> None:
        self._deliver = deliver
        self._keys: defaultdict[str, set[Key]] = defaultdict(set)

    def add(self, key: Key) -> None:
        self._keys[key.namespace].add(key)

    async def run(self) -> NoReturn:
        while True:
            seconds = random.uniform(SHORTEST_SECONDS, LONGEST_SECONDS)  # noqa: S311 -- not a secret
            await asyncio.sleep(seconds - _SETTLE_SECONDS)
            due = list(self._keys.values())
            self._keys.clear()
            random.shuffle(due)
            await asyncio.sleep(_SETTLE_SECONDS)
            for keys in due:
                for key in keys:
                    self._deliver(key)
