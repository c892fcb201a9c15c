"""A clock for the running event loop that only the test moves."""

import asyncio
import math

import pytest

_ITERATIONS = 50
"""More than anything without I/O needs to come to rest."""


class LoopClock:
    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        loop = asyncio.get_running_loop()
        self._now: float = math.ceil(loop.time())
        monkeypatch.setattr(loop, "time", lambda: self._now)

    async def advance(self, seconds: float) -> None:
        """Tasks run before and after the step."""
        for step in (0, seconds):
            self._now += step
            for _ in range(_ITERATIONS):
                await asyncio.sleep(0)
