"""Lets a controller work on one thing at a time, without letting a slow webhook hold up everything else."""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any, Final

_SECONDS_PER_JOB: Final = 0.1
_MAX_SECONDS: Final = 1.0
_MAX_JOBS: Final = 128

Job = Callable[[], Coroutine[Any, Any, None]]
"""Handles its own errors."""


class Pacer:
    def __init__(self, tasks: asyncio.TaskGroup) -> None:
        self._tasks = tasks
        self._room = asyncio.Semaphore(_MAX_JOBS)

    async def run(self, *jobs: Job) -> None:
        """Run the jobs concurrently, and wait for them unless they are slow. Then they continue in the background.

        While too many do so, further jobs wait.
        """
        started = []
        for job in jobs:
            await self._room.acquire()
            started.append(self._tasks.create_task(job()))
            started[-1].add_done_callback(lambda _task: self._room.release())
        await asyncio.wait(started, timeout=min(_SECONDS_PER_JOB * len(jobs), _MAX_SECONDS))


@asynccontextmanager
async def pacing() -> AsyncIterator[Pacer]:
    """The block ends when all jobs have ended."""
    async with asyncio.TaskGroup() as tasks:
        yield Pacer(tasks)
