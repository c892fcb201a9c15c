"""Limits the requests in progress, so that no user can take the server away from the others.

kube-apiserver's Priority and Fairness can't do this for us. It frees a seat when the client leaves, although the
write goes on, and it counts neither watches nor bytes. Here, a request counts until its write has ended.

There are three classes of users, and none of them uses another's slots:

* system:masters has no limits, so that an administrator can still reach an overloaded server.
* *Exempt* users have a certain cluster-wide permission. Together, they have a number of reads and writes in flight,
  as in kube-apiserver. On a stand-alone server every user has every permission, and is therefore exempt.
* Everyone else is a *tenant*. There are limits for each tenant and for all of them (`tenants.limits`).

A tenant's request goes through these steps:

1. It reserves memory for its connection, headers and body, or is refused. This bounds the queues that follow.
2. It waits for a read seat, and is authorized, which may need a call to kube-apiserver. A read keeps that seat.
3. A watch exchanges all that for a place among the watches, or is refused.
4. A write receives its body without a seat, because the client may be slow. It then waits for write seats, in
   proportion to the JSON that it will decode. Those bytes count towards the write rate even if nothing is stored,
   because they cost CPU time. Whatever it stores is added afterwards (`apis.meta.request_cost`).

Requests wait for a few seconds before they get a 429, because ordinary clients come in bursts. For example, Helm
creates all objects of a kind at once, and gives up after ten refusals.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from http import HTTPStatus
from typing import Final

from aiohttp import web

from apis.meta import errors
from apis.meta.request_cost import TICKET, Ticket
from apis.meta.user import EXEMPTING_RESOURCE, EXEMPTING_VERB, MASTERS, is_service_account
from apis.meta.values import GroupVersion
from quotaapi.apiserver.auth.interface import Authorizer, Identify
from quotaapi.apiserver.endpoints.request.body import decoding_weight
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler, read_body
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo
from quotaapi.apiserver.tenants import limits
from quotaapi.apiserver.tenants.limits import Tenants, TenantTicket
from quotaapi.https.connection import mark_untrusted
from quotaapi.https.listener import header_bytes

StoredSize = Callable[[RequestInfo], int]
"""Returns the size in bytes of the stored object that a request names, or 0 if there is none."""

_CONNECTION_BYTES: Final = 48 * 1024
"""The memory of a connection with a small request."""

_BATCH_ITEM_BYTES: Final = 8 * 1024
_MIN_WRITE_BYTES: Final = 1024
_COLLECTION_BYTES: Final = 4 * limits.SEAT_BYTES
"""The size that stands for the objects that a deletecollection decodes at a time."""


class InFlightLimit:
    """Limits the reads, or the writes, that exempt users have in progress.

    `uncounted` returns how many of them have another limit, because they are waiting for a webhook.
    """

    def __init__(self, limit: int, uncounted: Callable[[], int] = lambda: 0) -> None:
        self._limit = limit
        self._uncounted = uncounted
        self.running = 0

    def enter(self) -> Ticket:
        """Counts a request until its ticket is released. Raises a 429 error at the limit."""
        if self.running >= self._limit + self._uncounted():
            raise errors.too_many_requests("Too many requests, please try again later.")
        self.running += 1
        return Ticket(self._leave)

    def _leave(self) -> None:
        self.running -= 1


def with_request_limits(
    inner: Handler,
    authorizer: Authorizer,
    served: GroupVersion,
    *,
    reads: InFlightLimit,
    writes: InFlightLimit,
    tenants: Tenants,
    identify: Identify,
) -> Handler:
    """Wraps a handler to give each request its ticket. For tenants, it takes the steps before authorization."""
    exemption = RequestInfo(
        method="",
        path="",
        query="",
        verb=EXEMPTING_VERB,
        resource=EXEMPTING_RESOURCE,
        group=served.group,
        version=served.version,
    )
    separation = replace(exemption, verb=limits.SEPARATING_VERB)

    async def limited(exchange: Exchange) -> web.StreamResponse:
        ticket: Ticket
        user = exchange.user
        if not (await authorizer.authorize(user, exemption)).allowed:
            is_separate = is_service_account(user) and (await authorizer.authorize(user, separation)).allowed
            ticket = TenantTicket(tenants, user, is_separate=is_separate)
        elif exchange.info.long_running:
            return await inner(exchange)
        else:
            ticket = (writes if exchange.info.mutating else reads).enter()
        previous = TICKET.set(ticket)
        try:
            if isinstance(ticket, TenantTicket):
                await _enter(exchange, ticket, identify)
            return await inner(exchange)
        finally:
            ticket.release()
            TICKET.reset(previous)

    def handle(exchange: Exchange) -> Awaitable[web.StreamResponse]:
        return inner(exchange) if MASTERS in exchange.user.groups else limited(exchange)

    return handle


async def _enter(exchange: Exchange, ticket: TenantTicket, identify: Identify) -> None:
    if not exchange.item and identify(exchange.request).proxy is None:
        # A tenant that bypasses kube-apiserver can also fill the memory with idle connections and
        # unfinished requests, which no filter sees.
        mark_untrusted(exchange.request)
    ticket.hold(_undecoded_bytes(exchange))
    await ticket.start_read()


def with_authorized_request_limits(inner: Handler, stored_size: StoredSize) -> Handler:
    """Wraps a handler to take the steps that follow the authorization of a tenant's request.

    If they came earlier, a delay could reveal the size of another team's object.
    """

    async def limited(exchange: Exchange, ticket: TenantTicket) -> web.StreamResponse:
        if exchange.info.long_running:
            ticket.start_watch(_undecoded_bytes(exchange) // _CONNECTION_BYTES)
        elif exchange.info.mutating:
            ticket.free_seats()
            exchange.body = await _read_body(exchange, ticket.tenants)
            exchange.max_expansion_bytes = limits.MAX_EXPANSION_BYTES
            await ticket.start_write(_bytes_to_decode(exchange, exchange.body, stored_size))
        return await inner(exchange)

    def handle(exchange: Exchange) -> Awaitable[web.StreamResponse]:
        ticket = TICKET.get()
        return limited(exchange, ticket) if isinstance(ticket, TenantTicket) else inner(exchange)

    return handle


def _undecoded_bytes(exchange: Exchange) -> int:
    """Estimates a request's memory before its body is decoded. The server keeps up to two copies of each part."""
    if exchange.item:
        return _BATCH_ITEM_BYTES
    request = exchange.request
    size = len(request.raw_path) + header_bytes(request)
    if request.body_exists:
        size += min(request.content_length or limits.MAX_BODY_BYTES, limits.MAX_BODY_BYTES)
    return _CONNECTION_BYTES + 2 * size


async def _read_body(exchange: Exchange, tenants: Tenants) -> bytes:
    try:
        return await read_body(exchange, limits.MAX_BODY_BYTES)
    except errors.StatusError as error:
        if error.code != HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
            raise
        why = f"the limit for a tenant's request body is {limits.MAX_BODY_BYTES} bytes. {tenants.advice}"
        raise errors.entity_too_large(why) from None


def _bytes_to_decode(exchange: Exchange, body: bytes, stored_size: StoredSize) -> int:
    """Estimates how much JSON a write decodes. Even the smallest patch decodes the whole stored object."""
    info = exchange.info
    stored = _COLLECTION_BYTES if info.verb == "deletecollection" else stored_size(info)
    expansion = limits.MAX_EXPANSION_BYTES if _may_expand(exchange, body) else 0
    return max(_MIN_WRITE_BYTES, decoding_weight(body) + expansion + stored)


def _may_expand(exchange: Exchange, body: bytes) -> bool:
    """Returns False if the body certainly has no YAML alias and no `copy` operation, not even an escaped one."""
    media_type = exchange.header("Content-Type").lower()
    may_copy = "json-patch" in media_type and (b'"copy"' in body or b"\\u00" in body)
    may_alias = "yaml" in media_type and b"&" in body and b"*" in body
    return may_copy or may_alias
