"""How tasks that queue for the event loop share it with a request."""

import asyncio
from itertools import count

import pytest

from storage.iteration_queue import IterationQueue


@pytest.mark.parametrize(("seconds_per_iteration", "continued"), [(0.0, 2), (1.0, 20)])
async def test_a_request_waits_for_few_queued_tasks_unless_the_server_is_busy(
    seconds_per_iteration: float, continued: int
) -> None:
    ticks = count()
    queue = IterationQueue(lambda: next(ticks) * seconds_per_iteration)
    order: list[int] = []

    async def work(number: int) -> None:
        await queue.wait()
        order.append(number)

    async with asyncio.TaskGroup() as group:
        for number in range(50):
            group.create_task(work(number))
        for _ in range(40):
            await asyncio.sleep(0)
        assert len(order) == pytest.approx(continued, abs=1)

    assert order == list(range(50))
