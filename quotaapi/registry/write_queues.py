"""Writes of one object take turns, so that they do not make each other start over.

Without turns, N concurrent patches would pass admission about N²/2 times, since each commit outdates all others. A turn
is not a claim: batches do not see it, nothing relies on it, and a write loses it when its admission is slow.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar
from weakref import WeakValueDictionary

A = TypeVar("A")

SLOW_ADMISSION_SECONDS: Final = 0.1
"""After a write has waited for its plugins for this long, the next write of the object begins."""


class Turn:
    """`async with` waits for the writes that came earlier. The in-flight limit bounds their number."""

    def __init__(self, queue: asyncio.Lock) -> None:
        self._queue = queue
        self._held = False

    async def __aenter__(self) -> "Turn":
        self._held = await self._queue.acquire()
        return self

    async def __aexit__(self, *_error: object) -> None:
        self._pass_on()

    async def run(self, plugins: Callable[[A], Awaitable[None]], attributes: A) -> None:
        """Run `plugins`, and pass the turn on if they are slow."""
        timer = asyncio.get_running_loop().call_later(SLOW_ADMISSION_SECONDS, self._pass_on)
        try:
            await plugins(attributes)
        finally:
            timer.cancel()

    def _pass_on(self) -> None:
        if self._held:
            self._held = False
            self._queue.release()


class WriteQueues:
    """The queues of one process, by key. A queue exists while a turn refers to it."""

    def __init__(self) -> None:
        self._queues: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    def turn(self, key: str) -> Turn:
        return Turn(self._queues.setdefault(key, asyncio.Lock()))
