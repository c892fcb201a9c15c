"""Applies a timeout to every request except watches, based on the server's setting and the client's `?timeout=`."""

import asyncio

from aiohttp import web

from apis.meta import errors
from apis.meta.types.times import parse_duration
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler

_RETRY_SECONDS = 1


def with_timeout(inner: Handler, limit_seconds: float) -> Handler:
    """Wraps a handler to respond with a 504 when the timeout expires.

    A mutating request keeps running in the background, so it may still succeed after the client has received
    the 504.
    """

    async def handle(exchange: Exchange) -> web.StreamResponse:
        if exchange.info.long_running:
            return await inner(exchange)
        seconds = _chosen(exchange, limit_seconds)
        try:
            async with asyncio.timeout(seconds):
                return await inner(exchange)
        except TimeoutError:
            message = f"request did not complete within {seconds:g}s"
            raise errors.timeout(message, _RETRY_SECONDS) from None

    return handle


def _chosen(exchange: Exchange, limit_seconds: float) -> float:
    """Returns the shorter of the client's timeout and the server's.

    Zero and negative durations are ignored, as in kube-apiserver.

    Raises a 400 error for an invalid duration.
    """
    text = exchange.info.query
    if "timeout" not in text and "%" not in text:
        return limit_seconds
    wanted = query.first(query.parse(text), "timeout")
    if not wanted:
        return limit_seconds
    try:
        seconds = parse_duration(wanted.removeprefix("-"))
    except ValueError as error:
        why = f"invalid timeout specified in the request URL - {error}"
        raise errors.bad_request(why) from None
    return limit_seconds if not seconds or wanted[0] == "-" else min(seconds, limit_seconds)
