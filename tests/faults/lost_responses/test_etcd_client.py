"""What the client reports, and how often it sends a request, when a scripted server misbehaves."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

import pytest

from apis.meta.storage.transaction import Unavailable
from storage.etcd.client import Client
from storage.etcd.errors import Unanswered, Unreachable
from tests.helpers.fakes.clock import time_out
from tests.helpers.network.ports import reserved_port

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
PROXY_ERROR = b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 14\r\n\r\nupstream reset"
STOPPING = b'{"error":{"grpc_code":14,"http_code":503,"message":"transport is closing"}}\n'
LEARNER = b"etcdserver: rpc not supported for learner"
LEARNER_IN_STREAM = b'{"error":{"code":9,"message":"%b"}}\n' % LEARNER
HANG_UP = None
SILENCE = b""


@dataclass
class ScriptedServer:
    """Sends one of `answers` for each request."""

    answers: list[bytes | None]
    bodies: list[bytes] = field(default_factory=list)
    writers: list[asyncio.StreamWriter] = field(default_factory=list)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writers.append(writer)
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                length = int(head.lower().split(b"content-length:")[1].split(b"\r\n")[0])
                self.bodies.append(await reader.readexactly(length))
                answer = self.answers.pop(0)
                writer.write(answer or b"")
                if answer is HANG_UP or answer == OK[:-1]:
                    break
        writer.close()


@asynccontextmanager
async def scripted(*answers: bytes | None, others: Sequence[str] = ()) -> AsyncIterator[tuple[ScriptedServer, Client]]:
    """Yields a server and a client. The client's first endpoint is that server, followed by the `others`."""
    server = ScriptedServer(list(answers))
    listening = await asyncio.start_server(server.serve, "127.0.0.1", 0)
    client = Client([f"127.0.0.1:{listening.sockets[0].getsockname()[1]}", *others])
    try:
        yield server, client
    finally:
        await client.close()
        listening.close()
        for writer in server.writers:
            writer.close()


@pytest.mark.parametrize("answer", [HANG_UP, OK[:-1], PROXY_ERROR, b"SSH-2.0-OpenSSH\r\n\r\n"])
async def test_a_write_on_a_reused_connection_that_breaks_is_unanswered_and_not_repeated(answer: bytes | None) -> None:
    async with scripted(OK, answer, OK) as (server, client):
        await client.call("/kv/put", b"first")
        with pytest.raises(Unanswered):
            await client.call("/kv/put", b"second")

        assert (server.bodies, len(server.writers)) == ([b"first", b"second"], 1)


async def test_a_read_on_a_reused_connection_that_breaks_is_repeated() -> None:
    async with scripted(OK, HANG_UP, OK) as (_, client):
        await client.read("/kv/range", b"first")

        assert await client.read("/kv/range", b"second") == {}


async def test_a_refused_connection_means_that_nothing_was_sent() -> None:
    client = Client([f"127.0.0.1:{reserved_port()}"])
    with pytest.raises(Unreachable):
        await client.call("/kv/put", b"{}")
    await client.close()


async def test_the_connection_of_a_call_that_timed_out_is_not_reused() -> None:
    async with scripted(OK, SILENCE, OK, OK) as (server, client):
        await client.call("/kv/put", b"first")
        second = client.call("/kv/put", b"second", timeout_seconds=600)
        with pytest.raises(Unanswered, match="no answer in time"):
            await time_out(second, 600, once=lambda: b"second" in server.bodies)
        await client.call("/kv/put", b"third")

        assert len(server.writers) == 2


async def test_a_stream_keeps_half_a_message_when_its_reader_times_out() -> None:
    head = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"
    async with (
        scripted(head + b'{"result":{"n":1}}\n{"result":') as (server, client),
        client.stream("/watch", b"{}") as stream,
    ):
        assert await stream.next() == {"n": 1}
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(stream.next(), 0.01)
        server.writers[0].write(b'{"n":2}}\n')

        assert await stream.next() == {"n": 2}


@pytest.mark.parametrize(
    "body", [STOPPING, b'{"result":{}}\n' + STOPPING, b'{"error":"stopped"}', b"<html>", b"[]", b""]
)
async def test_a_200_that_is_an_error_or_cannot_be_read_is_unanswered(body: bytes) -> None:
    answer = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body)
    async with scripted(answer) as (_, client):
        with pytest.raises(Unanswered):
            await client.call("/lease/keepalive", b"{}")


@pytest.mark.parametrize("line", [STOPPING, LEARNER_IN_STREAM, b'{"error":"stopped"}\n', b"<html>\n"])
async def test_a_stream_that_ends_with_an_error_is_unavailable_and_avoids_its_endpoint(line: bytes) -> None:
    head = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n"
    async with scripted(head + line) as (_, client), client.stream("/watch", b"{}") as stream:
        with pytest.raises(Unavailable):
            await stream.next()
        assert client.statistics().endpoints_aside == 1


def response(status: int, body: bytes) -> bytes:
    return b"HTTP/1.1 %d Status\r\nContent-Length: %d\r\n\r\n%b" % (status, len(body), body)


REFUSALS = {
    "a learner of 3.6": response(400, b'{"code":9,"message":"%b"}' % LEARNER),
    "a learner of 3.6, to a stream": response(400, LEARNER_IN_STREAM),
    "a learner of 3.5": response(503, b'{"error":"%b","code":14,"message":"%b"}' % (LEARNER, LEARNER)),
    "a member without the gateway": response(404, b"404 page not found"),
}


@pytest.mark.parametrize("refusal", REFUSALS.values(), ids=REFUSALS)
@pytest.mark.parametrize("method", ["call", "read", "stream"])
async def test_the_next_endpoint_is_used_if_the_first_takes_no_requests(method: str, refusal: bytes) -> None:
    async with scripted(OK, OK) as (voter, direct), scripted(refusal, refusal, others=direct.urls) as (first, client):
        for body in (b"first", b"second"):
            if method == "stream":
                async with client.stream("/watch", body):
                    pass
            else:
                assert await getattr(client, method)("/kv/txn", body) == {}

            assert client.urls[0] == direct.urls[0]
        assert (first.bodies[0], voter.bodies) == (b"first", [b"first", b"second"])
