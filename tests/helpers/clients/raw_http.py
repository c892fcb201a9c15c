"""Helpers for the HTTP tests."""

import asyncio
import socket

from tests.helpers.in_process.http_server import QUOTAS, HttpServer
from tests.helpers.objects.builders import a_quota


async def create(server: HttpServer, name: str = "a") -> None:
    answer = await server.session.post(QUOTAS, json=a_quota(name=name, namespace="ns"))
    assert answer.status == 201, await answer.text()


LARGE_QUOTAS = 40
PADDING = "x" * 500_000
"""20 MB in total, which is more than the kernel buffers for a client."""


async def store_large_quotas(server: HttpServer) -> None:
    for number in range(LARGE_QUOTAS):
        metadata = {"name": f"q{number}", "namespace": "ns", "uid": str(number), "text": PADDING}
        quota = a_quota() | {"metadata": metadata}
        await server.quotas.storage.put(quota)


async def stalled_client(server: HttpServer, path: str = QUOTAS, more: str = "") -> asyncio.StreamWriter:
    """A client that reads nothing and has a small receive buffer."""
    sock = socket.socket()
    sock.setblocking(False)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * 1024)
    await asyncio.get_running_loop().sock_connect(sock, ("127.0.0.1", server.port))
    _, writer = await asyncio.open_connection(
        sock=sock, ssl=server.client_ssl(), server_hostname="127.0.0.1", limit=64 * 1024
    )
    writer.transport.pause_reading()  # type: ignore[attr-defined]  # of a transport that reads
    head = f"GET {path} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer alice-token\r\n{more}\r\n"
    writer.write(head.encode())
    return writer
