"""Writes a watch to its connection, as fast as the client reads.

TLS keeps a buffer as large as a connection's largest write for as long as the connection is open. So a sink writes at
most PIECE_BYTES at a time, until the connection is full. It keeps the rest without a copy, so that the watchers of one
broadcaster share it.
"""

from collections.abc import Awaitable, Callable

from aiohttp import HttpVersion11, web

from quotaapi.endpoints.streaming.long_response import PIECE_BYTES
from quotaapi.endpoints.watch.backpressure import Backpressure


class WatchSink:
    """The body of a response whose head has been written: a `quotaapi.endpoints.watch.broadcast.Sink`.

    It bypasses aiohttp's writer, which frames and joins each chunk anew, with a copy for every watch. The
    broadcaster frames a chunk once for all of them (`chunk`).
    """

    __slots__ = ("_backpressure", "_next_iteration", "_protocol", "_request", "_rest")

    def __init__(
        self,
        request: web.BaseRequest,
        backpressure: Backpressure,
        next_iteration: Callable[[], Awaitable[None]],
    ) -> None:
        self._request = request
        self._protocol = request.protocol
        self._backpressure = backpressure
        self._next_iteration = next_iteration
        self._rest: memoryview | None = None

    @property
    def ready(self) -> bool:
        return self._rest is None and self._is_writable()

    def write(self, data: bytes) -> None:
        """Only if `ready`. `flush` writes what the connection does not take."""
        transport = self._protocol.transport
        if transport is not None and len(data) <= PIECE_BYTES:
            transport.write(data)
        else:
            self._rest = memoryview(data)
            self._write_rest()

    async def flush(self) -> None:
        """Wait until `ready`. Raises ConnectionError if the client is gone, or has been disconnected."""
        while not self.ready:
            transport = self._protocol.transport
            if transport is None or transport.is_closing():
                raise ConnectionError("the watch's connection is closed")
            await self._backpressure.wait(self._request.writer.drain(), transport.abort)
            await self._next_iteration()  # a thousand connections can drain at once
            self._write_rest()

    def _is_writable(self) -> bool:
        protocol = self._protocol
        transport = protocol.transport
        return transport is not None and not protocol.writing_paused and not transport.is_closing()

    def _write_rest(self) -> None:
        transport = self._protocol.transport
        while transport is not None and self._rest is not None and self._is_writable():
            transport.write(self._rest[:PIECE_BYTES])
            self._rest = self._rest[PIECE_BYTES:] or None


def is_chunked(request: web.BaseRequest) -> bool:
    """Whether a response of unknown length is sent in chunks: HTTP/1.0 has none."""
    return request.version >= HttpVersion11


def chunk(data: bytes) -> bytes:
    """`data` as one chunk of HTTP/1.1's transfer coding; it must not be empty."""
    return b"%x\r\n%b\r\n" % (len(data), data)
