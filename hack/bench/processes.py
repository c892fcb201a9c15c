"""CPU time and memory of a process and its descendants, from /proc."""

import os
import time
from collections.abc import Iterator
from pathlib import Path

_PAGE = os.sysconf("SC_PAGE_SIZE")


def family(pid: int) -> list[int]:
    """A process and all its descendants."""
    children: dict[int, list[int]] = {}
    for number, fields in _all():
        children.setdefault(int(fields[1]), []).append(number)
    found, waiting = [], [pid]
    while waiting:
        found.append(waiting.pop())
        waiting += children.get(found[-1], [])
    return found


def cpu_seconds(pid: int) -> float:
    """User and system time of the process and its living descendants."""
    return sum(time.clock_gettime(_cpu_clock(member)) for member in family(pid))


def _cpu_clock(pid: int) -> int:
    """As clock_getcpuclockid(3) on Linux. The times in /proc count in steps of 10 ms."""
    return ~pid << 3 | 2


def resident_mb(pid: int) -> float:
    """Total RSS of a process and its descendants in MB (10**6 bytes). Shared pages count once per process."""
    return sum(int(_fields(member)[21]) for member in family(pid)) * _PAGE / 1e6


def _all() -> Iterator[tuple[int, list[str]]]:
    for path in Path("/proc").iterdir():
        if path.name.isdigit():
            try:
                yield int(path.name), _fields(int(path.name))
            except OSError:
                continue  # the process has just ended


def _fields(pid: int) -> list[str]:
    """The fields of /proc/PID/stat after the command's name. [0] is the state."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
