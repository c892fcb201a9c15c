"""Stopping the listener during a request, and during a TLS handshake."""

import asyncio
import ssl

import aiohttp
import pytest

from apis.meta.encoding.codec import decode_json, encode
from quotaapi.https import listener
from tests.helpers.fakes.clock import Clock
from tests.helpers.in_process.http_server import QUOTAS, HttpServer
from tests.helpers.objects.builders import a_quota

pytestmark = pytest.mark.integration

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class LateClient:
    """A client that aiohttp does not know when the server stops.

    Opens a connection, but does not send the last message of the TLS handshake yet.
    """

    def __init__(self, server: HttpServer) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._tls = server.client_ssl().wrap_bio(self._incoming, self._outgoing, server_hostname="127.0.0.1")
        self._port = server.port
        self._streams: Streams | None = None

    async def begin(self) -> None:
        self._streams = reader, writer = await asyncio.open_connection("127.0.0.1", self._port)
        while True:
            try:
                self._tls.do_handshake()
            except ssl.SSLWantReadError:
                writer.write(self._outgoing.read())
                await self._receive(reader)
            else:
                return

    async def create(self) -> bytes:
        """Finish the handshake and send a create; all that is said until the connection ends."""
        assert self._streams is not None
        reader, writer = self._streams
        body = encode(a_quota(name="late", namespace="ns"))
        head = (
            f"POST {QUOTAS} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer alice-token\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        )
        self._tls.write(head.encode() + body)
        writer.write(self._outgoing.read())
        try:
            return await self._heard(reader)
        finally:
            writer.close()

    async def _receive(self, reader: asyncio.StreamReader) -> None:
        async with asyncio.timeout(10):
            piece = await reader.read(65536)
        if piece:
            self._incoming.write(piece)
        else:
            self._incoming.write_eof()  # and TLS says so; more reads would return at once forever

    async def _heard(self, reader: asyncio.StreamReader) -> bytes:
        said = b""
        while True:
            try:
                piece = self._tls.read(65536)
            except ssl.SSLWantReadError:
                await self._receive(reader)
            else:
                if not piece:  # TLS was closed
                    return said
                said += piece


async def test_a_late_handshake_is_served_while_the_server_writes_and_the_connection_ends(server) -> None:
    late = LateClient(server)
    await late.begin()

    await server.listener.stop(1.0)
    said = await late.create()

    assert said.startswith(b"HTTP/1.1 201")
    assert b"Connection: close\r\n" in said


async def test_a_write_after_a_late_handshake_gets_a_503_once_the_server_stops_writing(server) -> None:
    late = LateClient(server)
    await late.begin()

    await server.listener.stop(1.0)
    server.mutations.cut_off()
    head, _, body = (await late.create()).partition(b"\r\n\r\n")

    assert head.startswith(b"HTTP/1.1 503")
    assert b"Retry-After: 1" in head
    assert b"Connection: close" in head
    assert decode_json(body).value["reason"] == "ServiceUnavailable"
    assert not server.quotas.objects


async def test_a_stop_waits_for_last_requests_only_while_connections_are_open(server, monkeypatch) -> None:
    monkeypatch.setattr(listener, "LAST_REQUEST_SECONDS", 3600)
    await (await server.session.get(QUOTAS)).read()

    async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
        tasks.create_task(server.listener.stop(1.0))
        last = await server.session.get(QUOTAS)

    assert (last.status, last.headers["Connection"]) == (200, "close")


async def test_requests_that_go_on_get_the_grace_once(server, monkeypatch) -> None:
    grace_seconds = 4.0
    begun = asyncio.Event()

    async def create(*_: object) -> None:
        begun.set()
        await asyncio.Event().wait()

    monkeypatch.setattr(server.quotas.store, "create", create)
    loop = asyncio.get_running_loop()
    client = loop.create_task(server.session.post(QUOTAS, json=a_quota(name="q", namespace="ns")))
    await begun.wait()

    clock = Clock.of_event_loop(monkeypatch)
    before = clock.now
    stopping = loop.create_task(server.listener.stop(grace_seconds))
    while not stopping.done():
        await clock.advance(grace_seconds / 16)
    await stopping
    took = clock.now - before
    server.mutations.cut_off()

    with pytest.raises(aiohttp.ClientConnectionError):
        await client
    assert 1 <= took / grace_seconds < 2  # aiohttp's own way takes two, and a little
