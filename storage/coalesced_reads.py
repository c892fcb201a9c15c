"""Linearizable reads that share requests.

A linearizable read must not be answered by a request that was sent before the reader asked. So
readers that arrive while a request is in flight gather, and the next request answers all of them.
There is one request at a time, however many readers there are, and each waits for at most two.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from typing import Generic, TypeVar

from apis.meta.storage.transaction import Unavailable

Answer = TypeVar("Answer")


class _SharedRequest(Generic[Answer]):
    """The keys that one request reads, and its outcome, which is None until it has ended."""

    def __init__(self) -> None:
        self.keys: set[str] = set()
        self.outcome: Answer | Unavailable | None = None
        self.ended: asyncio.Event | None = None
        """Exists while a reader sends the request or waits to send it."""


class CoalescedReads(Generic[Answer]):
    """Gathers concurrent reads into calls of `send(keys)`, which raises Unavailable if it fails."""

    def __init__(self, send: Callable[[Collection[str]], Awaitable[Answer]]) -> None:
        self._send = send
        self._next: _SharedRequest[Answer] = _SharedRequest()
        self._in_flight = asyncio.Lock()

    async def read(self, keys: Collection[str] = ()) -> Answer:
        """Returns the answer to a request for `keys` and other readers' keys. Raises Unavailable.

        If the reader that sent a request is cancelled, another one sends it again.
        """
        request = self._next
        request.keys.update(keys)
        while request.outcome is None:
            if request.ended is None:
                return await self._lead(request)
            await request.ended.wait()
        if isinstance(request.outcome, Unavailable):
            # A new exception for each reader: raised twice, one collects both tracebacks.
            raise type(request.outcome)(str(request.outcome)) from request.outcome
        return request.outcome

    async def _lead(self, request: _SharedRequest[Answer]) -> Answer:
        ended = request.ended = asyncio.Event()
        try:
            async with self._in_flight:
                if request is self._next:
                    self._next = _SharedRequest()
                answer = request.outcome = await self._send(request.keys)
        except Unavailable as error:
            request.outcome = error
            raise
        finally:
            request.ended = None
            ended.set()
        return answer
