"""Waits for states that no event announces."""

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable

_LONGEST_PAUSE_SECONDS = 0.2


async def until(
    condition: Callable[[], object | Awaitable[object]],
    *,
    seconds: float = 60,
    in_thread: bool = False,
) -> None:
    """Polls `condition`, which may be asynchronous, until its result is true.

    Raises TimeoutError after `seconds`. A condition that blocks needs `in_thread`.
    """
    loop = asyncio.get_running_loop()
    began = loop.time()
    async with asyncio.timeout(seconds):
        while True:
            result = asyncio.to_thread(condition) if in_thread else condition()
            if await result if inspect.isawaitable(result) else result:
                return
            # Short pauses at first catch brief states; longer ones later leave the CPU to servers.
            await asyncio.sleep(min((loop.time() - began) / 10, _LONGEST_PAUSE_SECONDS))


def wait_until(condition: Callable[[], object], *, seconds: float = 60) -> None:
    """`until` for tests without an event loop."""
    began = time.monotonic()
    while not condition():
        waited = time.monotonic() - began
        if waited > seconds:
            raise TimeoutError
        time.sleep(min(waited / 10, _LONGEST_PAUSE_SECONDS))


async def idle() -> None:
    """Returns when every other task waits for a timer, a thread, I/O or the test.

    Use it to show that something does *not* happen. To wait for something, use `until`.
    """
    # asyncio has no public way to ask whether callbacks are ready to run.
    ready = asyncio.get_running_loop()._ready  # type: ignore[attr-defined]
    await asyncio.sleep(0)
    await until(lambda: not ready)
