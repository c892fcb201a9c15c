"""Caches the lists that open pages have read, until they change.

Each list has a task that ends when the list is out of date: at the first event of a watch from the list's
resourceVersion, when that watch fails, or after a minute. The list is dropped then, and the pages that wait for the
task read it again. So no event has to be interpreted, and searching or paging does not read a long list again.

Lists that cannot be watched (AppliedQuotas, or without the right) are polled. Bills, UsageReports and lists of pods cost too
much for that, and are only read again periodically. Visitors never share a list.
"""

import asyncio
from collections.abc import Mapping
from contextlib import aclosing, suppress
from dataclasses import dataclass, replace
from typing import Any, Final

from apis.garden.v1beta1.budget import budget_metrics
from apis.garden.v1beta1.register import BY_PLURAL
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.page.visitors import Visitor
from quotaapi.console.reads import CORE, Listing, ListRead, Read
from quotaapi.kube.errors import Forbidden, KubeError
from quotaapi.kube.kube_api import METADATA_ONLY

MAX_READS: Final = 500
KEEP_SECONDS: Final = 60
"""The lifetime of a cached list, and so the time for which an open page can outlast the right to see it."""
POLL_SECONDS: Final = 0.7
REFRESH_SECONDS: Final = 15
"""The lifetime of a bill or UsageReport about the present, and of a list that is not watched."""


@dataclass(frozen=True, slots=True)
class KeptList:
    listing: Listing
    outdated: asyncio.Task[None]


class WatchedReads:
    """A cache of at most `capacity` lists. If it is full, the oldest list counts as out of date."""

    def __init__(self, tasks: asyncio.TaskGroup, capacity: int) -> None:
        self._tasks = tasks
        self._capacity = capacity
        self._kept: dict[Read, KeptList] = {}

    async def get(self, read: Read) -> KeptList:
        """Returns the cached list, and reads it first if needed. Raises KubeError."""
        if read not in self._kept:
            listing = await read.send()
            if read not in self._kept:  # another page may have been faster
                if len(self._kept) == self._capacity:
                    self._kept.pop(next(iter(self._kept))).outdated.cancel()
                task = self._tasks.create_task(self._keep(read, listing))
                self._kept[read] = KeptList(listing, task)
        return self._kept[read]

    def forget(self, visitor: Visitor) -> None:
        """Drops a visitor's lists after a write, so that the next page shows it even if a watch is behind."""
        for read in [each for each in self._kept if each.visitor == visitor]:
            self._kept.pop(read).outdated.cancel()

    def close(self) -> None:
        for kept in self._kept.values():
            kept.outdated.cancel()

    async def _keep(self, read: Read, listing: Listing) -> None:
        # Whatever goes wrong here, the pages read again and report it. It must not end the process.
        with suppress(Exception):
            async with asyncio.timeout(KEEP_SECONDS):
                if not isinstance(read, ListRead) and read.past:
                    await asyncio.sleep(KEEP_SECONDS)
                elif not (isinstance(read, ListRead) and read.watched):
                    await asyncio.sleep(REFRESH_SECONDS)
                elif not await _watch(read, listing.version):
                    await _poll(read, listing.items)
        self._kept.pop(read, None)


async def _watch(read: ListRead, version: str) -> bool:
    """Waits for an event or the end of the watch. Returns False if the list cannot be watched."""
    read = replace(read, plural=read.follows or read.plural)
    if read.plural not in CORE and "watch" not in BY_PLURAL[read.plural].verbs:
        return False
    events = read.visitor.client.watch(
        read.path,
        query={"fieldSelector": read.field_selector, "resourceVersion": version},
        accept=METADATA_ONLY,
        seconds=KEEP_SECONDS,
    )
    try:
        async with aclosing(events):
            await anext(events, None)
    except KubeError as error:
        return not isinstance(error, Forbidden)
    return True


async def _poll(read: ListRead, items: list[Object]) -> None:
    latest = items
    while _content(latest) == _content(items):
        await asyncio.sleep(POLL_SECONDS)
        latest = (await read.send()).items


def _content(items: list[Object]) -> list[Object]:
    """Strips what changes all the time in a computed object: its resourceVersion, and what is spent of a budget."""
    return [item | {"metadata": None, "status": _steady(dict_at(item, "status"))} for item in items]


def _steady(status: Mapping[str, Any]) -> Object:
    budgets = budget_metrics(status).items()
    return {
        **status,
        "budget": {name: (it["state"], it["hard"], it["rate"]) for name, it in budgets},
    }
