"""Finds memory leaks by searching a running server's heap for a word.

For example, the word can be the name of a deleted namespace.

When run as a program, this module starts a server as `set_clock.py` does. It takes one extra first argument,
which is the file used to communicate with the test.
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
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock, serve
from tests.helpers.waiting import until

_PACKAGES = ("admission.", "apis.", "quotaapi.", "storage.")
_CONTAINERS = ("builtins", "collections", "cachetools")
_DEPTH = 5


class HeapProbe:
    """Queries the heap of a server that was started with `program`, using the file `path` and a signal."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def program(self, clock: SetClock) -> Sequence[str]:
        return "-m", __name__, str(self._path), *clock.program()[2:]

    async def holders(self, server: ServerProcess, word: str) -> dict[str, int]:
        """Counts the strings that contain `word`, grouped by the class of the object that refers to them.

        Strings inside an object's plain containers, such as lists and dictionaries, are included.
        """
        answer = self._path.with_suffix(".answer")
        answer.unlink(missing_ok=True)
        await asyncio.to_thread(self._path.write_text, word)
        os.kill(server.pid, signal.SIGUSR2)
        await until(answer.exists)
        found: dict[str, int] = decode_json(answer.read_bytes()).value
        return found


def _count(holder: object, word: str, depth: int) -> int:
    found = 0
    # `gc.get_referents` omits a dictionary's keys if they are all strings.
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
    # The server freezes the objects that it creates at startup, which hides them from `gc.get_objects`.
    gc.unfreeze()
    holders: Counter[str] = Counter()
    for holder in gc.get_objects():
        module = str(type(holder).__module__)  # For some metaclasses, this is a descriptor.
        if module.startswith(_PACKAGES):
            holders[f"{module}.{type(holder).__name__}"] += _count(holder, word, _DEPTH)
    written = path.with_suffix(".new")
    written.write_bytes(encode(dict(+holders)))
    written.replace(path.with_suffix(".answer"))


if __name__ == "__main__":
    signal.signal(signal.SIGUSR2, lambda *_: _answer(Path(sys.argv[1])))
    sys.exit(serve(*sys.argv[2:]))
