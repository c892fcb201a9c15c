"""Resolves host names, and falls back to their last known addresses if DNS is down.

Without this, every new connection would fail during a DNS outage, even though etcd, the hub or a webhook hasn't moved.

While DNS is silent, the system's lookup blocks for ten seconds or more, and can't be cancelled. So each lookup gets a
thread of its own. uvloop's `getaddrinfo` only runs two lookups at a time, and every new connection queues behind them,
even one to an IP address. asyncio's thread pool has other work to do, and a process waits for it before it exits.
"""

import asyncio
import logging
import socket
import threading
from concurrent.futures import Future
from contextlib import suppress
from typing import Final

from aiohttp.abc import AbstractResolver, ResolveResult

REFRESH_SECONDS: Final = 30.0
"""The time between two lookups of a name that was passed to `keep_resolving`."""

_DNS_TIMEOUT_SECONDS: Final = 0.5
"""How long to wait for DNS when an address is already known. It must be shorter than the connect timeout."""

_Name = tuple[str, int, socket.AddressFamily]

_log = logging.getLogger(__name__)


class LastKnownResolver(AbstractResolver):
    """An aiohttp resolver that falls back to a host's last known addresses if DNS is slow or down.

    Call `close` when you are done. A slow lookup continues in the background, and later connections use its result.
    There is at most one lookup per name at a time, and only administrators choose the names.
    """

    def __init__(self) -> None:
        self._known: dict[_Name, list[ResolveResult]] = {}
        self._lookups: dict[_Name, asyncio.Task[OSError | None]] = {}
        self._refreshes: list[asyncio.Task[None]] = []

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        """Returns the addresses of `host`. Raises OSError if the lookup fails and no earlier addresses are known."""
        name = (host, port, family)
        lookup = self._lookups.get(name)
        if lookup is None or lookup.done():
            lookup = asyncio.create_task(self._look_up(name))  # noqa: TID251 -- `close` ends it
            self._lookups[name] = lookup
        await asyncio.wait((lookup,), timeout=_DNS_TIMEOUT_SECONDS if name in self._known else None)
        if name not in self._known and (error := lookup.result()):
            raise error
        return self._known[name]

    def keep_resolving(self, host: str, port: int, family: socket.AddressFamily) -> None:
        """Resolves a name now and regularly from then on, so that its addresses are known before they are needed."""
        self._refreshes.append(asyncio.create_task(self._refresh((host, port, family))))  # noqa: TID251 -- `close` ends it

    async def close(self) -> None:
        for task in (*self._refreshes, *self._lookups.values()):
            task.cancel()

    async def _refresh(self, name: _Name) -> None:
        while True:
            with suppress(OSError):  # A request that needs the name reports the error.
                await self.resolve(*name)
            await asyncio.sleep(REFRESH_SECONDS)

    async def _look_up(self, name: _Name) -> OSError | None:
        """Looks up a name and remembers its addresses.

        An error is returned rather than raised, because this runs as a background task that nobody may be
        waiting for.
        """
        try:
            self._known[name] = await asyncio.wrap_future(_start_lookup(name))
        except OSError as error:
            if error.errno == socket.EAI_NONAME:
                # DNS works and says that the name is gone. The old address may belong to another host by now.
                self._known.pop(name, None)
            elif name in self._known:
                _log.warning("cannot resolve %s, using its last known address: %s", name[0], error)
            return error
        return None


def _start_lookup(name: _Name) -> Future[list[ResolveResult]]:
    """Looks up a name in a new thread, which doesn't keep the process from exiting."""
    result = Future[list[ResolveResult]]()
    result.set_running_or_notify_cancel()

    def look_up() -> None:
        try:
            result.set_result(_addresses(*name))
        except OSError as error:
            result.set_exception(error)
        except ValueError as error:  # The name is malformed, such as `a..b`.
            result.set_exception(socket.gaierror(socket.EAI_NONAME, str(error)))

    threading.Thread(target=look_up, name="dns", daemon=True).start()
    return result


def _addresses(host: str, port: int, family: socket.AddressFamily) -> list[ResolveResult]:
    found = socket.getaddrinfo(host, port, family, socket.SOCK_STREAM, 0, socket.AI_ADDRCONFIG)
    numeric = socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
    return [
        ResolveResult(hostname=host, host=str(address[0]), port=port, family=its_family, proto=protocol, flags=numeric)
        for its_family, _, protocol, _, address in found
    ]
