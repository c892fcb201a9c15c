"""A TCP proxy that loses, delays and duplicates messages, and stalls or cuts connections."""

import asyncio
import random
import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Literal

from tests.helpers.network.ports import bound
from tests.helpers.waiting import until

_CHUNK = 1 << 16
_CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)
_ETCD_WRITE = re.compile(rb'POST /v3/kv/txn .*"request_(put|delete_range)"', re.DOTALL)

Copy = Literal["first", "second"]


@dataclass(frozen=True, slots=True)
class ConnectionFaults:
    """Settings for the random faults that the proxy applies to each chunk of a response."""

    delay_seconds: float = 0.0
    """The maximum random delay that is added to each chunk."""
    cut: float = 0.0
    """The probability that the connection is cut in the middle of a chunk."""
    lose: float = 0.0
    """The probability that the connection is cut before a chunk."""
    stuck: float = 0.0
    """The probability that a chunk arrives `stuck_seconds` late, which also delays all later chunks."""
    stuck_seconds: float = 0.0


NO_FAULTS = ConnectionFaults()


class _Link:
    """A pair of connections: from a client to the proxy, and from the proxy to the server."""

    def __init__(self, client: asyncio.StreamWriter) -> None:
        self.client = client
        self.upstream: asyncio.StreamWriter | None = None
        self.head = b""
        self.ended = asyncio.Event()
        self.loses_answer = False
        self.is_silent = False
        self.held: list[bytes] | None = None

    def cut(self) -> None:
        self.ended.set()
        for side in (self.client, self.upstream):
            if side is not None:
                side.transport.abort()


class FaultProxy:
    """Forwards connections to a loopback port. Traffic passes unchanged until the test injects a fault.

    With `double_writes`, each write to etcd's gateway is sent twice, as a retrying proxy might do. Its value
    selects whether the client gets the first or the second response. `seed` makes the random `faults`
    reproducible.
    """

    def __init__(self, upstream_port: int, *, seed: int, double_writes: Copy | None) -> None:
        self._random = random.Random(seed)
        self._double_writes = double_writes
        self._upstream_port = upstream_port
        self._links: set[_Link] = set()
        self._server: asyncio.Server | None = None
        self._flowing = asyncio.Event()
        self._flowing.set()
        self._lose_answers_to = b""
        self._hold = b""
        self._held: list[bytes] = []
        self.lost = asyncio.Event()
        """Set when the proxy has dropped a response. By then, the server has processed the request."""
        self.holding = asyncio.Event()
        """Set when the proxy is delaying a request or the second copy of a write."""
        self.before_second = asyncio.Event()
        """Clear this event to delay the second copy of each write until it is set again."""
        self.before_second.set()
        self.writes: list[bytes] = []
        """The requests that were sent twice, in order."""
        self.faults = NO_FAULTS
        self.troubles = 0
        """The number of connections that `faults` has cut or stalled."""
        self._is_blocked: Callable[[bytes], bool] = lambda _head: False
        self.connections = 0
        self._socket = bound()
        self.port: int = self._socket.getsockname()[1]

    @property
    def endpoint(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def lose_answer_to(self, words: bytes) -> None:
        """Forwards the next request that contains `words`, but drops its response and cuts the connection."""
        self.lost.clear()
        self._lose_answers_to = words

    def hold_request(self, words: bytes) -> None:
        """Delays the next request that contains `words` until `deliver_held` is called."""
        self.holding.clear()
        self._hold = words

    async def deliver_held(self) -> bytes:
        """Delivers the delayed request after its client has given up, and returns the response."""
        return await self._send(b"".join(self._held))

    async def deliver_late(self, write: bytes) -> bool:
        """Replays one of the recorded `writes`, and returns whether etcd applied it."""
        return b'"succeeded":true' in await self._send(write)

    def block(self, is_blocked: Callable[[bytes], bool]) -> None:
        """Cuts every current and future connection whose first bytes satisfy `is_blocked`."""
        self._is_blocked = is_blocked
        for link in tuple(self._links):
            if is_blocked(link.head):
                link.cut()

    def stall(self) -> None:
        """Stops forwarding data, but keeps the connections open."""
        self._flowing.clear()

    def silence(self) -> None:
        """Keeps the current connections open, but drops all their data from now on. New connections work."""
        for link in self._links:
            link.is_silent = True

    def flow(self) -> None:
        self._flowing.set()

    def lead_to(self, upstream_port: int) -> None:
        """Cuts all connections, and forwards new ones to a different port."""
        self._upstream_port = upstream_port
        self.cut()

    def cut(self) -> None:
        """Cuts all current connections. New connections are still accepted."""
        for link in tuple(self._links):
            link.cut()

    async def refuse(self) -> None:
        """Cuts all connections and refuses new ones. The port stays reserved, but nothing listens on it."""
        if self._server is not None:
            for listening in self._server.sockets:
                asyncio.get_running_loop().remove_reader(listening.fileno())
            # A connection that was just accepted only gets its transport in the next iteration of the event
            # loop. If the server closed before then, asyncio would leave that connection open.
            await asyncio.sleep(0)
            await asyncio.sleep(0)
            self._server.close()
            self._server = None
            self._socket = bound(self.port)
        self.cut()

    async def listen(self) -> None:
        self._server = await asyncio.start_server(self._serve, sock=self._socket)
        self.port = self._server.sockets[0].getsockname()[1]

    async def close(self) -> None:
        self.flow()
        await self.refuse()
        self._socket.close()
        await until(lambda: not self._links)

    async def _send(self, request: bytes) -> bytes:
        """Sends an HTTP request on a new connection, and returns the whole response."""
        reader, writer = await asyncio.open_connection("127.0.0.1", self._upstream_port)
        try:
            writer.write(request.replace(b"\r\n", b"\r\nConnection: close\r\n", 1))
            async with asyncio.timeout(30):
                return await reader.read()
        finally:
            writer.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        link = _Link(writer)
        self._links.add(link)
        try:
            from_upstream, link.upstream = await asyncio.open_connection("127.0.0.1", self._upstream_port)
            async with asyncio.TaskGroup() as group:
                requests = group.create_task(self._requests(link, reader, link.upstream))
                answers = group.create_task(self._answers(link, from_upstream))
                await link.ended.wait()
                requests.cancel()
                answers.cancel()
        except* OSError, asyncio.IncompleteReadError:
            pass
        finally:
            self._links.discard(link)
            link.cut()

    async def _requests(self, link: _Link, reader: asyncio.StreamReader, upstream: asyncio.StreamWriter) -> None:
        while chunk := await (_request(reader) if self._double_writes else reader.read(_CHUNK)):
            link.head = link.head or chunk
            if self._is_blocked(link.head):
                break
            await self._flowing.wait()
            if link.is_silent:
                continue
            if self._double_writes and _ETCD_WRITE.match(chunk):
                link.client.write(await self._send_twice(chunk))
                continue
            if self._lose_answers_to and self._lose_answers_to in chunk:
                self._lose_answers_to = b""
                link.loses_answer = True
            if self._hold and self._hold in chunk:
                self._hold = b""
                self._held = []
                link.held = self._held
                self.holding.set()
            if link.held is not None:
                link.held.append(chunk)
                continue
            upstream.write(chunk)
            await upstream.drain()
        link.cut()

    async def _send_twice(self, write: bytes) -> bytes:
        self.writes.append(write)
        first = await self._send(write)
        if not self.before_second.is_set():
            self.holding.set()
            await self.before_second.wait()
        second = await self._send(write)
        return first if self._double_writes == "first" else second

    async def _answers(self, link: _Link, reader: asyncio.StreamReader) -> None:
        while chunk := await reader.read(_CHUNK):
            await self._flowing.wait()
            if link.is_silent:
                continue
            if link.loses_answer:
                self.lost.set()
                break
            surviving = await self._with_faults(chunk)
            link.client.write(surviving)
            await link.client.drain()
            if len(surviving) < len(chunk):
                break
        if not link.is_silent:
            link.cut()

    async def _with_faults(self, chunk: bytes) -> bytes:
        """Applies random faults to a chunk, including delays, and returns the bytes that should reach the client."""
        faults = self.faults
        if faults is NO_FAULTS:
            return chunk
        roll = self._random.random()
        if roll < faults.cut + faults.lose + faults.stuck:
            self.troubles += 1
            if roll < faults.cut + faults.lose:
                return chunk[: len(chunk) // 2] if roll < faults.cut else b""
            await asyncio.sleep(faults.stuck_seconds)
        await asyncio.sleep(faults.delay_seconds * self._random.random())
        return chunk


async def _request(reader: asyncio.StreamReader) -> bytes:
    """Reads one whole HTTP request."""
    head = await reader.readuntil(b"\r\n\r\n")
    length = _CONTENT_LENGTH.search(head)
    return head + await reader.readexactly(int(length[1]) if length else 0)


@asynccontextmanager
async def fault_proxy(
    upstream_port: int, *, seed: int = 1, double_writes: Copy | None = None
) -> AsyncIterator[FaultProxy]:
    """Runs a proxy on a free loopback port."""
    proxy = FaultProxy(upstream_port, seed=seed, double_writes=double_writes)
    await proxy.listen()
    try:
        yield proxy
    finally:
        await proxy.close()
