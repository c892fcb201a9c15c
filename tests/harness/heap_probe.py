"""Finds out which objects of a running server still remember a word, such as the name of a deleted namespace.

As a program, this module is that of `set_clock.py`, with a file name as an additional first argument.
"""

import asyncio
import gc
import os
import signal
import sys
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from apis.meta.encoding.codec import decode_json, encode
from tests.harness.server import ServerProcess
from tests.harness.set_clock import SetClock, serve
from tests.waiting import until

_PACKAGES = ("admission.", "apis.", "quotaapi.", "storage.")
_CONTAINERS = ("builtins", "collections", "cachetools")
_DEPTH = 5


class HeapProbe:
    """Asks a server that runs `program`, through the file `path` and a signal."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def program(self, clock: SetClock) -> Sequence[str]:
        return "-m", __name__, str(self._path), *clock.program()[2:]

    async def holders(self, server: ServerProcess, word: str) -> dict[str, int]:
        """Returns how many strings with `word` the instances of each class hold, directly or in plain containers."""
        answer = self._path.with_suffix(".answer")
        answer.unlink(missing_ok=True)
        await asyncio.to_thread(self._path.write_text, word)
        os.kill(server.pid, signal.SIGUSR2)
        await until(answer.exists)
        found: dict[str, int] = decode_json(answer.read_bytes()).value
        return found


def _count(holder: object, word: str, depth: int) -> int:
    found = 0
    # The garbage collector leaves out the keys of a dictionary if they are all strings.
    for value in (*gc.get_referents(holder), *(holder if isinstance(holder, dict) else ())):
        if isinstance(value, str):
            found += word in value
        elif depth and not callable(value) and type(value).__module__ in _CONTAINERS:
            is_container = hasattr(value, "__len__")
            found += _count(value, word, depth - 1) if is_container else 0
    return found


def _answer(path: Path) -> None:
    word = path.read_text()
    gc.collect()
    # The server freezes the objects that it has created during its start, which hides them.
    gc.unfreeze()
    holders: Counter[str] = Counter()
    for holder in gc.get_objects():
        module = str(type(holder).__module__)  # For some metaclasses, it is a descriptor.
        if module.startswith(_PACKAGES):
            holders[f"{module}.{type(holder).__name__}"] += _count(holder, word, _DEPTH)
    written = path.with_suffix(".new")
    written.write_bytes(encode(dict(+holders)))
    written.replace(path.with_suffix(".answer"))


if __name__ == "__main__":
    signal.signal(signal.SIGUSR2, lambda *_: _answer(Path(sys.argv[1])))
    sys.exit(serve(*sys.argv[2:]))
