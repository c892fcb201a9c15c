"""A server's memory, file descriptors, tasks and metrics."""

import os
from dataclasses import dataclass
from pathlib import Path

import aiohttp

from tests.helpers.monitoring.metrics import open_watches


@dataclass(frozen=True, slots=True)
class Footprint:
    rss_kib: int
    descriptors: int
    tasks: int
    watches: int

    def text(self) -> str:
        return f"RSS {self.rss_kib / 1024:.1f} MiB, {self.descriptors} fds, {self.tasks} tasks, {self.watches} watches"


async def metrics(session: aiohttp.ClientSession) -> dict[str, float]:
    """Metric with its labels, as in the text format -> value."""
    async with session.get("/metrics") as answer:
        text = await answer.text()
    assert answer.status == 200, text
    lines = (line.rpartition(" ") for line in text.splitlines() if line and line[0] != "#")
    return {name: float(value) for name, _, value in lines}


async def footprint(session: aiohttp.ClientSession, pid: int) -> Footprint:
    found = await metrics(session)
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return Footprint(
        rss_kib=pages * os.sysconf("SC_PAGE_SIZE") // 1024,
        descriptors=len(os.listdir(f"/proc/{pid}/fd")),
        tasks=int(found["quotaapi_tasks"]),
        watches=open_watches(found),
    )
