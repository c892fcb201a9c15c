"""Clocks that the test advances, so that it can trigger a timeout instead of racing a short one."""

import asyncio
import math
import selectors
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Self

import pytest

from tests.helpers.waiting import idle, until

NOW = datetime(2090, 3, 10, 12, tzinfo=UTC)
"""A fixed time for tests that need no particular one. The real date will not catch up with it."""


@dataclass
class Clock:
    """Stands in for `time.monotonic`. `now` is in seconds."""

    now: float = 0.0

    def __call__(self) -> float:
        return self.now

    @classmethod
    def of_event_loop(cls, monkeypatch: pytest.MonkeyPatch) -> Self:
        """Returns a fake clock that also drives the timers of the running event loop."""
        loop = asyncio.get_running_loop()
        clock = cls(math.ceil(loop.time()))
        monkeypatch.setattr(loop, "time", clock)
        return clock

    async def advance(self, seconds: float) -> None:
        """Advances the clock, and lets other tasks run both before and after."""
        await idle()
        self.now += seconds
        await idle()


def fast_forward(seconds: float) -> None:
    """Moves the running event loop's clock ahead, which fires the timers that are due by then.

    The clock keeps running, so this also suits tests with real connections. First wait until the code under
    test has reached the point where it should time out.
    """
    loop = asyncio.get_running_loop()
    earlier = loop.time
    loop.time = lambda: earlier() + seconds  # type: ignore[method-assign]


async def time_out[T](operation: Awaitable[T], seconds: float, *, once: Callable[[], object]) -> T:
    """Starts `operation`, skips `seconds` as soon as `once()` is true, and returns the operation's result."""
    task = asyncio.ensure_future(operation)
    await until(lambda: task.done() or once())
    fast_forward(seconds)
    return await task


class VirtualTime(selectors.SelectSelector):
    """Skips ahead to the next timer instead of waiting, so that rates don't depend on the speed of the machine."""

    seconds = 0.0

    def select(self, timeout: float | None = None) -> list[Any]:
        self.seconds += timeout or 0
        return super().select(0)


class VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self.virtual = VirtualTime()
        super().__init__(self.virtual)

    def time(self) -> float:
        return self.virtual.seconds


def loop_time() -> float:
    return asyncio.get_running_loop().time()
