"""Serves /metrics in Prometheus' text format."""

from collections.abc import Callable, Iterable
from itertools import chain

from aiohttp import web
from prometheus_client import REGISTRY, CollectorRegistry, Metric

from apis.meta.metrics import CONTENT_TYPE, exposition
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.response import respond


def page(state: CollectorRegistry, slow: Callable[[], Iterable[Metric]]) -> Handler:
    """Returns the handler for /metrics.

    The response combines Prometheus' global registry, this server's own registry `state`, and the metrics
    that `slow` yields. `state` is read on the event loop, and the other two are read in a thread.
    """

    async def handle(exchange: Exchange) -> web.StreamResponse:
        # Read the server's state on the event loop, which owns it. Everything else can be slow, so it runs in
        # a thread.
        families = chain(REGISTRY.collect(), list(state.collect()), slow())
        body = await exchange.offload.run(0, exposition, families)
        return respond.raw(exchange, body, content_type=CONTENT_TYPE)

    return handle
