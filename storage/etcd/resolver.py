"""Resolves the names of etcd's members, and keeps using their last addresses while DNS is away.

Without this, every new connection would fail during an outage of DNS, although etcd has not moved.
"""

import asyncio
import logging
import socket
from typing import Final

from aiohttp import ThreadedResolver
from aiohttp.abc import ResolveResult

_DNS_TIMEOUT_SECONDS: Final = 0.5
"""How long a connection waits for DNS if it knows an address. It must fit into the connect timeout."""

_Name = tuple[str, int, socket.AddressFamily]

_log = logging.getLogger(__name__)


class LastKnownResolver(ThreadedResolver):
    """aiohttp's resolver, with a memory. Create it inside the event loop, and `close` it.

    A slow lookup goes on in the background, one for each name, and serves later connections.
    """

    def __init__(self) -> None:
        super().__init__()
        self._known: dict[_Name, list[ResolveResult]] = {}
        self._lookups: dict[_Name, asyncio.Task[OSError | None]] = {}

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        """Returns the addresses of `host`. Raises OSError if DNS gives none, and none are known."""
        name = (host, port, family)
        lookup = self._lookups.get(name)
        if lookup is None or lookup.done():
            lookup = asyncio.create_task(self._look_up(name))  # noqa: TID251 -- `close` ends it
            self._lookups[name] = lookup
        await asyncio.wait((lookup,), timeout=_DNS_TIMEOUT_SECONDS if name in self._known else None)
        if name not in self._known and (error := lookup.result()):
            raise error
        return self._known[name]

    async def close(self) -> None:
        for lookup in self._lookups.values():
            lookup.cancel()

    async def _look_up(self, name: _Name) -> OSError | None:
        """Updates the addresses of a name. Returns the error, since nobody may be waiting for it."""
        try:
            self._known[name] = await super().resolve(*name)
        except OSError as error:
            if error.errno == socket.EAI_NONAME:
                # DNS works, and says that the member is gone. Its address may be another's by now.
                self._known.pop(name, None)
            elif name in self._known:
                _log.warning("cannot resolve %s, using its last known address: %s", name[0], error)
            return error
        return None
