"""A running clock that the benchmark can set. When run as a program, this module is `quotaapi serve` with that clock.

Only the servers need it, because the meters' clocks don't affect the bill.
"""

import gc
import mmap
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

from quotaapi.cli.parser import GC_THRESHOLDS


class ShiftedClock:
    """The real time plus an offset. The offset is in a mapped file, so that reading it takes no system call."""

    def __init__(self, path: Path) -> None:
        self.program = (sys.executable, "-m", __name__, str(path))
        with path.open("a+b") as file:
            file.truncate(mmap.PAGESIZE)
            self._offset_seconds = memoryview(mmap.mmap(file.fileno(), 0)).cast("q")

    def __call__(self) -> datetime:
        return datetime.now(UTC) + timedelta(seconds=self._offset_seconds[0])

    def set(self, now: datetime) -> None:
        self._offset_seconds[0] = round((now - datetime.now(UTC)).total_seconds())


def _serve(path: str, _command: str, *arguments: str) -> int:
    gc.set_threshold(*GC_THRESHOLDS)
    from quotaapi.cli.serve.command import run

    return run(arguments, ShiftedClock(Path(path)))


if __name__ == "__main__":
    sys.exit(_serve(*sys.argv[1:]))
