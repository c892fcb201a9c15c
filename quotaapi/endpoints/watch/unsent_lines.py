"""Bounds the memory of large lines that watches keep for slow clients.

Watches have no in-flight slot and no request timeout, and the line of an event can have a megabyte. Watches share such
a line (`quotaapi.endpoints.watch.encoder`), so it counts once, however many clients wait for it. If the lines together
exceed MAX_BYTES, the clients that have waited longest are disconnected. kube-apiserver also ends such watches.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

MAX_BYTES: Final = 64 * 1024 * 1024

Disconnect = Callable[[], None]


class UnsentLines:
    """Shared by the watches of a server. `size`: bytes of all different lines."""

    def __init__(self) -> None:
        self.size = 0
        self._lines: dict[Disconnect, bytes] = {}  # the longest wait comes first
        self._clients: Counter[int] = Counter()  # by the line's id

    @contextmanager
    def kept(self, line: bytes, disconnect: Disconnect) -> Iterator[None]:
        """Count `line` during the block. `disconnect` identifies the client, and must end the block."""
        self._lines[disconnect] = line
        if not self._clients[id(line)]:
            self.size += len(line)
        self._clients[id(line)] += 1
        try:
            while self.size > MAX_BYTES and len(self._lines) > 1:
                slowest = next(iter(self._lines))
                self._release(slowest)
                slowest()
            yield
        finally:
            self._release(disconnect)

    def _release(self, client: Disconnect) -> None:
        line = self._lines.pop(client, None)
        if line is None:
            return
        self._clients[id(line)] -= 1
        if not self._clients[id(line)]:
            del self._clients[id(line)]
            self.size -= len(line)
