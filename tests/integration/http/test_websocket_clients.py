"""What the client of a WebSocket can do to its watch: ping, leave, stop reading, or flood."""

import asyncio
import logging
import socket
import tracemalloc
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack

import pytest
from aiohttp import WSCloseCode, WSMsgType

from quotaapi.apiserver.tenants.limits import TenantLimits, Tenants
from quotaapi.https.connection import HEADER_SECONDS, UNREAD_SECONDS
from quotaapi.https.listener import KEEPALIVE_SECONDS
from tests.helpers.clients.websocket import WATCH, RawWebSocket, closing, endless_message, frame, raw_websocket
from tests.helpers.fakes.clock import Clock, fast_forward
from tests.helpers.in_process.http_server import QUOTAS, HttpServer, Permissive, http_server
from tests.helpers.objects.builders import a_quota
from tests.helpers.waiting import idle, until

SIZE = 12_000_000
"""More than the kernel buffers for a client."""

PING = frame(WSMsgType.PING, b"x" * 125)
FLOODS = {kind.name: frame(kind) * 100 for kind in (WSMsgType.PING, WSMsgType.PONG, WSMsgType.TEXT)}
TOO_LARGE = frame(WSMsgType.BINARY, bytes(1025))


@pytest.fixture
def tenants() -> Tenants:
    """Limits that allow a tenant one watch."""
    return Tenants("garden.sapcloud.io", TenantLimits(all_watches=5))


@pytest.fixture
async def server(certificates, tenants) -> AsyncIterator[HttpServer]:
    async with http_server(certificates, authorizer=Permissive(), tenants=tenants) as running:
        yield running


@pytest.fixture(autouse=True)
def _no_errors_are_logged(caplog) -> Iterator[None]:
    yield
    assert not [record for record in caplog.get_records("call") if record.levelno >= logging.ERROR]


@pytest.fixture
async def stalled(server: HttpServer) -> AsyncIterator[RawWebSocket]:
    """A client that has stopped reading in the middle of its first event."""
    await store(server, "x" * SIZE)
    async with raw_websocket(server) as client:
        await until(lambda: not client.writer.transport.is_reading())  # type: ignore[attr-defined]  # it can read
        await idle()
        yield client


async def store(server: HttpServer, text: str = "") -> None:
    await server.quotas.storage.put(a_quota() | {"metadata": {"name": "a", "namespace": "ns", "text": text}})


async def until_freed(tenants: Tenants, seconds: float = UNREAD_SECONDS / 2) -> None:
    """Advances the clock until the watch has ended. By default, that must happen before UNREAD_SECONDS are over."""

    def is_freed() -> bool:
        fast_forward(seconds / 40)
        return tenants.watches.free == tenants.limits.all_watches

    await until(is_freed, seconds=seconds)


async def test_both_kinds_of_watches_share_the_tenants_limit(server, tenants) -> None:
    async with raw_websocket(server), raw_websocket(server, status=429), server.session.get(WATCH) as ordinary:
        assert ordinary.status == 429

    await until_freed(tenants)


async def test_a_client_may_send_60_messages_of_1_kib_and_then_two_in_each_second(server) -> None:
    async with raw_websocket(server, f"{WATCH}&timeoutSeconds=3600") as client:
        with pytest.MonkeyPatch.context() as patch:
            clock = Clock.of_event_loop(patch)
            for seconds in [0] * 30 + [1] * 1200:
                clock.now += seconds
                payload = str(clock.now).encode()
                client.writer.write(frame(WSMsgType.TEXT, b"x" * 1024) + frame(WSMsgType.PING, payload))
                assert await client.receive() == (WSMsgType.PONG, payload)

            await store(server)
            assert (await client.event())["type"] == "ADDED"


@pytest.mark.parametrize("at_once", [990, 10, 1])
async def test_a_client_that_pings_too_quickly_loses_its_watch_however_long_it_was_silent(server, at_once) -> None:
    async with raw_websocket(server) as client:
        with pytest.MonkeyPatch.context() as patch:
            Clock.of_event_loop(patch).now += 600
            for number in range(61):
                if number % at_once == 0:
                    client.writer.write(frame(WSMsgType.PING) * at_once)
                expected = (WSMsgType.PONG, b"") if number < 60 else closing(WSCloseCode.POLICY_VIOLATION)
                assert await client.receive() == expected


async def test_the_timeouts_for_requests_and_idle_connections_do_not_apply(server) -> None:
    async with raw_websocket(server) as client:
        for seconds in (HEADER_SECONDS, KEEPALIVE_SECONDS):
            client.writer.write(PING)
            assert (await client.receive())[0] is WSMsgType.PONG
            fast_forward(seconds + 1)
            await idle()

        await store(server)
        assert (await client.event())["type"] == "ADDED"


async def test_control_frames_wait_for_the_end_of_a_large_event(stalled) -> None:
    with pytest.MonkeyPatch.context() as patch:
        Clock.of_event_loop(patch)  # The server doesn't wait long for a client that has sent a close frame.
        stalled.writer.write(frame(WSMsgType.PING, b"hello") + frame(*closing()))

        assert len((await stalled.event())["object"]["metadata"]["text"]) == SIZE
        assert await stalled.receive() == (WSMsgType.PONG, b"hello")
        assert await stalled.receive() == closing()


@pytest.mark.parametrize(
    ("sent", "code"),
    [
        pytest.param(frame(*closing()), WSCloseCode.OK, id="close"),
        *(pytest.param(flood, WSCloseCode.POLICY_VIOLATION, id=name) for name, flood in FLOODS.items()),
        pytest.param(TOO_LARGE, WSCloseCode.MESSAGE_TOO_BIG, id="large message"),
        pytest.param(
            frame(WSMsgType.TEXT, b"x" * 1000, is_final=False) + frame(WSMsgType.CONTINUATION, b"x" * 25),
            WSCloseCode.MESSAGE_TOO_BIG,
            id="large message in fragments",
        ),
        pytest.param(b"GET / HTTP/1.1\r\n\r\n", WSCloseCode.PROTOCOL_ERROR, id="not a frame"),
    ],
)
async def test_the_close_frame_says_why_a_client_has_ended_its_watch(server, tenants, sent, code) -> None:
    async with raw_websocket(server) as client:
        client.writer.write(sent)

        while (received := await client.receive())[0] is WSMsgType.PONG:
            pass

        assert received == closing(code)
        client.writer.write(frame(*closing()))
        await until_freed(tenants)


@pytest.mark.parametrize(
    "sent", [endless_message(), frame(WSMsgType.BINARY, bytes(1024)) * 10], ids=["endless message", "burst"]
)
async def test_a_client_that_sends_too_much_at_once_is_disconnected(server, tenants, sent) -> None:
    async with raw_websocket(server) as client:
        client.writer.write(sent)

        await until_freed(tenants)


async def test_a_client_that_half_closes_its_connection_frees_its_watch(server, tenants) -> None:
    async with raw_websocket(server) as client:
        with client.writer.get_extra_info("socket").dup() as duplicate:
            duplicate.shutdown(socket.SHUT_WR)

        await until_freed(tenants)


async def test_a_client_that_closes_but_keeps_its_connection_frees_its_watch(server, tenants) -> None:
    async with raw_websocket(server) as client:
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]  # it can read
        client.writer.write(frame(*closing()))

        await until_freed(tenants)


async def test_a_client_does_not_have_to_answer_the_close_frame(server, tenants) -> None:
    async with raw_websocket(server) as client:
        server.watches.end()
        assert await client.receive() == closing()
        fast_forward(5)

        assert await client.rest() == b""
        await until_freed(tenants)


@pytest.mark.parametrize("sent", [frame(*closing()), FLOODS["PING"], TOO_LARGE], ids=["close", "pings", "large"])
async def test_a_client_that_does_not_read_can_still_end_its_watch(stalled, tenants, sent) -> None:
    stalled.writer.write(sent)

    await until_freed(tenants)


async def test_a_client_that_vanishes_during_an_event_frees_its_watch(stalled, tenants) -> None:
    stalled.writer.write(PING)
    stalled.writer.transport.abort()

    await until_freed(tenants)


async def test_a_client_that_never_reads_delays_nobody_and_is_disconnected(server, stalled, tenants) -> None:
    async with server.session.get(f"{QUOTAS}/other") as answer:
        assert answer.status == 404

    await until_freed(tenants, seconds=20 * UNREAD_SECONDS)


async def test_a_shutdown_does_not_wait_for_a_client_that_never_reads(server, stalled) -> None:
    async with asyncio.timeout(UNREAD_SECONDS / 3):
        server.watches.end()
        await server.listener.stop(grace_seconds=3600)

    assert not server.watches.open


async def test_clients_that_do_not_read_get_no_copies_of_a_large_object(certificates) -> None:
    async with http_server(certificates) as server, AsyncExitStack() as stack:
        await store(server, "x" * SIZE)
        tracemalloc.start()
        stack.callback(tracemalloc.stop)

        for _ in range(2):
            client = await stack.enter_async_context(raw_websocket(server))
            await client.reader.readexactly(100)
        await idle()

        assert tracemalloc.get_traced_memory()[0] < SIZE / 2
