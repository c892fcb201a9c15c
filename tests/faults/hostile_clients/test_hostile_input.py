"""Malicious or broken clients get short responses, and other clients are served at the same time."""

import asyncio
import io
import resource
import ssl
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import aiohttp
import pytest

from tests.faults.footprint import metrics
from tests.faults.hostile_clients.hostile_requests import BODIES, JSON, REQUESTS, Request, request_named
from tests.helpers.clients.api import Answer, Api
from tests.helpers.etcd.inspection import assert_exact, running_etcd
from tests.helpers.monitoring.metrics import open_watches
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import GROUP_PATH, ServerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]

HEADER_SECONDS = 32
"""The server's timeout for a request's head."""
BODY_SECONDS = 30
RSS_MEGABYTES = 700


@pytest.fixture(scope="module")
def etcd_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with running_etcd(tmp_path_factory.mktemp("etcd")) as etcd:
        yield etcd.endpoint


@pytest.fixture(scope="module")
def server(etcd_url: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """With two users outside system:masters, and limits that are low enough to be reached."""
    directory = tmp_path_factory.mktemp("server")
    tokens = directory / "users.csv"
    tokens.write_text("anna,anna,anna,users\n")
    tokens.chmod(0o600)
    arguments = (
        *("--token-auth-file", str(tokens)),
        *("--max-requests-inflight", "8", "--max-mutating-requests-inflight", "4"),
    )
    with ServerProcess(directory / "data", etcd_servers=etcd_url, arguments=arguments) as process:
        yield process
        assert "Traceback" not in process.log(), process.log()[-5000:]
    assert_exact(etcd_url)


@pytest.fixture(scope="module", autouse=True)
def world(server: ServerProcess) -> None:
    for path, obj in (
        ("cloudprofiles", a_profile()),
        ("namespaces/garden-trial/quotas", a_quota(metrics={"shoots": "100"})),
        ("namespaces/garden-dev/crosssecretbindings", a_binding(quotas=["quota"])),
        ("namespaces/garden-dev/shoots", a_shoot(name="stands")),
    ):
        assert server.request("POST", path, obj).status_code == 201


def rss_megabytes(pid: int) -> int:
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmRSS"):
            return int(line.split()[1]) // 1024
    raise AssertionError("no such process")


@asynccontextmanager
async def others_served(server: ServerProcess) -> AsyncIterator[None]:
    """Asserts that small requests of another client succeed while the block runs."""
    stop = asyncio.Event()

    async def ask(session: aiohttp.ClientSession) -> None:
        while not stop.is_set():
            answer = await Api(session).get("Quota", "garden-trial", "quota")
            assert answer.status == 200, answer

    async with server.client() as session, asyncio.TaskGroup() as group:
        group.create_task(ask(session))
        try:
            yield
        finally:
            stop.set()
    assert rss_megabytes(server.pid) < RSS_MEGABYTES


async def carry_out(session: aiohttp.ClientSession, request: Request) -> None:
    """Send the request. Deletes the object if one was created."""
    method, path, media_type, make, statuses = request
    data = make()
    async with session.request(
        method, path, data=io.BytesIO(data) if data else None, headers={"Content-Type": media_type} if data else {}
    ) as answer:
        text = await answer.text()
        assert answer.status in statuses, text[:500]
    assert answer.status < 300 or len(text) < max(1_000_000, len(data))
    if answer.status == 201:
        async with session.delete(f"{path}/hostile") as deleted:
            assert deleted.status == 200


@pytest.mark.parametrize("what", [*BODIES, *REQUESTS])
async def test_a_hostile_request_gets_a_short_response_and_others_are_served(server: ServerProcess, what: str) -> None:
    async with others_served(server), server.client() as session:
        await carry_out(session, request_named(what))


@asynccontextmanager
async def connection(server: ServerProcess) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", server.port, ssl=server.ssl_context(), server_hostname="127.0.0.1"
    )
    try:
        yield reader, writer
    finally:
        writer.transport.abort()


async def trickle(writer: asyncio.StreamWriter, data: bytes, pause_seconds: float) -> None:
    """Send single bytes with pauses until the server closes the connection."""
    for byte in data:
        try:
            writer.write(bytes([byte]))
            await writer.drain()
        except ConnectionError, ssl.SSLError:
            return
        await asyncio.sleep(pause_seconds)


async def test_slow_heads_slow_bodies_and_silent_connections_are_closed(server: ServerProcess) -> None:
    async with others_served(server), asyncio.TaskGroup() as group:
        group.create_task(slow_heads_are_cut_off(server))
        group.create_task(a_slow_body_is_a_408(server))


async def slow_heads_are_cut_off(server: ServerProcess) -> None:
    async with (
        connection(server) as (slow, slow_writer),
        connection(server) as (silent, _),
        connection(server) as (second, second_writer),
        asyncio.TaskGroup() as group,
    ):
        second_writer.write(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n")
        assert b"200" in await second.readline()
        head = b"GET /livez HTTP/1.1\r\nX-Slow: " + b"x" * 10_000
        group.create_task(trickle(slow_writer, head, 0.5))
        group.create_task(trickle(second_writer, head, 0.5))

        async with asyncio.timeout(HEADER_SECONDS + 10):
            assert await slow.read() == b""
            assert await silent.read() == b""
            assert b"400" not in await second.read()


async def a_slow_body_is_a_408(server: ServerProcess) -> None:
    async with connection(server) as (reader, writer), asyncio.TaskGroup() as group:
        writer.write(
            f"POST {GROUP_PATH}/namespaces/garden-trial/quotas HTTP/1.1\r\nHost: x\r\n"
            "Content-Type: application/json\r\nContent-Length: 1000000\r\n\r\n".encode()
        )
        group.create_task(trickle(writer, b"{" * 1000, 0.5))

        async with asyncio.timeout(BODY_SECONDS + 10):
            assert b" 408 " in await reader.readline()
            await reader.read()


async def test_a_flood_of_headers_is_refused(server: ServerProcess) -> None:
    async with others_served(server), connection(server) as (reader, writer):
        writer.write(b"GET /livez HTTP/1.1\r\nHost: x\r\n")
        for number in range(100_000):
            try:
                writer.write(b"X-Flood-%d: %s\r\n" % (number, b"y" * 100))
                await writer.drain()
            except ConnectionError:
                break
            await asyncio.sleep(0)  # `drain` need not yield, and the other client shares this loop
        async with asyncio.timeout(20):
            try:
                line = await reader.readline()
            except ConnectionError:
                line = b""  # closed while the client was still sending
        assert line == b"" or b" 400 " in line


@pytest.mark.flood
async def test_thousands_of_idle_connections_do_no_harm(server: ServerProcess) -> None:
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    count = min(1_000, soft // 4)
    before = rss_megabytes(server.pid)
    writers: list[asyncio.StreamWriter] = []
    context = server.ssl_context()

    async def connect() -> None:
        _, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=context, server_hostname="127.0.0.1")
        writers.append(writer)

    async with others_served(server):
        try:
            for _ in range(count // 50):
                async with asyncio.TaskGroup() as group:
                    for _ in range(50):
                        group.create_task(connect())
            kib_per_connection = (rss_megabytes(server.pid) - before) * 1024 / len(writers)
            assert kib_per_connection < 200, f"{kib_per_connection:.0f} KiB for each connection"
        finally:
            for writer in writers:
                writer.transport.abort()


async def test_full_in_flight_limits_only_reject_requests_of_their_own_kind_from_ordinary_users(
    server: ServerProcess,
) -> None:
    """Endless uploads occupy all in-flight slots for writes of ordinary users.

    Reads, system:masters and health checks still work.
    """
    anna = {"Authorization": "Bearer anna"}
    context = server.ssl_context(admin=False)
    path = f"{GROUP_PATH}/namespaces/garden-trial/quotas"
    endless = [asyncio.Event() for _ in range(4)]

    async def body(event: asyncio.Event) -> AsyncIterator[bytes]:
        yield b"{"
        await event.wait()

    async with (
        aiohttp.ClientSession(server.url, connector=aiohttp.TCPConnector(ssl=context), headers=anna) as authenticated,
        server.client() as masters,
        asyncio.TaskGroup() as group,
    ):
        json = {"Content-Type": JSON}
        uploads = [group.create_task(_upload(authenticated, path, partial(body, event), json)) for event in endless]
        try:
            refused = await _until_refused(authenticated, path)
            assert refused.body["details"]["retryAfterSeconds"] > 0
            async with authenticated.get(f"{path}/quota") as answer:
                assert answer.status == 200
            quota = a_quota(name="masters")
            assert (await Api(masters).create(quota)).status == 201
            assert (await Api(masters).delete_object(quota)).status == 200
            for health in ("/livez", "/readyz", "/healthz"):
                async with authenticated.get(health) as answer:
                    assert answer.status == 200
        finally:
            for event in endless:
                event.set()
        assert set(await asyncio.gather(*uploads)) == {400}
        made = await Api(authenticated).create(quota)
        assert made.status == 201
        assert (await Api(authenticated).delete_object(quota)).status == 200


async def _upload(
    session: aiohttp.ClientSession, path: str, body: Callable[[], AsyncIterator[bytes]], headers: Mapping[str, str]
) -> int:
    """Try again after a 429: one of the dry runs had the last slot when the upload came."""
    while True:
        async with session.post(path, data=body(), headers=headers) as answer:
            await answer.read()
            if answer.status != 429:
                return answer.status


async def _until_refused(session: aiohttp.ClientSession, path: str) -> Answer:
    """Retry a dry run until it gets 429, because the uploads take a moment to arrive."""
    async with asyncio.timeout(20):
        while True:
            quota = a_quota(name="refused")
            async with session.post(path, json=quota, params={"dryRun": "All"}) as answer:
                if answer.status == 429:
                    assert int(answer.headers["Retry-After"]) > 0
                    return Answer(429, await answer.json())
                assert answer.status == 201


async def test_no_request_leaves_an_object_behind(server: ServerProcess) -> None:
    async with server.client() as session:
        found = await metrics(session)
        assert found["quotaapi_writes_running"] == 0
        assert open_watches(found) == 0
