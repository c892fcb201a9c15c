"""Watches of large objects whose clients read late or not at all."""

import pytest

from apis.meta.encoding import codec
from tests.helpers.clients.raw_http import stalled_client
from tests.helpers.in_process.http_server import QUOTAS, HttpServer
from tests.helpers.objects.builders import a_quota
from tests.helpers.waiting import until

WATCH = f"{QUOTAS}?watch=1"
SIZE = 12_000_000
"""More than the kernel buffers for a client."""


async def store(server: HttpServer, name: str) -> None:
    metadata = {"name": name, "namespace": "ns", "text": "x" * SIZE}
    await server.quotas.storage.put(a_quota() | {"metadata": metadata})


async def test_a_client_that_does_not_read_delays_no_other_watch(server, counted) -> None:
    await store(server, "a")
    await store(server, "b")
    stalled = await stalled_client(server, WATCH)
    try:
        await until(lambda: counted("apiserver_init_events_total") == 1)

        async with server.session.get(f"{WATCH}&timeoutSeconds=1") as answer:
            lines = (await answer.read()).splitlines()

        assert len(lines) == 2
        assert counted("apiserver_init_events_total") == 3, "the stalled watch is still at `a`"
    finally:
        stalled.transport.abort()


@pytest.mark.parametrize("last", ["BOOKMARK", "ERROR"])
async def test_a_watch_that_ends_during_a_large_line_completes_it_first(server, last) -> None:
    async with server.session.get(f"{WATCH}&allowWatchBookmarks=true") as answer:
        await store(server, "a")
        start = await answer.content.readany()

        if last == "ERROR":
            server.quotas.storage.stack.fanout.expire_all()
        else:
            server.watches.end()

        lines = (start + await answer.content.read()).splitlines()
    assert [codec.decode_json(line).value["type"] for line in lines] == ["ADDED", last]


async def test_the_size_of_a_watch_s_response_includes_its_events(server, counted) -> None:
    await store(server, "a")
    async with server.session.get(WATCH) as answer:
        server.watches.end()
        await answer.read()

    await until(lambda: not server.watches.open)

    assert counted("apiserver_response_sizes_sum", verb="WATCH") > SIZE
