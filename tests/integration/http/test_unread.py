"""Clients that do not read responses."""

import asyncio
import gzip
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from quotaapi.apiserver.offload import MAX_ARRIVING_BYTES
from tests.helpers.clients.raw_http import LARGE_QUOTAS, PADDING, stalled_client, store_large_quotas
from tests.helpers.in_process.http_server import QUOTAS, HttpServer, http_server
from tests.helpers.objects.builders import a_quota
from tests.helpers.waiting import until

TIMEOUT_SECONDS = 4.0
"""A response must begin within this time. Otherwise the client gets 504 and keeps its connection."""


async def until_running(server: HttpServer, count: int) -> None:
    await until(lambda: server.reads.running == count)


async def until_connections(server: HttpServer, count: int) -> None:
    await until(lambda: server.listener.connections == count)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "more"),
    [(QUOTAS, ""), (f"{QUOTAS}?pretty=1", ""), (QUOTAS, "Accept: application/json;as=Table;v=v1;g=meta.k8s.io\r\n")],
)
async def test_an_unread_list_holds_its_place_and_ends_with_its_time(certificates: Path, path: str, more: str) -> None:
    async with http_server(certificates, timeout_seconds=TIMEOUT_SECONDS) as server:
        await store_large_quotas(server)
        if "Table" in more:
            path = f"{path}?includeObject=Object"
        writer = await stalled_client(server, path, more)
        try:
            await until_running(server, 1)
            await until_running(server, 0)
            await until_connections(server, 0)
        finally:
            writer.transport.abort()


@pytest.mark.parametrize("encoding", ["gzip", "identity"])
async def test_a_list_that_is_read_slowly_is_whole_and_its_connection_goes_on(
    server: HttpServer, encoding: str
) -> None:
    await store_large_quotas(server)
    headers = {"Accept-Encoding": encoding}
    for _ in range(2):
        async with server.session.get(QUOTAS, headers=headers) as answer:
            assert answer.headers.get("Content-Encoding", "identity") == encoding
            body = await answer.json()
        assert [item["metadata"]["text"] for item in body["items"]] == [PADDING] * LARGE_QUOTAS
    assert server.listener.connections == 1


async def test_a_response_compressed_in_pieces_is_one_gzip_stream(server: HttpServer) -> None:
    await store_large_quotas(server)
    async with server.session.get(QUOTAS, headers={"Accept-Encoding": "gzip"}, auto_decompress=False) as answer:
        assert gzip.decompress(await answer.read()).endswith(b"]}")


@pytest.mark.slow
async def test_a_large_object_is_written_within_its_request(certificates: Path) -> None:
    async with http_server(certificates, timeout_seconds=TIMEOUT_SECONDS) as server:
        metadata = {"name": "large", "namespace": "ns", "uid": "u", "text": "x" * 10_000_000}
        await server.quotas.storage.put(a_quota() | {"metadata": metadata})
        for path in (f"{QUOTAS}/large", f"{QUOTAS}/large?pretty=1"):
            writer = await stalled_client(server, path)
            try:
                await until_connections(server, 1)
                await until_connections(server, 0)
            finally:
                writer.transport.abort()


@pytest.mark.slow
async def test_requests_that_follow_an_unread_answer_are_not_carried_out(certificates: Path, monkeypatch) -> None:
    async with http_server(certificates, timeout_seconds=TIMEOUT_SECONDS) as server:
        await store_large_quotas(server)
        lists = AsyncMock(wraps=server.quotas.store.list)
        monkeypatch.setattr(server.quotas.store, "list", lists)
        writer = await stalled_client(server)
        try:
            one = f"GET {QUOTAS} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer alice-token\r\n\r\n"
            writer.write(200 * one.encode())
            await until_running(server, 1)
            await until_connections(server, 0)
            assert lists.call_count == 1
        finally:
            writer.transport.abort()


@pytest.mark.slow
async def test_large_bodies_that_do_not_end_are_bounded_and_small_ones_come_through(server: HttpServer) -> None:
    """Each sends two of three megabytes and then nothing."""
    writers = []
    head = (
        f"POST {QUOTAS} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer alice-token\r\n"
        "Content-Type: application/json\r\nContent-Length: 3000000\r\n\r\n"
    ).encode()
    status_lines = []
    try:
        for _ in range(MAX_ARRIVING_BYTES // 2_000_000 + 2):
            reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=server.client_ssl())
            writers.append(writer)
            writer.write(head + b" " * 2_000_000)
            status_lines.append(asyncio.ensure_future(reader.readline()))
        await until(
            lambda: any(line.done() and not line.exception() and b" 429 " in line.result() for line in status_lines)
        )

        quota = a_quota(name="s", namespace="ns")
        async with server.session.post(QUOTAS, json=quota) as answer:
            assert answer.status == 201, await answer.text()
    finally:
        for writer in writers:
            writer.transport.abort()
        await asyncio.gather(*status_lines, return_exceptions=True)


@pytest.mark.parametrize("query", ["pretty=1", "watch=1"])
async def test_a_response_of_unknown_length_ends_an_http10_connection(server, query) -> None:
    await store_large_quotas(server)
    server.watches.end()
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port, ssl=server.client_ssl())
    headers = "Authorization: Bearer alice-token\r\nConnection: keep-alive"
    try:
        writer.write(f"GET {QUOTAS}?{query} HTTP/1.0\r\n{headers}\r\n\r\n".encode())
        async with asyncio.timeout(30):
            assert (await reader.read()).count(PADDING.encode()) == LARGE_QUOTAS
    finally:
        writer.transport.abort()
