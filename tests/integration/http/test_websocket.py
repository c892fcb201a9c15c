"""Watches over a WebSocket: the handshake, the events, the ending, and what is recorded about them."""

import logging
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock, Mock

import pytest
from aiohttp import WSMsgType

from apis.meta.encoding import codec
from quotaapi.apiserver.endpoints.watch.websocket import frame_header
from quotaapi.apiserver.filters.audit import Audit
from quotaapi.apiserver.observability.audit.policy import Level, Recording
from storage.cache.subscription import CacheSubscription
from tests.helpers.clients.websocket import WATCH, closing, frame, raw_websocket
from tests.helpers.fakes.clock import fast_forward
from tests.helpers.in_process.http_server import GROUP_PATH, QUOTAS, HttpServer, http_server, lines_of
from tests.helpers.objects.builders import a_quota
from tests.helpers.waiting import until

SECRET = "c2VjcmV0"
TOKEN = f"base64url.bearer.authorization.k8s.io.{SECRET}"
EXPIRED = f"{WATCH}&resourceVersion=1999"


@pytest.fixture
def audit_log() -> Mock:
    return Mock()


@pytest.fixture
async def server(certificates, audit_log) -> AsyncIterator[HttpServer]:
    recording = Recording(Level.RESPONSE, frozenset({"RequestReceived"}))
    audit = Audit(lambda _user, _info: recording, audit_log)
    async with http_server(certificates, audit=audit, log_requests=True) as running:
        yield running


def audited(audit_log: Mock) -> list[tuple[str, int]]:
    events = [codec.decode_json(call.args[0]).value for call in audit_log.add.call_args_list]
    return [(event["stage"], event["responseStatus"]["code"]) for event in events]


async def store(server: HttpServer, name: str, text: str = "") -> None:
    await server.quotas.storage.put(a_quota() | {"metadata": {"name": name, "namespace": "ns", "text": text}})


async def compact(server: HttpServer) -> None:
    """Makes the resourceVersion in EXPIRED too old."""
    for name in "ab":
        await store(server, name)
    server.quotas.backend.compact(3)
    reflector = server.quotas.storage.stack.reflector
    reflector.force_relist()
    await until(lambda: reflector.loads == 2)


@pytest.mark.parametrize(
    "accept",
    ["*/*", *(f"application/json;as={shape};g=meta.k8s.io;v=v1" for shape in ("Table", "PartialObjectMetadata"))],
)
async def test_each_line_of_an_ordinary_watch_is_one_text_message(server, accept) -> None:
    texts = ["", "ü\n" * 100, "x" * 65_000, "ü" * 100_000, ""]
    for name, text in zip("abcde", texts, strict=True):
        await store(server, name, text)
    path = f"{WATCH}&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"

    async with raw_websocket(server, path, {"Accept": accept}) as client:
        messages = [await client.receive() for _ in range(len(texts) + 1)]

    async with server.session.get(path, headers={"Accept": accept}, read_bufsize=2**20) as answer:
        assert messages == [(WSMsgType.TEXT, line) for line in await lines_of(answer, len(messages))]


@pytest.mark.parametrize(
    "path",
    [
        f"{GROUP_PATH}/quotas?watch=true",
        f"{QUOTAS}?watch=true&fieldSelector=metadata.name%3Da",
        f"{GROUP_PATH}/watch/namespaces/ns/quotas",
        f"{GROUP_PATH}/watch/namespaces/ns/quotas/a",
    ],
)
async def test_every_form_of_a_watch_can_be_upgraded(server, path) -> None:
    async with server.session.ws_connect(path, compress=15) as client:
        await store(server, "a")

        event = await client.receive_json(timeout=30)

    assert (event["type"], event["object"]["metadata"]["name"]) == ("ADDED", "a")


async def test_a_watch_with_a_name_in_its_path_only_shows_that_object(server) -> None:
    async with server.session.ws_connect(f"{GROUP_PATH}/watch/namespaces/ns/quotas/b") as client:
        await store(server, "a")
        await store(server, "b")

        event = await client.receive_json(timeout=30)

    assert event["object"]["metadata"]["name"] == "b"


@pytest.mark.parametrize(
    ("size", "header"), [(125, "817d"), (126, "817e007e"), (65_535, "817effff"), (65_536, "817f0000000000010000")]
)
def test_a_frame_header_has_the_shortest_form_of_the_length(size: int, header: str) -> None:
    assert frame_header(size).hex() == header


async def test_bookmarks_are_sent_regularly(certificates) -> None:
    async with (
        http_server(certificates, bookmark_seconds=0.02) as server,
        raw_websocket(server, f"{WATCH}&allowWatchBookmarks=true") as client,
    ):
        assert [(await client.event())["type"] for _ in range(2)] == ["BOOKMARK", "BOOKMARK"]


@pytest.mark.parametrize("cause", ["timeout", "shutdown"])
async def test_a_watch_ends_with_a_bookmark_and_a_close_frame(server, cause) -> None:
    async with raw_websocket(server, f"{WATCH}&allowWatchBookmarks=true&timeoutSeconds=40") as client:
        if cause == "timeout":
            fast_forward(40)
        else:
            server.watches.end()

        assert (await client.event())["type"] == "BOOKMARK"
        assert await client.receive() == closing()
        client.writer.write(frame(*closing()))
        assert await client.rest() == b""


async def test_an_expired_version_is_reported_in_a_message(server) -> None:
    await compact(server)

    async with raw_websocket(server, EXPIRED) as client:
        event = await client.event()

        assert (event["type"], event["object"]["code"]) == ("ERROR", 410)
        assert await client.receive() == closing()


async def test_a_later_error_is_the_last_message(server) -> None:
    async with raw_websocket(server) as client:
        server.quotas.storage.stack.fanout.expire_all()
        event = await client.event()

        assert (event["type"], event["object"]["code"]) == ("ERROR", 410)
        assert await client.receive() == closing()


async def test_a_fault_in_the_server_is_the_last_message(server, monkeypatch) -> None:
    monkeypatch.setattr(CacheSubscription, "next", AsyncMock(side_effect=ZeroDivisionError))

    async with raw_websocket(server) as client:
        assert (await client.event())["object"]["code"] == 500
        assert await client.receive() == closing()


@pytest.mark.parametrize(
    "headers",
    [
        {"Sec-WebSocket-Key": None},
        {"Sec-WebSocket-Key": "ü" * 24},
        {"Sec-WebSocket-Key": "c2hvcnQ="},
        {"Sec-WebSocket-Version": None},
        {"Sec-WebSocket-Version": "8"},
        {"Sec-WebSocket-Version": "14"},
        {"Sec-WebSocket-Protocol": "ü"},
    ],
    ids=ascii,
)
async def test_an_invalid_handshake_gets_a_400(server, caplog, headers) -> None:
    async with raw_websocket(server, headers=headers, status=400) as client:
        assert codec.decode_json(await client.rest()).value["reason"] == "BadRequest"

    assert not [record for record in caplog.records if record.levelno >= logging.ERROR]


@pytest.mark.parametrize(
    ("method", "path", "headers", "status"),
    [
        ("GET", WATCH, {"Connection": "keep-alive, Upgrade", "Upgrade": "WebSocket"}, 101),
        ("GET", WATCH, {"Connection": "keep-alive"}, 200),
        ("GET", WATCH, {"Upgrade": "h2c"}, 200),
        ("HEAD", WATCH, {}, 200),
        ("GET", QUOTAS, {}, 200),
        ("GET", WATCH, {"Authorization": None}, 401),
        ("GET", f"{WATCH}&labelSelector=(", {}, 400),
    ],
)
async def test_only_a_valid_watch_that_asks_for_it_is_upgraded(server, method, path, headers, status) -> None:
    async with raw_websocket(server, path, headers, method=method, status=status) as client:
        assert ("sec-websocket-accept" in client.headers) == (status == 101)
        assert client.headers["server"] == "quotaapi"


@pytest.mark.parametrize(
    ("offered", "status", "chosen"),
    [
        (None, 101, None),
        ("first, second", 101, "first"),
        (f"{TOKEN}, base64.binary.k8s.io", 101, "base64.binary.k8s.io"),
        (f"v4.channel.k8s.io,{TOKEN}", 101, "v4.channel.k8s.io"),
        (TOKEN, 400, None),
        (f"no-comma {TOKEN}", 400, None),
    ],
)
async def test_a_subprotocol_is_echoed_but_a_token_never(server, caplog, audit_log, offered, status, chosen) -> None:
    caplog.set_level(logging.DEBUG)

    async with raw_websocket(server, headers={"Sec-WebSocket-Protocol": offered}, status=status) as client:
        client.writer.write(frame(*closing()))
        body = await client.rest()
    await until(lambda: any(record.name == "quotaapi.http" for record in caplog.records))

    assert client.headers.get("sec-websocket-protocol") == chosen
    logged = [vars(record) for record in caplog.records]
    assert SECRET not in repr((client.headers, body, logged, audit_log.add.call_args_list))


@pytest.mark.parametrize("ending", ["server", "client closes", "client vanishes", "410", "410, and client vanishes"])
async def test_the_audit_log_and_the_metrics_record_101_however_a_watch_ends(
    server, audit_log, counted, ending
) -> None:
    if "410" in ending:
        await compact(server)

    async with raw_websocket(server, EXPIRED) as client:
        if ending == "server":
            server.watches.end()
        if "client" not in ending:
            await client.receive()
        if "vanishes" not in ending:
            client.writer.write(frame(*closing()))
            await client.rest()
    await until(lambda: counted("apiserver_request_total", verb="WATCH"))

    assert audited(audit_log) == [("ResponseStarted", 101), ("ResponseComplete", 101)]
    assert counted("apiserver_request_total", verb="WATCH", code="101") == 1


async def test_the_size_of_the_response_includes_its_messages(server, counted) -> None:
    await store(server, "a", "x" * 100_000)

    async with raw_websocket(server) as client:
        await client.event()
        server.watches.end()
        assert await client.receive() == closing()
        client.writer.write(frame(*closing()))
        await until(lambda: not server.watches.open)

    assert counted("apiserver_response_sizes_sum", verb="WATCH") > 100_000
