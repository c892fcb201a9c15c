"""A fake clock that only advances when the test tells it to."""

import asyncio
import math
from dataclasses import dataclass
from typing import Self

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
