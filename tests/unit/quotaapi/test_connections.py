"""TCP keepalive on both ends of a connection, and calls to a webhook whose connections have fallen silent."""

import asyncio
import base64
import socket
import ssl
import sys
from collections.abc import AsyncIterator
from contextlib import closing
from unittest.mock import Mock

import aiohttp
import pytest
from aiohttp import web
from yarl import URL

from apis.meta.connections import ConnectionPool
from quotaapi.apiserver.webhooks.https_client import WebhookClient
from quotaapi.apiserver.webhooks.review import CallError
from quotaapi.https.listener import Listener
from tests.helpers.network.fault_proxy import fault_proxy
from tests.helpers.network.pki import Authority

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads Linux's socket options")


def seconds_to_notice(transport) -> float:
    """Returns how long the kernel would take to close an idle connection to a dead peer."""
    sock = transport.get_extra_info("socket")
    assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    options = (socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT, socket.TCP_USER_TIMEOUT)
    idle, interval, count, milliseconds = (sock.getsockopt(socket.IPPROTO_TCP, option) for option in options)
    return float(max(idle + interval * count, milliseconds / 1000))


@pytest.fixture
def authority(tmp_path) -> Authority:
    return Authority(tmp_path, "ca")


@pytest.fixture
async def port(authority: Authority) -> AsyncIterator[int]:
    """The port of a server that responds with `seconds_to_notice` for its end of the connection."""

    async def handle(request: web.BaseRequest) -> web.Response:
        return web.json_response(seconds_to_notice(request.transport))

    pair = authority.server("server")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pair.cert, pair.key)
    listener = Listener(handle, tls)
    yield await listener.start("127.0.0.1", 0)
    await listener.stop(0)


async def test_both_ends_have_keepalive(port: int) -> None:
    url = URL(f"https://127.0.0.1:{port}")
    pool = ConnectionPool(ssl=False)
    async with aiohttp.ClientSession(connector=pool) as session, session.get(url) as response:
        assert await response.json() == 60
        request = aiohttp.ClientRequest("GET", url, loop=asyncio.get_running_loop())
        with closing(await pool.connect(request, [], session.timeout)) as connection:
            assert seconds_to_notice(connection.transport) == 30


async def test_only_the_first_call_to_a_webhook_times_out(port: int, authority: Authority) -> None:
    async with fault_proxy(port) as proxy:
        target = {"url": f"https://127.0.0.1:{proxy.port}", "ca_bundle": base64.b64encode(authority.path.read_bytes())}
        webhook = Mock(**target, timeout_seconds=10)
        client = WebhookClient()
        try:
            await asyncio.gather(*(client.post(webhook, b"{}") for _ in range(5)))
            proxy.silence()

            with pytest.raises(CallError):
                await client.post(Mock(**target, timeout_seconds=0.1), b"{}")

            assert await client.post(webhook, b"{}")
        finally:
            await client.close()
