"""Turns every exception into an error response. The response contains a Status object, as Kubernetes clients expect."""

import logging

from aiohttp import web

from apis.meta.errors import StatusError
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.response import respond

_log = logging.getLogger(__name__)


def with_panic_recovery(inner: Handler) -> Handler:
    async def handle(exchange: Exchange) -> web.StreamResponse:
        try:
            return await inner(exchange)
        except StatusError as error:
            return _failure(exchange, error)
        except ConnectionError:
            raise  # the client has disconnected
        # This is a bug in the server. The client gets an audit ID that identifies the stack trace in the log.
        # The path is logged with `%r` because it may contain line breaks.
        except Exception:  # noqa: BLE001 -- see above
            _log.exception("%s %r failed, audit id %s", exchange.info.method, exchange.info.path, exchange.audit_id)
            return _failure(exchange, respond.unexpected(exchange))

    return handle


def _failure(exchange: Exchange, error: StatusError) -> web.StreamResponse:
    """Returns an error response that contains a Status object.

    If a response has already been started, this aborts the connection instead, which also frees any data that
    is buffered for a slow client.
    """
    if exchange.request.writer.output_size > 0 and not exchange.item:
        if (transport := exchange.request.transport) is not None:
            transport.abort()
        raise ConnectionError(f"after the response had begun: {error}")
    exchange.failure_message = error.log_message
    exchange.failure_details = error.details
    return respond.failure(exchange, error)
