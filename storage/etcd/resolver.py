"""Resolves the host names of etcd's members, and falls back to their last known addresses if DNS is down.

Without this, every new connection would fail during a DNS outage, even though etcd hasn't moved.
"""

import asyncio
import logging
import socket
from typing import Final

from aiohttp import ThreadedResolver
from aiohttp.abc import ResolveResult

_DNS_TIMEOUT_SECONDS: Final = 0.5
"""How long to wait for DNS when an address is already known. It must be shorter than the connect timeout."""

_Name = tuple[str, int, socket.AddressFamily]

_log = logging.getLogger(__name__)


class LastKnownResolver(ThreadedResolver):
    """An aiohttp resolver that falls back to a host's last known addresses if DNS is slow or down.

    Create it inside the event loop, and `close` it when you are done. A slow lookup continues in the
    background, and later connections use its result. There is at most one lookup per name at a time.
    """

    def __init__(self) -> None:
        super().__init__()
        self._known: dict[_Name, list[ResolveResult]] = {}
        self._lookups: dict[_Name, asyncio.Task[OSError | None]] = {}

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

    async def close(self) -> None:
        for lookup in self._lookups.values():
            lookup.cancel()

    async def _look_up(self, name: _Name) -> OSError | None:
        """Looks up a name and remembers its addresses.

        An error is returned rather than raised, because this runs as a background task that nobody may be
        waiting for.
        """
        try:
            self._known[name] = await super().resolve(*name)
        except OSError as error:
            if error.errno == socket.EAI_NONAME:
                # DNS works and says that the name is gone. The old address may belong to another host by now.
                self._known.pop(name, None)
            elif name in self._known:
                _log.warning("cannot resolve %s, using its last known address: %s", name[0], error)
            return error
        return None
