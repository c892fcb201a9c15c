"""A fake clock that only advances when the test tells it to."""

import asyncio
import math
import selectors
from dataclasses import dataclass
from typing import Any, Self

import pytest

from tests.helpers.waiting import idle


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
