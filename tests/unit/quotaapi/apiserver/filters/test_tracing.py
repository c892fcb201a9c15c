"""Which callers decide that their requests are traced, and what their spans are called."""

import asyncio
from collections.abc import Mapping

import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from apis.group import GARDEN_V1BETA1
from apis.meta import trace
from apis.meta.trace import Trace
from apis.meta.user import UserInfo
from quotaapi.apiserver.auth.interface import NO_CERTIFICATE, PeerIdentity
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.filters.tracing import with_tracing
from quotaapi.apiserver.offload import ThreadOffload
from tests.helpers.fakes.clock import NOW

CONTEXT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
PROXY = PeerIdentity(proxy=("front-proxy-client", ()))


class Recorded:
    """Keeps the last span."""

    def record(self, name: str, trace: Trace, parent: Mapping[str, str], attributes: Mapping[str, str | int]) -> None:
        self.name = name
        self.parent = parent.get("traceparent")
        self.attributes = attributes
        self.steps = [step for step, _ in trace.steps]

    def close(self, timeout_seconds: float) -> None: ...


async def recorded(
    path: str, *, groups: tuple[str, ...] = (), peer: PeerIdentity = NO_CERTIFICATE, leaves: bool = False
) -> Recorded:
    offload = ThreadOffload()
    spans = Recorded()
    exchange = Exchange(
        make_mocked_request("PUT", path, headers={"traceparent": CONTEXT}),
        request_info.parse("PUT", path, GARDEN_V1BETA1),
        "id",
        lambda: NOW,
        offload,
        UserInfo("ann", groups),
    )

    async def endpoint(_exchange: Exchange) -> web.StreamResponse:
        if leaves:
            raise asyncio.CancelledError
        return web.Response(status=201)

    trace.begin(lambda: 0.0)
    try:
        await with_tracing(endpoint, spans, lambda _request: peer)(exchange)
    except asyncio.CancelledError:
        assert leaves
    return spans


@pytest.mark.parametrize(
    ("groups", "peer", "parent"),
    [
        (("system:authenticated",), NO_CERTIFICATE, None),
        (("system:masters",), NO_CERTIFICATE, CONTEXT),
        (("system:authenticated",), PROXY, CONTEXT),
    ],
)
async def test_only_kube_apiserver_and_administrators_decide(groups, peer, parent) -> None:
    assert (await recorded("/version", groups=groups, peer=peer)).parent == parent


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/version", "PUT"),
        ("cloudprofiles", "PUT {}/cloudprofiles"),
        ("cloudprofiles/aws", "PUT {}/cloudprofiles/{{:name}}"),
        ("namespaces/x/shoots/a/status", "PUT {}/namespaces/{{:namespace}}/shoots/{{:name}}/status"),
    ],
)
async def test_a_span_is_named_after_the_kind_of_request(path, name) -> None:
    prefix = "/apis/garden.sapcloud.io/v1beta1"

    spans = await recorded(path if path.startswith("/") else f"{prefix}/{path}")

    assert spans.name == name.format(prefix)
    assert spans.attributes["http.response.status_code"] == 201


async def test_a_request_whose_client_leaves_has_a_span_without_a_status() -> None:
    spans = await recorded("/version", leaves=True)

    assert (spans.steps, spans.attributes["http.response.status_code"]) == (["response"], 0)
