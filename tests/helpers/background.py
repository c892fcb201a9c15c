"""Background tasks that belong to the running test. `conftest.py` cancels them when the test ends."""

import asyncio
from collections.abc import Coroutine
from typing import Any

_tasks: list[asyncio.Task[None]] = []


def run_during_test(work: Coroutine[Any, Any, None]) -> None:
    """Starts a task that runs until the test ends."""
    _tasks.append(asyncio.ensure_future(work))


async def cancel_all() -> None:
    """Cancels all background tasks. If one of them has failed, raises its exception."""
    tasks = [*_tasks]
    _tasks.clear()
    # If the test ran its own event loop, its tasks have already ended together with that loop.
    if running := [task for task in tasks if task.cancel()]:
        await asyncio.wait(running)
    for task in tasks:
        if not task.cancelled():
            task.result()
