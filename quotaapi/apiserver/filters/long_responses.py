"""Sends large responses from inside the filter chain, so that the chain's limits also apply to slow clients.

Normally, a response is sent after all filters have returned. This filter sends it earlier, so the in-flight
limit and the timeout apply until the client has received it.

The filter only handles responses that a handler returns fully encoded: the result of a mutating request, or a
single object as YAML or as a Table. For lists, and for objects that are sent as stored, the handlers stream
the response themselves.
"""

from typing import Final

from aiohttp import web

from apis.meta import errors
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.response import streaming

MAX_UNSENT_BYTES: Final = 64 * 1024 * 1024


def with_long_responses(inner: Handler, max_unsent_bytes: int = MAX_UNSENT_BYTES) -> Handler:
    """Wraps a handler to write its long responses, and to limit the memory that they use.

    A read request is refused with a 429 if the responses in progress would exceed `max_unsent_bytes`. The
    response to a mutating request is always sent, because the client needs to know the outcome.
    """
    unsent = 0

    async def handle(exchange: Exchange) -> web.StreamResponse:
        nonlocal unsent
        response = await inner(exchange)
        body = response.body if isinstance(response, web.Response) else None
        is_written_later = exchange.item or exchange.request.method == "HEAD"
        if is_written_later or not isinstance(body, bytes) or len(body) <= streaming.PIECE_BYTES:
            return response
        if not exchange.info.mutating and unsent and unsent + len(body) > max_unsent_bytes:
            raise errors.too_many_requests("Too many large responses, please try again later.")
        unsent += len(body)
        try:
            await response.prepare(exchange.request)
            await streaming.write(response, (body,))
            # web.Response's own write_eof would write the body again.
            await web.StreamResponse.write_eof(response)
        finally:
            unsent -= len(body)
        return response

    return handle
