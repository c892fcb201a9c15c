"""Notices connections that have fallen silent, for the clients of kube-apiserver, etcd and webhooks.

A peer that loses power doesn't close its connections, so they look the same as idle ones. There are three defenses:

* TCP keepalive finds a dead peer within 30 seconds. It can't see past a proxy, which answers the probes itself.
* So every request has a deadline, including watches. That is up to each client.
* Connections usually fall silent together. A pool may have dozens of idle ones, and each would cost another request
  its whole deadline. So the first request that times out discards them all.

Connections that are in use are left to their own deadlines. A timeout may only mean that the peer is overloaded, and
ending all watches would then add a list of every collection to its load.
"""

import asyncio
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from ipaddress import ip_address
from typing import Any, Final
from weakref import WeakSet

import aiohttp
from aiohttp.client_proto import ResponseHandler
from aiohttp.connector import Connection

from apis.meta.resolver import LastKnownResolver

GIVEN_UP_SECONDS: Final = 1.0
"""A request that is cancelled after this long counts as timed out, because callers have deadlines of their own."""

_KEEPALIVE_OPTIONS: Final = {
    "TCP_KEEPIDLE": 15,
    "TCP_KEEPALIVE": 15,  # macOS's name for TCP_KEEPIDLE
    "TCP_KEEPINTVL": 5,
    "TCP_KEEPCNT": 3,
}


def enable_keepalive(sock: socket.socket, *, unacknowledged_seconds: float = 0) -> None:
    """Makes the kernel close an idle TCP connection 30 seconds after it last heard from the peer.

    While sent data is unacknowledged, Linux retransmits it for 15 minutes instead. If the connection has no deadline
    of its own, pass `unacknowledged_seconds`, which replaces both times. Options that the system lacks are skipped.
    """
    options = {**_KEEPALIVE_OPTIONS, "TCP_USER_TIMEOUT": int(unacknowledged_seconds * 1000)}
    with suppress(OSError):  # The peer may already have closed the connection.
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in options.items():
            if hasattr(socket, name):
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


class ConnectionPool(aiohttp.TCPConnector):
    """A `TCPConnector` that uses TCP keepalive, outlasts a DNS outage, and can discard its idle connections."""

    def __init__(self, **options: Any) -> None:
        self._last_known = LastKnownResolver()
        super().__init__(socket_factory=_new_socket, resolver=self._last_known, **options)
        self._released = WeakSet[ResponseHandler]()

    async def close(self, *, abort_ssl: bool = False) -> None:
        try:
            await super().close(abort_ssl=abort_ssl)
        finally:
            await self._last_known.close()

    def keep_resolving(self, host: str, port: int) -> None:
        """Keeps a host's addresses up to date until the pool is closed, even if nothing connects to it."""
        try:
            ip_address(host.strip("[]"))
        except ValueError:
            self._last_known.keep_resolving(host, port, socket.AddressFamily(self.family))

    async def connect(self, *arguments: Any, **options: Any) -> Connection:
        connection = await super().connect(*arguments, **options)
        if (protocol := connection.protocol) is not None:
            self._released.discard(protocol)
            connection.add_callback(partial(self._released.add, protocol))
        return connection

    def discard_idle(self) -> None:
        """Closes the connections that no request is using, without waiting for their peers."""
        for protocol in list(self._released):
            protocol.abort()

    @contextmanager
    def discarding_on_timeout(self) -> Iterator[None]:
        """Discards the idle connections if the request in the `with` block times out. Put the deadline inside it."""
        started = time.monotonic()
        try:
            yield
        except TimeoutError:
            self.discard_idle()
            raise
        except asyncio.CancelledError:
            if time.monotonic() - started >= GIVEN_UP_SECONDS:
                self.discard_idle()
            raise


def _new_socket(address: aiohttp.AddrInfoType) -> socket.socket:
    family, kind, protocol, _, _ = address
    sock = socket.socket(family, kind, protocol)
    enable_keepalive(sock)
    return sock
