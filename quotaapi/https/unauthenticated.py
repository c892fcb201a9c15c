"""Bounds the memory that clients without credentials can take.

A connection counts from the moment it is accepted until one of its requests is authenticated. Above the limit, the
connections that have been silent for the longest are closed. Refusing new ones instead would let a few idle
connections lock out kube-apiserver and the kubelet's probes.
"""

from collections import OrderedDict
from typing import Final, Protocol

from apis.meta import metrics

MAX_BYTES: Final = 160 * 1024 * 1024
"""Room for about 1,250 connections, so that a thousand watchers can reconnect at once."""

CONNECTION_BYTES: Final = 128 * 1024
"""An estimate for a connection's TLS state and buffers."""

_COPIES: Final = 3
"""A header is kept as bytes and as text, and has passed through TLS's buffers."""

_CLOSED = metrics.counter(
    "quotaapi_unauthenticated_connections_closed_total",
    "Number of connections without an authenticated request that were closed because there were "
    "too many of them.",
)


class Abortable(Protocol):
    def abort(self) -> None: ...


class UnauthenticatedConnections:
    """The connections on which no request has been authenticated, and an estimate of their memory."""

    def __init__(self, max_bytes: int = MAX_BYTES) -> None:
        self._max_bytes = max_bytes
        self._sizes: OrderedDict[Abortable, int] = OrderedDict()
        self._total = 0

    def add(self, connection: Abortable) -> None:
        self._sizes[connection] = 0
        self._grow(connection, CONNECTION_BYTES)

    def received(self, connection: Abortable, size: int) -> None:
        """Counts the bytes that a connection has received, unless it has been discarded."""
        if connection in self._sizes:
            self._sizes.move_to_end(connection)
            self._grow(connection, _COPIES * size)

    def discard(self, connection: Abortable) -> None:
        self._total -= self._sizes.pop(connection, 0)

    def _grow(self, connection: Abortable, size: int) -> None:
        self._sizes[connection] += size
        self._total += size
        while self._total > self._max_bytes:
            oldest = next(iter(self._sizes))
            self.discard(oldest)
            oldest.abort()
            _CLOSED.inc()
