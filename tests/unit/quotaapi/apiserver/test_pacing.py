"""Long reads give way to writes, but aren't starved by them."""

import asyncio

import pytest

from quotaapi.apiserver.pacing import Pacer, pause

STEP_SECONDS = 0.001


class BusyServer:
    """Writes that never end, and a clock that moves only while someone waits for them or computes."""

    def __init__(self, lag_seconds: float = 0) -> None:
        self.instant = 0.0
        self.steps: list[str] = []
        self.pacer = Pacer(self._wait_for_writes, lambda: self.instant)
        self._lag_seconds = lag_seconds

    async def _wait_for_writes(self, seconds: float) -> None:
        self.instant += seconds + self._lag_seconds

    async def read(self, name: str, steps: int) -> None:
        with self.pacer.pacing():
            for _ in range(steps):
                await pause()
                self.instant += STEP_SECONDS
                self.steps.append(name)


@pytest.mark.parametrize("readers", [1, 6])
@pytest.mark.parametrize("lag_seconds", [0, 0.1])
async def test_during_a_burst_all_reads_together_get_about_a_fifth_of_the_time(
    readers: int, lag_seconds: float
) -> None:
    server = BusyServer(lag_seconds)

    await asyncio.gather(*(server.read(str(number), 200) for number in range(readers)))

    assert 0.15 < len(server.steps) * STEP_SECONDS / server.instant < 0.25


async def test_a_short_read_overtakes_a_long_one() -> None:
    server = BusyServer()

    await asyncio.gather(server.read("long", 200), server.read("short", 20))

    assert "short" not in server.steps[100:]


async def test_work_outside_the_block_does_not_wait_for_writes() -> None:
    server = BusyServer()
    await server.read("nothing", 0)

    await pause()

    assert server.instant == 0
