"""Bounds the memory that all watches together keep for slow clients.

Watches have no in-flight slot and no request timeout, and an event can have a megabyte. So two rules apply:

* A watch that encodes large objects by itself holds one of LARGE_WRITES slots until it has written them.
* While MAX_WAITING watches wait for their clients, a client that reads nothing for PATIENCE_SECONDS is disconnected.
  This also frees the slots. The client loses no event: it resumes from the last version that it saw.

While fewer watches wait, the connection's own time limit applies (`quotaapi.server.server_connection`).
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import Final

LARGE_BYTES: Final = 128 * 1024
"""Ordinary objects are encoded about 64 KiB at a time, and so need no slot."""

LARGE_WRITES: Final = 64

MAX_WAITING: Final = LARGE_WRITES
"""Not more, or clients that do not read could keep all slots."""

PATIENCE_SECONDS: Final = 2.0


class Backpressure:
    """Shared by the watches of a server. `waiting`: those whose connection is full."""

    def __init__(self) -> None:
        self.waiting = 0
        self._slots = asyncio.Semaphore(LARGE_WRITES)

    def room_for(self, size: int) -> AbstractAsyncContextManager[None]:
        """`async with` around encoding and writing objects of `size` bytes."""
        return self._slots if size > LARGE_BYTES else nullcontext()

    async def wait(self, drain: Awaitable[None], disconnect: Callable[[], None]) -> None:
        """Wait for `drain`, which `disconnect` must end.

        It is not cancelled instead: aiohttp cannot drain a connection again after a cancelled wait.
        """
        loop = asyncio.get_running_loop()
        timer: asyncio.TimerHandle

        def check() -> None:
            nonlocal timer
            if self.waiting >= MAX_WAITING:
                disconnect()
            else:
                timer = loop.call_later(PATIENCE_SECONDS, check)

        timer = loop.call_later(PATIENCE_SECONDS, check)
        self.waiting += 1
        try:
            await drain
        finally:
            self.waiting -= 1
            timer.cancel()
