"""Spreads the work of many tasks over the iterations of the event loop."""

import asyncio
import time
from collections.abc import Callable
from typing import Final

_PAUSE_ITERATIONS: Final = 16
_PAUSE_SECONDS: Final = 0.005


class IterationQueue:
    """Of all tasks in `wait`, at most one continues in each event-loop iteration, in the order in which they called.

    For tasks that then work for a millisecond or more: other tasks run in between. A write needs some twenty
    iterations, so it would wait for ten such tasks. While tasks queue up, there is therefore a pause of several
    iterations between two of them. It takes microseconds if nothing else has to run. Otherwise it ends after as much time
    as the previous task took, so that the queue keeps half of its speed.
    """

    __slots__ = ("_continued", "_lock", "_monotonic", "_waiting")

    def __init__(self, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._monotonic = monotonic
        self._lock = asyncio.Lock()
        self._waiting = 0
        self._continued = 0.0

    async def wait(self) -> None:
        self._waiting += 1
        try:
            async with self._lock:
                now = self._monotonic()
                ends = now + min(now - self._continued, _PAUSE_SECONDS)
                for _ in range(min(self._waiting, _PAUSE_ITERATIONS)):
                    await asyncio.sleep(0)
                    if self._monotonic() > ends:
                        break
                self._continued = self._monotonic()
        finally:
            self._waiting -= 1
