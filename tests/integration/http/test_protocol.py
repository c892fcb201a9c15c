"""HTTP and TLS on the wire: upgrades, the Expect header, invalid data and protocol versions."""

import asyncio
import ssl

import pytest

from apis.meta.encoding import codec
from tests.helpers.in_process.http_server import QUOTAS, HttpServer
from tests.helpers.objects.builders import a_quota


def a_head(method: str, *headers: str) -> bytes:
    lines = (f"{method} {QUOTAS} HTTP/1.1", "Host: x", "Authorization: Bearer alice-token")
    return "\r\n".join((*lines, *headers, "", "")).encode()


async def all_answers(server: HttpServer, sent: bytes) -> bytes:
    """Everything that the server sends on a new connection until it closes it."""
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=server.client_ssl())
    writer.write(sent)
    try:
        async with asyncio.timeout(10):
            return await reader.read()
    finally:
        writer.close()


@pytest.mark.parametrize("protocol", ["h2c", "websocket", "h2c, websocket", "TLS/1.0"])
@pytest.mark.parametrize("coding", ["Content-Length", "Transfer-Encoding", ""])
async def test_an_offer_of_another_protocol_is_answered_and_ends_the_connection(server, protocol, coding) -> None:
    offer = ("Connection: Upgrade, HTTP2-Settings", f"Upgrade: {protocol}", "HTTP2-Settings: AAMA")
    body = codec.encode(a_quota(name="a", namespace="ns"))
    sent = {
        "": a_head("GET", *offer),
        "Content-Length": a_head("POST", *offer, f"Content-Length: {len(body)}") + body,
        "Transfer-Encoding": a_head("POST", *offer, "Transfer-Encoding: chunked")
        + b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body),
    }[coding]

    answers = await all_answers(server, sent + a_head("DELETE"))

    status = b"HTTP/1.1 201 Created" if coding else b"HTTP/1.1 200 OK"
    assert answers.startswith(status + b"\r\n")
    assert answers.count(b"HTTP/1.1 ") == 1
    assert b"\r\nConnection: close\r\n" in answers
    found = await (await server.session.get(QUOTAS)).json()
    assert len(found["items"]) == bool(coding)


@pytest.mark.parametrize("expectation", ["100-continued", "x", "x=100-continue"])
@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_an_expectation_that_is_not_known_is_refused_before_the_body_comes(server, method, expectation) -> None:
    length = ("Content-Length: 100",) if method == "POST" else ()

    answer = await all_answers(server, a_head(method, f"Expect: {expectation}", *length))

    assert answer.startswith(b"HTTP/1.1 417 Expectation Failed\r\n")
    assert b'"reason":"ExpectationFailed"' in answer


@pytest.mark.parametrize("expectation", ["100-continue", "100-Continue", "x, 100-continue"])
async def test_a_client_that_waits_to_be_invited_is(server, expectation) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=server.client_ssl())
    body = codec.encode(a_quota(name="a", namespace="ns"))
    writer.write(a_head("POST", f"Expect: {expectation}", f"Content-Length: {len(body)}"))

    invitation = await reader.readline()
    await reader.readline()
    writer.write(body)
    status = await reader.readline()

    assert (invitation, status) == (b"HTTP/1.1 100 Continue\r\n", b"HTTP/1.1 201 Created\r\n")
    writer.close()


async def test_data_that_is_not_http_is_answered_with_a_status(server) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=server.client_ssl())
    writer.write(b"NONSENSE\r\n\r\n")

    answer = await reader.read()

    assert b" 400 " in answer.splitlines()[0]
    assert b'"kind":"Status"' in answer
    assert b"Traceback" not in answer
    writer.close()


async def test_a_server_speaks_only_tls_1_2_and_newer(server) -> None:
    context = server.client_ssl()
    with pytest.warns(DeprecationWarning, match="TLSv1_1"):
        context.maximum_version = ssl.TLSVersion.TLSv1_1

    # The reset may be there before the alert is read.
    with pytest.raises((ssl.SSLError, ConnectionResetError)):
        await asyncio.open_connection("127.0.0.1", server.port, ssl=context)
