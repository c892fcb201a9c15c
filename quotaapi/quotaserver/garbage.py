"""Keeps large computations from setting off Python's garbage collector.

Their objects have no cycles, but there are so many that collections would take a tenth of the time, and hold up writes.
The collector isn't turned off, because other requests can leave cycles meanwhile.
"""

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

_MAX_NEW_OBJECTS: Final = 300_000

_usual_thresholds: Final[list[int]] = []
"""The threshold from before each running block. In whichever order they end, the last restores the original one."""


@contextmanager
def collecting_rarely() -> Iterator[None]:
    """Raises the number of new objects that starts a collection, for as long as any such block runs."""
    _usual_thresholds.append(gc.get_threshold()[0])
    gc.set_threshold(_MAX_NEW_OBJECTS)
    try:
        yield
    finally:
        gc.set_threshold(_usual_thresholds.pop())
