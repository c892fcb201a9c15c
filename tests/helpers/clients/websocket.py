"""A WebSocket client that shows each frame, and only does what the test tells it to do."""

import asyncio
import struct
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

from aiohttp import WSCloseCode, WSMsgType

from apis.meta.encoding import codec
from tests.helpers.in_process.http_server import QUOTAS, HttpServer
from tests.helpers.server.process import ServerProcess

WATCH = f"{QUOTAS}?watch=1"
HANDSHAKE = {
    "Host": "x",
    "Authorization": "Bearer alice-token",
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Key": "MDEyMzQ1Njc4OWFiY2RlZg==",
    "Sec-WebSocket-Version": "13",
}
_FINAL = 0x80
_MASKED = 0x80
_SECONDS = 30
"""Less than the time after which the server closes any connection that isn't read."""


def frame(opcode: int, payload: bytes = b"", *, is_final: bool = True) -> bytes:
    """Returns a client's frame. Its mask is zero, which leaves the payload as it is."""
    size = len(payload)
    length = bytes([_MASKED | size]) if size < 126 else struct.pack("!BH", _MASKED | 126, size)
    return bytes([_FINAL * is_final | opcode]) + length + bytes(4) + payload


def endless_message() -> bytes:
    """Returns many empty fragments, without a final one."""
    return frame(WSMsgType.TEXT, is_final=False) + frame(WSMsgType.CONTINUATION, is_final=False) * 10_000


def closing(code: WSCloseCode = WSCloseCode.OK) -> tuple[WSMsgType, bytes]:
    """Returns the opcode and the payload of a close frame."""
    return WSMsgType.CLOSE, struct.pack("!H", code)


@dataclass
class RawWebSocket:
    """A connection on which the response's headers have arrived. Their names are in lowercase."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    status: int
    headers: dict[str, str]

    async def receive(self) -> tuple[WSMsgType, bytes]:
        """Returns the opcode and the payload of the next frame, which must be a whole message."""
        assert self.status == 101
        async with asyncio.timeout(_SECONDS):
            first, size = await self.reader.readexactly(2)
            if size >= 126:
                smallest, width = {126: (126, 2), 127: (65536, 8)}[size]
                size = int.from_bytes(await self.reader.readexactly(width))
                assert size >= smallest, "browsers insist on the shortest form of the length"
            return WSMsgType(first - _FINAL), await self.reader.readexactly(size)

    async def event(self) -> Any:
        opcode, payload = await self.receive()
        assert opcode is WSMsgType.TEXT
        return codec.decode_json(payload).value

    async def rest(self) -> bytes:
        """Returns everything that arrives until the server closes the connection."""
        async with asyncio.timeout(_SECONDS):
            return await self.reader.read()


@asynccontextmanager
async def raw_websocket(
    server: HttpServer | ServerProcess,
    path: str = WATCH,
    headers: Mapping[str, str | None] | None = None,
    *,
    status: int = 101,
    method: str = "GET",
) -> AsyncIterator[RawWebSocket]:
    """Sends a handshake, and checks the status of the response. A header whose value is None is left out."""
    given = {**HANDSHAKE, **(headers or {})}
    tls = server.client_ssl() if isinstance(server, HttpServer) else server.ssl_context()
    lines = [f"{name}: {value}" for name, value in given.items() if value is not None]
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=tls)
    try:
        writer.write("\r\n".join((f"{method} {path} HTTP/1.1", *lines, "", "")).encode())
        async with asyncio.timeout(_SECONDS):
            status_line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
        assert int(status_line.split()[1]) == status
        received = {name.lower(): value for name, _, value in (field.partition(": ") for field in fields)}
        yield RawWebSocket(reader, writer, status, received)
    finally:
        writer.transport.abort()
