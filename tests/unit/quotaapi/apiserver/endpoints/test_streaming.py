"""Long responses: the size of their writes, and the bound on those that are encoded as a whole."""

import asyncio
from collections.abc import Callable
from datetime import datetime
from unittest.mock import AsyncMock

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from apis.group import GARDEN_V1BETA1
from apis.meta.errors import StatusError
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.response import streaming
from quotaapi.apiserver.endpoints.response.streaming import PIECE_BYTES, accepts_gzip
from quotaapi.apiserver.filters.long_responses import with_long_responses
from quotaapi.apiserver.offload import ThreadOffload

PATH = "/apis/garden.sapcloud.io/v1beta1/namespaces/ns/quotas/a"


@pytest.mark.parametrize("sizes", [[1], [PIECE_BYTES], [PIECE_BYTES, 1], [1, 3 * PIECE_BYTES, 0, 2], [1_700] * 100])
async def test_parts_are_written_in_order_in_full_pieces(sizes: list[int]) -> None:
    response = AsyncMock(web.StreamResponse)
    parts = [bytes([number]) * size for number, size in enumerate(sizes)]

    await streaming.write(response, parts)

    *full, last = (call.args[0] for call in response.write.await_args_list)
    assert b"".join([*full, last]) == b"".join(parts)
    assert all(len(piece) == PIECE_BYTES for piece in full)
    assert len(last) <= PIECE_BYTES


@pytest.mark.parametrize(
    ("header", "accepted"),
    [("gzip", True), ("deflate, GZIP;q=0.5", True), ("gzip;q=0", False), ("", False), ("br", False)],
)
def test_gzip_is_used_if_accepted(header: str, accepted: bool) -> None:
    assert accepts_gzip(header) is accepted


def an_exchange(method: str, write: Callable[..., object]) -> Exchange:
    request = make_mocked_request(method, PATH)
    request.writer.write = write  # type: ignore[method-assign,assignment]
    return Exchange(request, request_info.parse(method, PATH, GARDEN_V1BETA1), "id", datetime.now, ThreadOffload())


async def test_reads_but_not_writes_are_refused_while_too_many_bytes_are_unsent() -> None:
    stalled = asyncio.Event()
    reads = asyncio.Event()

    async def stall(_data: bytes) -> None:
        stalled.set()
        await reads.wait()

    async def long(_exchange: Exchange) -> web.Response:
        return web.Response(body=bytes(2 * PIECE_BYTES))

    handle = with_long_responses(long, max_unsent_bytes=3 * PIECE_BYTES)
    unread = asyncio.ensure_future(handle(an_exchange("GET", stall)))
    await stalled.wait()

    with pytest.raises(StatusError) as refusal:
        await handle(an_exchange("GET", AsyncMock()))
    assert refusal.value.code == 429
    assert (await handle(an_exchange("PUT", AsyncMock()))).prepared

    reads.set()
    await unread
    assert (await handle(an_exchange("GET", AsyncMock()))).prepared
