"""Long request lines are parsed later, and nothing that follows them is lost or overtakes them."""

import asyncio
import re
from pathlib import Path

import pytest

from tests.fakes.http_server import QUOTAS, http_server


def request(target: str, more: str = "") -> bytes:
    return f"GET {target} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer alice-token\r\n{more}\r\n".encode()


@pytest.mark.parametrize("long_requests", [1, 6])
async def test_requests_behind_long_ones_are_answered_in_order(
    tmp_path: Path, long_requests: int
) -> None:
    long = request(f"{QUOTAS}?unknown={'x' * 50_000}")
    last = request(f"{QUOTAS}/absent", "Connection: close\r\n")

    async def statuses() -> list[bytes]:
        reader, writer = await asyncio.open_connection(
            "127.0.0.1", server.port, ssl=server.client_ssl()
        )
        writer.write(long * long_requests + last)
        responses = await reader.read()
        writer.transport.abort()
        return re.findall(rb"HTTP/1.1 (\d+)", responses)

    async with http_server(tmp_path) as server:
        found = await asyncio.gather(*(statuses() for _ in range(10)))

    assert found == [[b"200"] * long_requests + [b"404"]] * 10
