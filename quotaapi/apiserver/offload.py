"""Keeps long computations from blocking the event loop, in one of two ways.

*A large object is processed in a thread.* Decoding, defaults, validation and patches take some milliseconds per 10 KiB.
For an ordinary object that is cheaper than a thread; for one of a megabyte it would block the loop for a second:

    found = await offload.run_if_large(size, function, obj)

Such a function must be pure: it changes nothing but the object of its own request, and uses no locks or caches that
belong to the event loop. Expensive CEL expressions run in the same threads.

*A long list is processed in parts*, and other tasks run in between:

    async for some in in_parts(records): ...
"""

import asyncio
import sys
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Final, ParamSpec, TypeVar

from apis.meta import errors
from apis.meta.storage.record import Record

P = ParamSpec("P")
T = TypeVar("T")

LARGE_BYTES: Final = 16 * 1024
"""The size as JSON from which an object counts as large. The worst content takes 1.6 ms per KiB."""

MAX_ARRIVING_BYTES: Final = 48 * 1024 * 1024
"""The limit for all large bodies that are still being received."""

MAX_WAITING_BYTES: Final = 16 * 1024 * 1024
"""The limit for all large bodies that are being processed. A decoded body takes ten times its bytes."""

_THREADS: Final = 2
"""The threads share one interpreter. The second only lets a body of 100 KiB overtake one of 3 MiB."""

_SWITCH_SECONDS: Final = 0.001
_TOO_MANY: Final = "Too many large requests, please try again later."


class ThreadOffload:
    """A thread pool, and the count of the bytes that large requests hold in memory."""

    def __init__(self, *, max_waiting_bytes: int = MAX_WAITING_BYTES) -> None:
        self._threads = ThreadPoolExecutor(_THREADS, thread_name_prefix="offload")
        # Callers wait here, because the executor's queue would keep the arguments of cancelled calls.
        self._free_threads = asyncio.Semaphore(_THREADS)
        self._max_waiting_bytes = max_waiting_bytes
        self._closed = False
        self.waiting_bytes = 0
        self.arriving_bytes = 0

    async def begin(
        self, size: int, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Runs the first function of a request. Raises 429 if too many bytes are waiting, and 503 after `close`."""
        if self._closed:
            raise errors.service_unavailable("the server is shutting down")
        if self.waiting_bytes and self.waiting_bytes + size > self._max_waiting_bytes:
            raise errors.too_many_requests(_TOO_MANY)
        return await self.run(size, function, *args, **kwargs)

    async def run(
        self, size: int, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Runs a function that works on `size` bytes in a thread. Raises ConnectionError after `close`."""
        with self.count_waiting(size):
            async with self._free_threads:
                if self._closed:
                    # The request's write may have been stored: no response is better than one that denies it.
                    raise ConnectionError("the server is torn down")
                call = partial(function, *args, **kwargs)
                return await asyncio.wrap_future(self._threads.submit(call))

    async def run_if_large(
        self, size: int, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Runs a function in a thread if `size` is at least LARGE_BYTES, else directly."""
        if size < LARGE_BYTES:
            return function(*args, **kwargs)
        return await self.run(size, function, *args, **kwargs)

    def count_arriving(self, size: int) -> None:
        """Counts bytes of a large body that is being received. Raises 429 if there are too many.

        Call it with the negative total once the body is complete or abandoned.
        """
        if size > 0 and self.arriving_bytes + size > MAX_ARRIVING_BYTES:
            raise errors.too_many_requests(_TOO_MANY)
        self.arriving_bytes += size

    @contextmanager
    def count_waiting(self, size: int) -> Iterator[None]:
        """Counts the bytes that a large request keeps in memory while it waits for a thread, a lock or etcd."""
        self.waiting_bytes += size
        try:
            yield
        finally:
            self.waiting_bytes -= size

    def close(self) -> None:
        """Lets running functions return, and starts no new ones."""
        self._closed = True
        self._threads.shutdown(wait=False, cancel_futures=True)


async def in_parts(
    records: Sequence[Record], *, max_records: int = 100, max_bytes: int = 256 * 1024
) -> AsyncIterator[Sequence[Record]]:
    """Yields the records in order, a few at a time, and lets other tasks run in between.

    A record that is larger than `max_bytes` is a part of its own.
    """
    start = size = 0
    for at, record in enumerate(records):
        size += len(record.body)
        if at > start and (at - start >= max_records or size > max_bytes):
            yield records[start:at]
            await asyncio.sleep(0)
            start = at
            size = len(record.body)
    if start < len(records):
        yield records[start:]


def shorten_switch_interval() -> None:
    """Makes threads yield the interpreter sooner, since a request needs the event loop several times.

    This affects the whole process, and costs nothing while only one thread computes.
    """
    sys.setswitchinterval(_SWITCH_SECONDS)
