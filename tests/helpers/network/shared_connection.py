"""Sends two requests over one connection, as a proxy does for different users."""

import asyncio
import re
import ssl
from contextlib import suppress
from enum import Enum, auto
from typing import NamedTuple

CHUNKED = "Transfer-Encoding: chunked"
EXPECTING = ("Expect: 100-continue", "Content-Length: 4")
"""The headers of a request that waits for an invitation to send its body."""
WAIT_SECONDS = 60


class Wait(Enum):
    """The point at which the client waits for the first response."""

    BEFORE_THE_BODY = auto()
    BETWEEN_THE_REQUESTS = auto()
    NEVER = auto()


class Responses(NamedTuple):
    """The status codes of all responses, and whether the first one says `Connection: close`."""

    statuses: list[int]
    first_closes: bool


def head_of(method: str, path: str, *headers: str, host: str = "x") -> bytes:
    return "\r\n".join((f"{method} {path} HTTP/1.1", f"Host: {host}", *headers, "", "")).encode()


def chunked_body(trailer: str, data: bytes = b"{}") -> bytes:
    return b"%x\r\n%s\r\n0\r\n%s\r\n\r\n" % (len(data), data, trailer.encode())


async def send_both(
    port: int,
    tls: ssl.SSLContext | None,
    head: bytes,
    body: bytes,
    second: bytes,
    wait: Wait = Wait.BETWEEN_THE_REQUESTS,
) -> Responses:
    """Sends a request's `head` and `body`, and then a `second` request, even if the server has said that it closes.

    It reads until the connection ends, so the second request needs `Connection: close`.
    """
    before, after = {
        Wait.BEFORE_THE_BODY: (head, body + second),
        Wait.BETWEEN_THE_REQUESTS: (head + body, second),
        Wait.NEVER: (head + body + second, b""),
    }[wait]
    reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=tls)
    try:
        async with asyncio.timeout(WAIT_SECONDS):
            writer.write(before)
            first = await reader.readuntil(b"\r\n\r\n")
            writer.write(after)
            received = first
            with suppress(ConnectionError, ssl.SSLError):  # Writing to a closed connection can reset it.
                while data := await reader.read(2**16):
                    received += data
    finally:
        writer.close()
    statuses = [int(code) for code in re.findall(rb"HTTP/1\.1 (\d{3}) ", received)]
    return Responses(statuses, first_closes=b"\r\nConnection: close\r\n" in first)
