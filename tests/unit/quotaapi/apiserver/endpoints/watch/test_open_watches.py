"""Shutdown ends waiting watches, and periodic bookmarks are rare enough."""

import asyncio
from random import Random

import pytest

from quotaapi.apiserver.endpoints.watch.open_watches import OpenWatches
from quotaapi.kube.informer import WATCH_SECONDS


async def test_the_end_wakes_a_watch_that_waits() -> None:
    watches = OpenWatches(Random(1))
    waiting = asyncio.Event()

    async def watch() -> str:
        try:
            async with watches.interruptible():
                waiting.set()
                await asyncio.Event().wait()
        except TimeoutError:
            return "ended"
        return "?"

    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(watch())
        await waiting.wait()
        watches.end()

    assert task.result() == "ended"


async def test_after_the_end_nothing_waits() -> None:
    watches = OpenWatches(Random(1))
    watches.end()

    with pytest.raises(TimeoutError):
        async with watches.interruptible():
            await asyncio.Event().wait()


async def test_a_watch_that_does_not_wait_is_forgotten() -> None:
    watches = OpenWatches(Random(1))

    async with watches.interruptible():
        pass

    watches.end()  # would raise if it rescheduled a timeout that has been left


def test_a_meters_watch_ends_before_its_first_periodic_bookmark() -> None:
    """The meter could mistake that bookmark for the final one, which vouches that etcd wasn't restored."""
    watches = OpenWatches(Random(1))

    assert min(watches.bookmark_interval_seconds() for _ in range(1000)) >= WATCH_SECONDS
