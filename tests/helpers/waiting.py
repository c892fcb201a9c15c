"""Polling helpers, for conditions that have no event to wait for."""

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable

_LONGEST_PAUSE_SECONDS = 0.2


async def until(
    condition: Callable[[], object | Awaitable[object]], *, seconds: float = 60, in_thread: bool = False
) -> None:
    """Polls `condition`, which may be asynchronous, until it returns a true value.

    Raises TimeoutError after `seconds`. Set `in_thread` if the condition makes blocking calls.
    """
    loop = asyncio.get_running_loop()
    began = loop.time()
    async with asyncio.timeout(seconds):
        while True:
            result = asyncio.to_thread(condition) if in_thread else condition()
            if await result if inspect.isawaitable(result) else result:
                return
            # Poll quickly at first to catch short-lived states, then slow down to leave the CPU to the
            # servers.
            await asyncio.sleep(min((loop.time() - began) / 10, _LONGEST_PAUSE_SECONDS))


def wait_until(condition: Callable[[], object], *, seconds: float = 60) -> None:
    """Polls `condition` until it returns a true value. This is the synchronous version of `until`."""
    began = time.monotonic()
    while not condition():
        waited = time.monotonic() - began
        if waited > seconds:
            raise TimeoutError
        time.sleep(min(waited / 10, _LONGEST_PAUSE_SECONDS))


async def idle() -> None:
    """Waits until every other task is blocked on a timer, a thread, I/O or the test itself.

    Use it to show that something does *not* happen. To wait for something to happen, use `until`.
    """
    # asyncio has no public way to ask whether callbacks are ready to run.
    ready = asyncio.get_running_loop()._ready  # type: ignore[attr-defined]
    await asyncio.sleep(0)
    await until(lambda: not ready)
