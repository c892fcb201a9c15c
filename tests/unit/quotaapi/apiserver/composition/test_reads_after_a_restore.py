"""A read that is the first to notice a restore is withheld, even if its response would be streamed."""

from collections.abc import AsyncIterator
from datetime import datetime
from unittest.mock import AsyncMock, Mock

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.group import GARDEN_V1BETA1
from quotaapi.apiserver.composition.server import once_started
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.response import respond
from quotaapi.apiserver.endpoints.response.streaming import MIN_GZIP_BYTES
from quotaapi.apiserver.endpoints.watch.handler import serve_watch
from quotaapi.apiserver.offload import ThreadOffload
from tests.helpers.status_errors import raises_status

PATH = f"/apis/{GARDEN_V1BETA1}/quotas"


async def listing(exchange: Exchange, size: int) -> web.StreamResponse:
    async def parts() -> AsyncIterator[bytes]:
        yield b" " * size

    return await respond.stream(exchange, parts())


async def watching(exchange: Exchange) -> web.StreamResponse:
    watches = Mock(lifetime_seconds=lambda _asked: 0, bookmark_interval_seconds=lambda: 0)
    rest = Mock(list=AsyncMock(), watch=Mock(side_effect=AssertionError("the watch has begun")))
    return await serve_watch(watches, rest, QUOTA, exchange)


@pytest.mark.parametrize(
    "handler",
    [lambda exchange: listing(exchange, 1), lambda exchange: listing(exchange, MIN_GZIP_BYTES), watching],
    ids=["a short list", "a long list", "a watch"],
)
async def test_a_read_gets_503_if_the_store_becomes_unchecked_meanwhile(handler) -> None:
    server = Mock()
    server.storage.store.id_check.fault = ""
    server.storage.stack.reflector.fault = ""
    server.etcd_health.check.return_value = ""
    startup_check = Mock(side_effect=["", "this server is loading its data"])
    info = request_info.parse("GET", PATH, GARDEN_V1BETA1)
    exchange = Exchange(make_mocked_request("GET", PATH), info, "id", datetime.now, ThreadOffload())

    with raises_status(503, "loading"):
        await once_started(handler, server, startup_check)(exchange)
