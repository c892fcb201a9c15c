"""Spreads the work of many tasks over the iterations of the event loop."""

import asyncio


class IterationQueue:
    """Of all tasks in `wait`, one continues in each event-loop iteration, in the order in which they called.

    For tasks that then work for a millisecond or more: other tasks run in between.
    """

    __slots__ = ("_lock",)

    def __init__(self) -> None:
        self._lock = asyncio.Lock()

    async def wait(self) -> None:
        # The lock is held for one iteration, so that only the next task is woken in it.
        async with self._lock:
            await asyncio.sleep(0)
