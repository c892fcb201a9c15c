"""Many concurrent clients, on the server's event loop."""

import asyncio
from pathlib import Path
from typing import Any

import pytest
import uvloop

from quotaapi.https.connection import WRITE_BUFFER_BYTES
from quotaapi.https.listener import Listener
from tests.helpers.clients.raw_http import stalled_client, store_large_quotas
from tests.helpers.in_process.http_server import http_server

pytestmark = pytest.mark.integration


async def full_transport(listener: Listener) -> Any:
    """Of the only connection, once it takes no more."""
    async with asyncio.timeout(30):
        while True:
            if (there := listener._server.connections) and there[0].writing_paused:
                return there[0].transport
            await asyncio.sleep(0.01)  # the client's kernel takes what it takes


def test_data_that_a_client_does_not_read_is_bounded(certificates: Path) -> None:
    async def unread() -> int:
        async with http_server(certificates) as server:
            await store_large_quotas(server)
            writer = await stalled_client(server)
            try:
                size: int = (await full_transport(server.listener)).get_write_buffer_size()
                return size
            finally:
                writer.transport.abort()

    assert WRITE_BUFFER_BYTES <= uvloop.run(unread()) < 4 * WRITE_BUFFER_BYTES
