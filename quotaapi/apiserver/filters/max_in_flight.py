"""Limits the number of concurrent requests. Excess requests get a 429 before they use any resources.

Reads and mutating requests have separate limits, so that neither can starve the other. A mutating request
starts counting as soon as it arrives, because its body already uses memory. It keeps counting until it
finishes, even if its client has disconnected.

Watches don't count. Neither do requests from system:masters, so that an administrator can still reach an
overloaded server. Requests that are waiting for a slow webhook have their own limit (see
`quotaapi.apiserver.webhooks.caller`).
"""

from collections.abc import Awaitable

from aiohttp import web

from apis.meta import errors
from quotaapi.apiserver.auth.interface import MASTERS
from quotaapi.apiserver.endpoints.handlers.mutations import Mutations, refuse_when_full
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler


class InFlightLimit:
    """Counts the running requests of one type (read or mutating), and enforces a limit on them."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.running = 0

    async def counted(self, inner: Handler, exchange: Exchange) -> web.StreamResponse:
        if self.running >= self.limit:
            raise errors.too_many_requests("Too many requests, please try again later.")
        self.running += 1
        try:
            return await inner(exchange)
        finally:
            self.running -= 1


def with_max_in_flight_limit(inner: Handler, reads: InFlightLimit, mutations: Mutations) -> Handler:
    writes = InFlightLimit(mutations.limit)

    def handle(exchange: Exchange) -> Awaitable[web.StreamResponse]:
        info = exchange.info
        if MASTERS in exchange.user.groups or info.long_running:
            return inner(exchange)
        if info.mutating:
            refuse_when_full(mutations)
            writes.limit = mutations.limit
            return writes.counted(inner, exchange)
        return reads.counted(inner, exchange)

    return handle
