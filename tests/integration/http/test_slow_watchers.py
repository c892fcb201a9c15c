"""Watches of large objects, and of clients that read slowly or not at all."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from apis.meta.encoding import codec
from quotaapi.endpoints.watch import backpressure
from tests.builders import a_quota
from tests.fakes.http_server import QUOTAS, HttpServer, http_server
from tests.integration.http.test_unread import COUNT, asking, fill

MANY = 3
WATCH = f"{QUOTAS}?watch=1"


@pytest.fixture
async def server(certificates: Path, monkeypatch) -> AsyncIterator[HttpServer]:
    monkeypatch.setattr(backpressure, "LARGE_WRITES", MANY)
    monkeypatch.setattr(backpressure, "MAX_WAITING", MANY)
    async with http_server(certificates) as running:
        yield running


async def until(holds: Callable[[], bool]) -> None:
    async with asyncio.timeout(30):
        while not holds():  # noqa: ASYNC110 -- counters
            await asyncio.sleep(0.01)


async def unread(stack: AsyncExitStack, server: HttpServer, count: int) -> None:
    for _ in range(count):
        # The callback keeps the writer, which would close its connection when it is freed.
        stack.callback(lambda writer: writer.transport.abort(), await asking(server, WATCH))


async def names(answer, count: int) -> list[str]:
    """Of the next events. Their lines are too long for aiohttp's `readline`."""
    data = bytearray()
    lines = 0
    async with asyncio.timeout(30):
        while lines < count:
            part = await answer.content.readany()
            assert part, "the watch has ended"
            data += part
            lines += part.count(b"\n")
    events = [codec.decode_json(bytes(line)).value for line in data.splitlines()]
    return [event["object"]["metadata"]["name"] for event in events]


async def test_large_objects_wait_for_a_slot_and_small_ones_do_not(server, monkeypatch) -> None:
    monkeypatch.setattr(backpressure, "PATIENCE_SECONDS", 3600.0)
    fill(server)
    server.quotas._store("ns", "small", a_quota(name="small", namespace="ns"))
    async with AsyncExitStack() as stack:
        await unread(stack, server, 2 * MANY)
        await until(lambda: server.watches.open == 2 * MANY)
        await until(lambda: server.watches.backpressure.waiting >= MANY)

        async with server.session.get(f"{WATCH}&fieldSelector=metadata.name=small") as answer:
            assert await names(answer, 1) == ["small"]
            assert server.watches.backpressure.waiting <= MANY


async def test_many_clients_that_do_not_read_are_disconnected_until_few_are_left(
    server, monkeypatch
) -> None:
    monkeypatch.setattr(backpressure, "PATIENCE_SECONDS", 0.05)
    fill(server)
    async with AsyncExitStack() as stack:
        await unread(stack, server, 3 * MANY)
        await until(lambda: server.watches.initial_events["quotas"] >= 3 * MANY)
        await until(lambda: server.watches.open < MANY)


async def test_one_client_that_does_not_read_stays_connected(server, monkeypatch) -> None:
    monkeypatch.setattr(backpressure, "PATIENCE_SECONDS", 0.0)
    fill(server)
    async with server.session.get(WATCH) as answer:
        await until(lambda: server.watches.backpressure.waiting == 1)

        assert sorted(await names(answer, COUNT)) == sorted(f"q{n}" for n in range(COUNT))
