"""Samples the CPU time and peak memory of processes, including those that start or end during an event."""

import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from hack.bench.servers import Process

MIB = 1 << 20
_SAMPLE_SECONDS = 0.5
_ENDED = (OSError, ValueError)
"""The errors from measuring a process that has ended."""


@dataclass(slots=True)
class Usage:
    cpu_seconds: float
    peak_mib: float


@contextmanager
def sampled(processes: Sequence[Process]) -> Iterator[dict[Process, Usage]]:
    """Yields a dict that is complete once the block has ended. The block may append to `processes`."""
    before = {}
    for process in processes:
        with suppress(*_ENDED):
            process.reset_peak()
            before[process] = process.cpu_seconds()
    ended = set(processes) - before.keys()
    usages = {}
    done = threading.Event()

    def sample() -> None:
        for process in processes:
            if process not in ended:
                with suppress(*_ENDED):
                    cpu_seconds = process.cpu_seconds() - before.get(process, 0)
                    usages[process] = Usage(cpu_seconds, process.peak_resident_mb() * 1e6 / MIB)

    def keep_sampling() -> None:
        while not done.wait(_SAMPLE_SECONDS):
            sample()
        sample()

    with ThreadPoolExecutor() as threads:
        sampling = threads.submit(keep_sampling)
        try:
            yield usages
        finally:
            done.set()
        sampling.result()
