"""Serves HTTPS using aiohttp's low-level server, without aiohttp's router and middlewares."""

import asyncio
import logging
import socket
import ssl
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from http import HTTPStatus
from itertools import chain
from typing import Final

from aiohttp import HttpVersion10, hdrs, web

from apis.meta import errors, metrics
from quotaapi.https.addresses import bound_socket
from quotaapi.https.connection import (
    HEADER_SECONDS,
    Request,
    ServerConnection,
    closing_response,
    expects_continue,
    make_request,
)
from quotaapi.https.unauthenticated import UnauthenticatedConnections

_log = logging.getLogger(__name__)

KEEPALIVE_SECONDS: Final = 630.0
"""How long an idle connection stays open.

We want the client to be the one that closes it, because if the server does, a request that is already on its
way is lost. So this is longer than the idle timeouts of Go clients (90 s) and load balancers (up to ten
minutes).
"""

LAST_REQUEST_SECONDS: Final = 1.0
"""During shutdown, idle connections stay open this long so that a request in transit still gets a response."""

MAX_LINE_BYTES: Final = 64 * 1024
"""The maximum length of the request line. It is enough for two percent-encoded selectors of 8 KiB each."""

MAX_HEADER_BYTES: Final = 32 * 1024
"""The maximum size of a single header. The longest headers are the ones that carry tokens."""

MAX_TOTAL_HEADER_BYTES: Final = 64 * 1024
"""The maximum size of all headers together. A watch keeps its headers in memory for as long as it lasts."""

MAX_HEADERS: Final = 512
"""The maximum number of headers in a request. The front proxy sends one header for each of the user's groups,
and identity providers can report a few hundred groups.
"""

_BACKLOG: Final = 1024
_ACCEPTED_AT_ONCE: Final = 16
_UNSENT_BYTES: Final = 128 * 1024
_QUIET_SECONDS: Final = 60.0

_ACCEPT_RETRY_SECONDS: Final = 0.1
_POLL_SECONDS: Final = 0.01
_SHOWN: Final = 100

WebHandler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]

_HANDSHAKE_ERRORS = metrics.counter("apiserver_tls_handshake_errors_total", "Number of failed TLS handshakes.")


class Listener:
    """Serves HTTPS with one handler. `start` opens the port; `stop` closes it and waits for running requests."""

    def __init__(
        self, handler: WebHandler, context: ssl.SSLContext, unauthenticated: UnauthenticatedConnections | None = None
    ) -> None:
        self._handler = handler
        self._context = context
        self._stopping = False
        self._unauthenticated = unauthenticated or UnauthenticatedConnections()
        self._port: socket.socket | None = None
        self._handshakes: set[asyncio.Task[None]] = set()
        """The TLS handshakes in progress, each of which ends within HEADER_SECONDS. `stop` doesn't cancel them,
        so that a late client gets a 503 rather than a connection reset.
        """
        self._server = web.Server(
            self._answer,  # type: ignore[arg-type]  # `make_request` makes every request
            request_factory=make_request,
            # If a client disconnects, its handler is cancelled, so that its watch ends.
            handler_cancellation=True,
        )
        self._quiet_until: dict[str, float] = {}
        _report_failed_handshakes(context, self._handshake_failed)

    @property
    def connections(self) -> int:
        """The number of open connections that have completed the TLS handshake."""
        return len(self._server.connections)

    async def start(self, address: str, port: int) -> int:
        """Starts listening and returns the port number. Port 0 picks a free port. Raises OSError on failure."""
        self._port = _listen(address, port)
        self._resume_accepting()
        return int(self._port.getsockname()[1])

    def _resume_accepting(self) -> None:
        if self._port is not None:
            asyncio.get_running_loop().add_reader(self._port, self._accept, self._port)

    def _accept(self, port: socket.socket) -> None:
        """Accepts pending connections.

        We don't use the event loop's own server, because it can't close a connection during the TLS
        handshake.
        """
        loop = asyncio.get_running_loop()
        for _ in range(_ACCEPTED_AT_ONCE):
            try:
                accepted, _address = port.accept()
            except BlockingIOError, ConnectionAbortedError:
                return
            except OSError as error:  # Usually, the process is out of file descriptors.
                self._warn("connections cannot be accepted: %s", str(error))
                loop.remove_reader(port)
                loop.call_later(_ACCEPT_RETRY_SECONDS, self._resume_accepting)
                return
            task = loop.create_task(self._shake_hands(accepted), name="handshake")
            self._handshakes.add(task)
            task.add_done_callback(self._handshakes.discard)

    async def _shake_hands(self, accepted: socket.socket) -> None:
        handshake = _Handshake()
        self._unauthenticated.add(handshake)
        try:
            # Failures that are worth reporting are reported by `_handshake_failed`.
            with suppress(OSError):
                await asyncio.get_running_loop().connect_accepted_socket(
                    self._new_connection, accepted, ssl=self._context, ssl_handshake_timeout=HEADER_SECONDS
                )
        finally:
            self._unauthenticated.discard(handshake)

    def _new_connection(self) -> ServerConnection:
        return ServerConnection(
            self._server,
            self._unauthenticated,
            loop=asyncio.get_running_loop(),
            keepalive_timeout=KEEPALIVE_SECONDS,
            access_log=None,
            max_line_size=MAX_LINE_BYTES,
            max_field_size=MAX_HEADER_BYTES,
            max_headers=MAX_HEADERS,
            auto_decompress=False,  # The 3 MiB limit applies to the body as it was sent.
            lingering_time=1.0,
        )

    def _handshake_failed(self, error: ssl.SSLError) -> None:
        _HANDSHAKE_ERRORS.inc()
        if isinstance(error, ssl.SSLCertVerificationError):
            self._warn("a client's certificate was refused: %s", error.verify_message)

    def _warn(self, message: str, reason: str) -> None:
        """Logs a warning at most once a minute for each reason, because any client can trigger these warnings."""
        instant = time.monotonic()
        if instant >= self._quiet_until.get(reason, instant):
            self._quiet_until[reason] = instant + _QUIET_SECONDS
            _log.warning(message, reason)

    async def stop(self, grace_seconds: float) -> None:
        """Closes the port, and then all connections. Running requests get `grace_seconds` to finish."""
        self._stopping = True
        if self._port is not None:
            asyncio.get_running_loop().remove_reader(self._port)
            self._port.close()
            self._port = None
        with suppress(TimeoutError):
            async with asyncio.timeout(LAST_REQUEST_SECONDS):
                while self.connections:  # noqa: ASYNC110 -- aiohttp has no event for it
                    await asyncio.sleep(_POLL_SECONDS)
        # Let the handlers of newly arrived requests start before closing the idle connections.
        await asyncio.sleep(0)
        self._server.pre_shutdown()
        await self._server.shutdown(grace_seconds)

    async def _answer(self, request: Request) -> web.StreamResponse:
        refusal = _refusal(request)
        if refusal is not None:
            return closing_response(refusal)
        response = await self._handler(request)
        # An HTTP/1.0 response without a length can only be ended by closing the connection, but aiohttp
        # doesn't close it if the client asked for keep-alive.
        ends_by_closing = request.version == HttpVersion10 and response.content_length is None
        if ends_by_closing or self._stopping:
            response.force_close()
        return response


class _Handshake:
    """Represents a TLS handshake in progress, so that it can be aborted like an open connection.

    `abort` cancels the task that created this object, which closes the socket.
    """

    def __init__(self) -> None:
        self._task = asyncio.current_task()

    def abort(self) -> None:
        if self._task is not None:
            self._task.cancel()


def _listen(address: str, port: int) -> socket.socket:
    bound = bound_socket(address, port)
    try:
        # Send small watch events immediately instead of waiting for more data.
        bound.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Without this option, the kernel buffers megabytes for each slow reader, and that memory counts
        # towards the container's limit. Not every build of Python supports the option.
        if option := getattr(socket, "TCP_NOTSENT_LOWAT", None):
            bound.setsockopt(socket.IPPROTO_TCP, option, _UNSENT_BYTES)
        bound.listen(_BACKLOG)
        bound.setblocking(False)
    except OSError as error:
        bound.close()
        raise OSError(error.errno, error.strerror, f"{address}:{port}") from None
    return bound


def _report_failed_handshakes(context: ssl.SSLContext, report: Callable[[ssl.SSLError], None]) -> None:
    """Arranges for `report` to be called whenever a TLS handshake fails.

    The event loop itself ignores these failures silently.
    """

    class Connection(ssl.SSLObject):
        def do_handshake(self) -> None:
            try:
                super().do_handshake()
            except ssl.SSLWantReadError, ssl.SSLWantWriteError:
                raise
            except ssl.SSLError as error:
                report(error)
                raise

    context.sslobject_class = Connection


def header_bytes(request: web.BaseRequest) -> int:
    """Returns the total size of the names and values of a request's headers."""
    return sum(map(len, chain.from_iterable(request.raw_headers)))


def _refusal(request: Request) -> errors.StatusError | None:
    """Returns the error for a request with oversized headers or an unsupported HTTP feature, and None otherwise.

    Go's server refuses such requests too. For example, if the Transfer-Encoding is unknown, we can't read the
    body or tell where the next request starts.
    """
    version = request.unsupported_version
    if version is not None:
        return errors.StatusError(
            HTTPStatus.HTTP_VERSION_NOT_SUPPORTED,
            "HTTPVersionNotSupported",
            f"HTTP/{version.major}.{version.minor} is not supported; use HTTP/1.1",
        )
    if (size := header_bytes(request)) > MAX_TOTAL_HEADER_BYTES:
        return errors.entity_too_large(f"the headers have {size} bytes, but the limit is {MAX_TOTAL_HEADER_BYTES}")
    headers = request.headers
    coding = headers.get(hdrs.TRANSFER_ENCODING)
    if coding is not None and request.version == HttpVersion10:
        return errors.bad_request("HTTP/1.0 does not support Transfer-Encoding")
    if coding is not None and coding.strip().lower() != "chunked":
        return errors.StatusError(
            HTTPStatus.NOT_IMPLEMENTED,
            "NotImplemented",
            f"the transfer coding {coding[:_SHOWN]!r} is not supported; use chunked",
        )
    expected = headers.get(hdrs.EXPECT)
    if expected and not expects_continue(expected):
        return errors.StatusError(
            HTTPStatus.EXPECTATION_FAILED,
            "ExpectationFailed",
            f"the expectation {expected[:_SHOWN]!r} is not supported; use 100-continue",
        )
    return None
