"""Keeps large computations from setting off Python's garbage collector.

Their objects have no cycles, but there are very many. With 10,000 Shoots, collections took a tenth of a report's time,
and some held up writes for 250 ms. The collector isn't turned off, because other requests can leave cycles meanwhile.
"""

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

_MAX_NEW_OBJECTS: Final = 300_000

_usual_thresholds: Final[list[int]] = []
"""What each running block has found. They can end in any order, but the last one restores the first entry."""


@contextmanager
def collecting_rarely() -> Iterator[None]:
    """Raises the number of new objects that starts a collection, for as long as any such block runs."""
    _usual_thresholds.append(gc.get_threshold()[0])
    gc.set_threshold(_MAX_NEW_OBJECTS)
    try:
        yield
    finally:
        gc.set_threshold(_usual_thresholds.pop())
