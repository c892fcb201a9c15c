"""A request to a page, without a socket."""

from collections.abc import Mapping
from datetime import UTC, datetime

from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from apis.group import GARDEN_V1BETA1
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.offload import ThreadOffload

NOW = datetime(2024, 1, 2, 3, 4, 5, tzinfo=UTC)


async def get(pages: Mapping[str, Handler], target: str, headers: Mapping[str, str] | None = None) -> web.Response:
    request = make_mocked_request("GET", target, headers=headers)
    info = request_info.parse("GET", target, GARDEN_V1BETA1)
    offload = ThreadOffload()
    exchange = Exchange(request, info, "id", lambda: NOW, offload)
    response = await pages[exchange.info.path](exchange)
    assert isinstance(response, web.Response)
    return response


def body(response: web.Response) -> bytes:
    assert isinstance(response.body, bytes)
    return response.body
