"""Makes long reads and background work give way to clients' writes.

Yielding to the event loop isn't enough. A write needs the loop about twenty times, and each time it would wait for one
step of every running read. So paced reads take turns at short slices of time, and a slice only begins when no write is
in progress. A write then waits for the rest of one slice, however many reads there are.

In a long burst, some write is always in progress. A slice then begins anyway, and its length follows from how long it
had to wait. That leaves about a fifth of the time to the reads, even if each round of the event loop is slow.

Each controller takes its turns like one read. Its work runs in many tasks, and a round of the event loop would take a
step in all of them. So it is paced where it starts those tasks, and each one counts as a fixed part of the slice.

A thread for reports would compete for Python's global interpreter lock, and a process would need its own watch cache.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

_MIN_SLICE_SECONDS: Final = 0.004
_MAX_SLICE_SECONDS: Final = 0.05
_SLICE_PER_WAIT: Final = 0.25
_MAX_WAIT_SECONDS: Final = 0.03
_LISTEN_SECONDS: Final = 0.001
"""The time in which a request that arrived during a slice gets from its socket to the start of its write."""

_TASK_SECONDS: Final = 0.001
"""How much of a slice a controller uses up by starting one task."""

WaitForWrites = Callable[[float], Awaitable[object]]
"""Waits until no write is in progress, for at most the given number of seconds."""


class Pacer:
    """Hands out slices of time to a server's long reads and controllers, in turn."""

    def __init__(self, wait_for_writes: WaitForWrites, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._wait_for_writes = wait_for_writes
        self._monotonic = monotonic
        self._turn = asyncio.Lock()
        self._slice_end = 0.0

    @contextmanager
    def pacing(self) -> Iterator[None]:
        """Makes `pause` give way to writes within the block, which must not hold anything that a write needs."""
        previous = _PACER.set(self)
        try:
            yield
        finally:
            _PACER.reset(previous)

    async def wait_for_slice(self, used_seconds: float = 0) -> None:
        """Waits for a new slice if the current one has ended, after shortening it by `used_seconds`."""
        self._slice_end -= used_seconds
        if self._monotonic() < self._slice_end:
            return
        async with self._turn:
            started = self._monotonic()
            await asyncio.sleep(_LISTEN_SECONDS)
            await self._wait_for_writes(_MAX_WAIT_SECONDS)
            instant = self._monotonic()
            earned = (instant - started) * _SLICE_PER_WAIT
            self._slice_end = instant + min(max(earned, _MIN_SLICE_SECONDS), _MAX_SLICE_SECONDS)


_PACER: Final[ContextVar[Pacer | None]] = ContextVar("pacer", default=None)


async def pause() -> None:
    """Lets other tasks run. A long computation should call this about once per millisecond."""
    if pacer := _PACER.get():
        await pacer.wait_for_slice()
    else:
        await asyncio.sleep(0)


async def pause_after_start() -> None:
    """Gives way to writes after starting one of many short tasks. It does nothing outside `Pacer.pacing`."""
    if pacer := _PACER.get():
        await pacer.wait_for_slice(_TASK_SECONDS)
