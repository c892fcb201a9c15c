"""Connections without credentials share a bounded amount of memory, and cannot lock others out."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from unittest.mock import Mock

import pytest
import pytest_asyncio

from quotaapi.https.unauthenticated import CONNECTION_BYTES, UnauthenticatedConnections
from tests.helpers.in_process.http_server import HttpServer, Permissive, http_server

MAX_CONNECTIONS = 4
"""The number of connections without credentials that the server keeps."""
SOON_SECONDS = 20
"""Less than the time that a client has for its handshake or for a request's head."""

PROBE = b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n"
AS_ALICE = b"HEAD /apis HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer alice-token\r\n\r\n"
AS_NOBODY = AS_ALICE.replace(b"alice", b"wrong")


class Clients:
    def __init__(self, server: HttpServer) -> None:
        self._server = server
        self.writers: list[asyncio.StreamWriter] = []

    async def connect(self, request: bytes | None) -> asyncio.StreamReader:
        """Sends a request and reads the head of its response. With None, not even TLS begins."""
        tls = self._server.client_ssl() if request else None
        reader, writer = await asyncio.open_connection("127.0.0.1", self._server.port, ssl=tls)
        self.writers.append(writer)
        if request:
            writer.write(request)
            await reader.readuntil(b"\r\n\r\n")
        return reader


@pytest.fixture
def authorizer() -> Permissive | None:
    return None


@pytest_asyncio.fixture
async def clients(certificates: Path, authorizer: Permissive | None) -> AsyncIterator[Clients]:
    limit = UnauthenticatedConnections(MAX_CONNECTIONS * CONNECTION_BYTES + CONNECTION_BYTES // 2)
    async with http_server(certificates, unauthenticated=limit, authorizer=authorizer) as server:
        connected = Clients(server)
        yield connected
        for writer in connected.writers:
            writer.transport.abort()


async def closed(reader: asyncio.StreamReader) -> None:
    async with asyncio.timeout(SOON_SECONDS):
        with suppress(ConnectionError):
            await reader.read()


@pytest.mark.parametrize("sent", [None, PROBE, AS_NOBODY], ids=["silent", "probe", "wrong token"])
async def test_the_oldest_connections_without_credentials_are_closed_first(
    clients: Clients, sent: bytes | None
) -> None:
    readers = [await clients.connect(sent) for _ in range(2 * MAX_CONNECTIONS)]

    for reader in readers[:MAX_CONNECTIONS]:
        await closed(reader)
    await clients.connect(AS_ALICE)


@pytest.mark.parametrize("authorizer", [Permissive()])
async def test_the_direct_connections_of_a_tenant_are_limited_too(clients: Clients) -> None:
    readers = [await clients.connect(AS_ALICE) for _ in range(MAX_CONNECTIONS + 1)]

    await closed(readers[0])


async def test_an_authenticated_connection_stays_open(clients: Clients) -> None:
    alice = await clients.connect(AS_ALICE)
    strangers = [await clients.connect(PROBE) for _ in range(2 * MAX_CONNECTIONS)]
    await closed(strangers[0])

    clients.writers[0].write(AS_ALICE)

    assert (await alice.readline()).startswith(b"HTTP/1.1 ")


async def test_a_huge_head_without_credentials_is_cut_off(clients: Clients) -> None:
    reader = await clients.connect(PROBE)

    clients.writers[0].write(PROBE[:-2] + (b"X-Padding: " + b"x" * 30_000 + b"\r\n") * 20)

    await closed(reader)


def test_oversized_headers_do_not_displace_a_new_connection() -> None:
    connections = UnauthenticatedConnections()
    new = Mock()
    flood = [Mock() for _ in range(100)]
    connections.add(new)

    for connection in flood:
        connections.add(connection)
        connections.received(connection, 900_000)

    assert any(connection.abort.called for connection in flood)
    assert not new.abort.called
