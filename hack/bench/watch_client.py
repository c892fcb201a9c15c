"""Many watchers in one process: `python -m hack.bench.watch_client`, controlled through pipes.

Reads a JSON line with settings, connects, and prints `ready`. It finishes when every watcher has received every event,
or when stdin is closed and no more events arrive. Then it prints a JSON line with the number of events and their
delays. Only a sample of the watchers measures delays, because parsing every event would cost more than serving it.
"""

import re
import selectors
import ssl
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

from apis.meta.encoding.codec import decode_json, encode
from hack.bench.http_client import Address, head

MARK = b'"bench/sent":"'
_SENT = re.compile(MARK + rb'(\d+)"')
_TAIL = 64
"""Bytes kept from the previous read. Longer than `MARK` with its number, which two reads may divide."""
_SAMPLED = 20
"""One of this many watchers measures delays."""
_READ = 1 << 16
_QUIET_SECONDS = 15.0
"""If nothing arrives for this long after the last write, the missing events are lost."""


@dataclass(slots=True)
class Watcher:
    socket: ssl.SSLSocket
    sampled: bool
    events: int = 0
    tail: bytes = b""
    delays_ms: list[float] = field(default_factory=list)

    def drain(self) -> int:
        """Read all available data. Returns the number of events in it."""
        before = self.events
        while True:
            try:
                data = self.socket.recv(_READ)
            except ssl.SSLWantReadError:
                return self.events - before
            if not data:
                raise ConnectionError("a watch ended")
            self._take(data)

    def _take(self, data: bytes) -> None:
        seen = self.tail + data
        if not self.sampled:
            self.events += seen.count(MARK)
            # Shorter than a whole mark, so that none is counted twice.
            self.tail = seen[-len(MARK) + 1 :]
            return
        now, end = time.monotonic_ns(), 0
        for found in _SENT.finditer(seen):
            self.delays_ms.append((now - int(found[1])) / 1e6)
            self.events += 1
            end = found.end()
        self.tail = seen[max(end, len(seen) - _TAIL) :]


def main() -> None:
    settings = decode_json(sys.stdin.buffer.readline()).value
    address = Address(settings["port"], Path(settings["authority"]))
    request = head("GET", settings["path"])
    watchers = [
        _connect(address, request, sampled=number % _SAMPLED == 0)
        for number in range(settings["watchers"])
    ]
    print("ready", flush=True)
    _watch(watchers, settings["events"] * len(watchers))
    result = {
        "events": sum(watcher.events for watcher in watchers),
        "sampled": sum(watcher.sampled for watcher in watchers),
        "delays_ms": [round(ms, 2) for watcher in watchers for ms in watcher.delays_ms],
    }
    sys.stdout.buffer.write(encode(result) + b"\n")


def _connect(address: Address, request: bytes, *, sampled: bool) -> Watcher:
    """Start a watch. Returns when the response headers have arrived."""
    socket = address.connect()
    socket.sendall(request)
    begin = b""
    while b"\r\n\r\n" not in begin:
        begin += socket.recv(_READ)
    if not begin.startswith(b"HTTP/1.1 200"):
        raise RuntimeError(begin.decode(errors="replace"))
    socket.setblocking(False)
    return Watcher(socket, sampled)


def _watch(watchers: list[Watcher], expected: int) -> None:
    arrived, quiet = 0, None
    with selectors.DefaultSelector() as selector:
        selector.register(sys.stdin, selectors.EVENT_READ)
        for watcher in watchers:
            selector.register(watcher.socket, selectors.EVENT_READ, watcher)
        while arrived < expected and (ready := selector.select(quiet)):
            for key, _ in ready:
                if key.data is not None:
                    arrived += key.data.drain()
                    continue
                selector.unregister(sys.stdin)
                quiet = _QUIET_SECONDS


if __name__ == "__main__":
    main()
