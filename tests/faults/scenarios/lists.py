"""Clients request hundreds of long lists, and read them fully, partly or not at all.

Each list must take little memory, and other clients must still be served.
"""

import asyncio
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from tests.faults.footprint import footprint
from tests.faults.rig import Bounds, Rig, one_etcd, rig
from tests.faults.scenarios.connections import freed
from tests.helpers.etcd.filling import fill
from tests.helpers.objects.builders import a_quota
from tests.helpers.server.process import GROUP_PATH, ServerProcess

PADDING = 1_300
"""Makes a quota as large as an ordinary shoot (1.8 KB)."""
EACH_KIB = 400
"""Maximum memory per response, whatever its length: one chunk, 250 KiB of TLS buffers, and, while other clients
write, a share of the references to the 20,000 records of its version.
"""
LOAD_KIB = 48 * 1024
"""A margin for the objects and events of other clients. With a window of the default size, their events alone
would take 90 MB.
"""
READ_BYTES = 64 * 1024
"""Size of a client's reads and of its receive buffer."""
LISTS_PER_SECOND = 50_000
"""Minimum number of objects per second, all lists together. Determines the request timeout."""
FILLED_SECONDS = 60.0
READ_WHOLE = 3
"""Of this many lists, one is read fully and one partly."""
SHAPES = (
    "application/json",
    "application/json;as=Table;v=v1;g=meta.k8s.io",
    "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io",
)


@dataclass(slots=True)
class Tally:
    """`whole`: the number of lists that were read fully."""

    whole: int = 0


async def lists_unread(bounds: Bounds) -> None:
    """A third of the clients reads the whole list, a third a part, and a third nothing. Some want tables or metadata.

    Unread responses end with the request timeout, which frees their memory.
    """
    seconds = max(15, bounds.listers * bounds.objects // LISTS_PER_SECOND)
    arguments = ("--request-timeout", f"{seconds}s", "--watch-cache-size", str(bounds.window))
    async with one_etcd() as etcd, rig(etcd.endpoint, bounds, arguments=arguments) as running:
        await running.apis[0].have(a_quota())
        await fill(etcd.endpoint, bounds.objects, padding=PADDING)
        await _filled(running, bounds.objects)
        server = running.servers[0]
        session = running.sessions[0]
        async with running.load() as load:
            await load.some_answers(200)
            before = await footprint(session, server.pid)
            peak_kib = 0
            async with _listing(server, bounds.listers) as tally:
                async with asyncio.timeout(3 * seconds):
                    while tally.whole < bounds.listers // READ_WHOLE:
                        await load.some_answers(20)
                        found = await footprint(session, server.pid)
                        peak_kib = max(peak_kib, found.rss_kib)
                # Inside the block: the clients that do not read are still connected.
                after = await freed(running, before)
        bounds.say(
            f"{before.text()}; with {bounds.listers} lists of {bounds.objects} objects "
            f"{peak_kib / 1024:.0f} MiB; after them {after.text()}"
        )
        assert peak_kib - before.rss_kib < EACH_KIB * bounds.listers + LOAD_KIB
        assert after.rss_kib < before.rss_kib + LOAD_KIB


async def _filled(running: Rig, count: int) -> None:
    async with asyncio.timeout(FILLED_SECONDS):
        while True:
            answer = await running.apis[0].request("GET", "quotas?limit=1")
            if answer.body["metadata"].get("remainingItemCount", 0) >= count:
                return
            await asyncio.sleep(0.1)  # polls another process


@asynccontextmanager
async def _listing(server: ServerProcess, count: int) -> AsyncIterator[Tally]:
    tally = Tally()
    context = server.ssl_context()
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(_list(server, context, number, tally)) for number in range(count)]
        yield tally
        for task in tasks:
            task.cancel()


async def _list(server: ServerProcess, context: ssl.SSLContext, number: int, tally: Tally) -> None:
    accept = SHAPES[number // 10 % len(SHAPES)] if number % 10 == 0 else SHAPES[0]
    reader, writer = await _connection(server, context)
    try:
        writer.write(
            f"GET {GROUP_PATH}/quotas?resourceVersion=0 HTTP/1.1\r\nHost: localhost\r\n"
            f"Accept: {accept}\r\nConnection: close\r\n\r\n".encode()
        )
        head = await reader.readuntil(b"\r\n\r\n")
        assert b" 200 " in head, head
        if number % READ_WHOLE == 0:
            await _read(reader, 1 << 40)
            tally.whole += 1
            return
        if number % READ_WHOLE == 1:
            await _read(reader, 1 << 20)
        writer.transport.pause_reading()  # type: ignore[attr-defined]  # of a transport that reads
        await asyncio.Event().wait()
    finally:
        writer.transport.abort()


async def _read(reader: asyncio.StreamReader, most: int) -> None:
    while most > 0 and (data := await reader.read(READ_BYTES)):
        most -= len(data)


async def _connection(
    server: ServerProcess, context: ssl.SSLContext
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """With a small receive buffer. By default the kernel would accept some megabytes that the client does not read."""
    sock = socket.socket()
    sock.setblocking(False)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, READ_BYTES)
    await asyncio.get_running_loop().sock_connect(sock, ("127.0.0.1", server.port))
    return await asyncio.open_connection(sock=sock, ssl=context, server_hostname="127.0.0.1", limit=READ_BYTES)
