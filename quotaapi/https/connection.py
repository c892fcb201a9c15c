"""One HTTP connection: aiohttp's protocol with limits for slow clients.

This is the only module that uses private attributes of aiohttp, which is why setup.cfg pins its minor version. aiohttp
has no public way to learn that a request's head is complete (`_request_count`, `_waiter`), to bound the requests that it
reads ahead (`_max_msg_queue_size`, `_msg_queue_resume_size`), or to cancel a handler (`_task_handler`).
"""

import asyncio
import logging
from http import HTTPStatus
from typing import Any, Final, cast

from aiohttp import HttpVersion, HttpVersion10, HttpVersion11, StreamReader, web
from aiohttp.abc import AbstractStreamWriter
from aiohttp.http import RawRequestMessage

from apis.meta import errors
from apis.meta.encoding import codec
from quotaapi.https.unauthenticated import UnauthenticatedConnections

_log = logging.getLogger(__name__)


HEAD_SECONDS: Final = 32.0
"""The time that a client has to send the head of a request, as in kube-apiserver."""

UNREAD_SECONDS: Final = 60.0
"""A connection whose buffers stay full for this long is closed. It equals the default request timeout."""

WRITE_BUFFER_BYTES: Final = 64 * 1024
"""A connection with more than this in its write buffer counts as full."""

READ_AHEAD: Final = 4
"""The number of pipelined requests that are read ahead. Each head may take megabytes."""


_SERVED_VERSIONS: Final = (HttpVersion11, HttpVersion10)


class Request(web.BaseRequest):
    """A request that remembers its version of HTTP, if that is not served."""

    unsupported_version: HttpVersion | None = None


def make_request(
    message: RawRequestMessage,
    payload: StreamReader,
    protocol: web.RequestHandler,
    writer: AbstractStreamWriter,
    task: "asyncio.Task[None]",
) -> Request:
    """Creates a request. This is aiohttp's `request_factory`."""
    version = message.version
    served = version in _SERVED_VERSIONS
    if not served:
        message = message._replace(version=HttpVersion11)  # for the status line of the response
    if message.upgrade:
        # The offer of another protocol is not accepted, as in Go's server: the response is HTTP/1.1. It has
        # to be the connection's last. aiohttp's parser drops the data that arrived with the request, and
        # would take the rest for the start of a new one.
        message = message._replace(should_close=True)
    request = Request(message, payload, protocol, writer, task, task.get_loop())
    if not served:
        request.unsupported_version = version
    return request


class ServerConnection(web.RequestHandler):
    """Closes the connection of a client that is too slow:

    * one that does not complete a request's head within HEAD_SECONDS, or sends nothing at all;
    * one that does not read its responses, so that its buffers stay full for UNREAD_SECONDS.

    Data that is not HTTP is answered with a Status, like all errors.
    """

    _head_timer: asyncio.TimerHandle | None = None
    _unread_timer: asyncio.TimerHandle | None = None

    def __init__(
        self, server: web.Server, unauthenticated: UnauthenticatedConnections, **options: Any
    ) -> None:
        super().__init__(server, **options)
        self._unauthenticated = unauthenticated

    def authenticated(self) -> None:
        """Exempts the connection from the limit for clients without credentials."""
        self._unauthenticated.discard(self)

    def abort(self) -> None:
        """Closes the connection at once, without sending what is buffered."""
        if self.transport is not None:
            self.transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        # A cast, since uvloop's transports do not derive from asyncio's.
        outgoing = cast("asyncio.WriteTransport", transport)
        outgoing.set_write_buffer_limits(high=WRITE_BUFFER_BYTES)
        self._max_msg_queue_size = READ_AHEAD
        self._msg_queue_resume_size = 1
        self._start_head_timer()
        self._unauthenticated.add(self)

    def connection_lost(self, exc: BaseException | None) -> None:
        self._stop_head_timer()
        self._stop_unread_timer()
        self._unauthenticated.discard(self)
        super().connection_lost(exc)

    def pause_writing(self) -> None:
        super().pause_writing()
        self._unread_timer = asyncio.get_running_loop().call_later(UNREAD_SECONDS, self.abort)

    def resume_writing(self) -> None:
        self._stop_unread_timer()
        super().resume_writing()

    def data_received(self, data: bytes) -> None:
        heads = self._request_count
        super().data_received(data)
        if self._request_count != heads:
            self._stop_head_timer()
        elif self._waiter is not None:
            # The connection was idle: these bytes start a request's head and do not complete it.
            self._start_head_timer()
        self._unauthenticated.received(self, len(data))

    async def shutdown(self, timeout: float | None = 15.0) -> None:  # noqa: ASYNC109 -- aiohttp's
        """Closes the connection within `timeout` seconds. aiohttp's method takes twice that, and forever with 0."""
        try:
            async with asyncio.timeout(timeout):
                await super().shutdown(timeout)
        except TimeoutError:
            if self._task_handler is not None:
                self._task_handler.cancel()
            self.force_close()

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        """Answers data that cannot be parsed, or an exception that no filter has caught."""
        if request.writer.output_size > 0:
            raise ConnectionError("the response has begun, so no error can be sent")
        if status == HTTPStatus.BAD_REQUEST:
            return closing_response(errors.bad_request(message or "malformed HTTP request"))
        _log.error("unexpected error outside of the request filters", exc_info=exc)
        return closing_response(errors.internal_error("unexpected server error"))

    def _start_head_timer(self) -> None:
        if self._head_timer is None:
            self._head_timer = asyncio.get_running_loop().call_later(HEAD_SECONDS, self.force_close)

    def _stop_head_timer(self) -> None:
        if self._head_timer is not None:
            self._head_timer.cancel()
            self._head_timer = None

    def _stop_unread_timer(self) -> None:
        if self._unread_timer is not None:
            self._unread_timer.cancel()
            self._unread_timer = None


def mark_authenticated(request: web.BaseRequest) -> None:
    """Tells the request's connection that its client has credentials."""
    cast("ServerConnection", request.protocol).authenticated()


def expects_continue(expectation: str) -> bool:
    """Returns whether the Expect header contains `100-continue`."""
    return "100-continue" in (each.strip() for each in expectation.lower().split(","))


def closing_response(error: errors.StatusError) -> web.Response:
    """Returns a response with the error's Status that closes the connection."""
    response = web.Response(
        status=error.code,
        body=codec.encode(error.status()),
        headers={"Content-Type": "application/json", "Server": "quotaapi"},
    )
    response.force_close()
    return response
