"""Thousands of idle connections use little memory, do not disturb other clients, and are freed at the end."""

import asyncio
import resource
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from tests.faults.footprint import Footprint, footprint
from tests.faults.rig import Bounds, Rig, one_etcd, rig
from tests.helpers.server.process import ServerProcess

FIRST_KIB = 150
"""Maximum memory per connection in a new server, where most pages of the TLS buffers are still untouched."""
EACH_KIB = 400
"""Maximum memory per connection later. A TLS buffer of 256 KiB may lie on pages that earlier connections have used."""
LOAD_KIB = 64 * 1024
"""A margin for the objects and events of other clients."""
AT_ONCE = 50
"""Concurrent TLS handshakes."""
SPARE_DESCRIPTORS = 8
OTHER_FILES = 500
"""Files that this process and the server need for other purposes."""
FREED_SECONDS = 300.0
"""On a shared machine, a server needs some time to close ten thousand connections."""


async def connections_idle(bounds: Bounds) -> None:
    """Each connection sends one request and then stays idle.

    Memory depends on the number of open connections, not on how many there were before.
    """
    count = min(bounds.connections, _file_limit() - OTHER_FILES)
    async with one_etcd() as etcd, rig(etcd.endpoint, bounds) as running, running.load() as load:
        await load.some_answers(200)
        before = await _footprint(running)
        for each_kib in (FIRST_KIB, *[EACH_KIB] * bounds.rounds):
            async with idle(running.servers[0], count):
                await load.some_answers(200)
                peak = await _footprint(running)
                bounds.say(f"{before.text()}; with {count} connections {peak.text()}")
                assert peak.rss_kib - before.rss_kib < each_kib * count + LOAD_KIB, (before, peak)
                assert peak.descriptors >= count
            bounds.say(f"after them {(await freed(running, before)).text()}")


def _file_limit() -> int:
    """Raise the limit of open files to its maximum, for this process and its children. Returns the limit."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return hard


@asynccontextmanager
async def idle(server: ServerProcess, count: int) -> AsyncIterator[None]:
    """Open `count` connections, send one authenticated request on each, and abort them at the end."""
    context = server.ssl_context(admin=True)
    writers: list[asyncio.StreamWriter] = []
    try:
        while len(writers) < count:
            some = min(AT_ONCE, count - len(writers))
            writers += await asyncio.gather(*(_opened(server, context) for _ in range(some)))
        yield
    finally:
        for writer in writers:
            writer.transport.abort()


async def _opened(server: ServerProcess, context: ssl.SSLContext) -> asyncio.StreamWriter:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=context)
    writer.write(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
    head = await reader.readuntil(b"\r\n\r\n")
    assert b" 200 " in head, head
    return writer


async def _footprint(running: Rig) -> Footprint:
    return await footprint(running.sessions[0], running.servers[0].pid)


async def freed(running: Rig, before: Footprint) -> Footprint:
    """Wait until connections are closed and their tasks have ended."""
    spare = SPARE_DESCRIPTORS + 2 * running.bounds.clients  # requests in flight
    async with asyncio.timeout(FREED_SECONDS):
        while True:
            found = await _footprint(running)
            closed = found.descriptors <= before.descriptors + SPARE_DESCRIPTORS
            if closed and found.tasks <= before.tasks + spare:
                return found
            await asyncio.sleep(0.1)  # polls another process
