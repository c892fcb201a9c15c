"""Caches the lists that are displayed in browser tabs. A list stays cached until it changes.

Each cached list has a task that finishes when the list is out of date. The task watches the list, starting at
its resourceVersion. It finishes when the first event arrives, when the watch fails, or after a minute. The
list is then dropped, and the views that were waiting for the task read it again. This way, watch events never
have to be interpreted, and searching or paging doesn't read a long list again.

Lists that can't be watched are polled. This applies to AppliedQuotas, and to any list that the user has no
permission or capacity to watch. Bills, UsageReports and lists of pods are too expensive to poll, so they are only
refreshed at longer intervals. Cached lists are never shared between users.

A page that is being opened always reads fresh data. It then hands its HTML and its lists over to its event stream,
which arrives a moment later. The watches start at those lists' resourceVersions, so no change in between is missed.
"""

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import aclosing, suppress
from dataclasses import dataclass, replace
from typing import Any, Final
from weakref import WeakSet

from cachetools import LRUCache, TTLCache

from apis.garden.v1beta1.quotas.budget import budget_metrics
from apis.garden.v1beta1.register import BY_PLURAL
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.client.reads import CORE, Listing, ListRead, Read
from quotaapi.console.web.visitors import Visitor
from quotaapi.kube.errors import Forbidden, KubeError, TooManyRequests
from quotaapi.kube.kube_api import METADATA_ONLY

MAX_READS: Final = 500
KEEP_SECONDS: Final = 60
"""The maximum lifetime of a cached list. This is also how long an open tab can keep showing data after access
is revoked.
"""
POLL_SECONDS: Final = 0.7
REFRESH_SECONDS: Final = 15
"""How long to cache a bill or UsageReport about current usage, or a list that isn't watched."""

MAX_ROWS: Final = 30_000
"""The number of objects and report rows to keep in memory. Each takes a few KB."""

_MAX_OPENED: Final = 32
_HANDOVER_SECONDS: Final = 5


@dataclass(frozen=True, slots=True)
class KeptList:
    listing: Listing
    outdated: asyncio.Task[None]


@dataclass(frozen=True, slots=True)
class OpenedPage:
    """A page's HTML, and the results of the reads that it was made from."""

    html: str
    listings: Mapping[Read, Listing]

    def weight(self) -> int:
        rows = sum(map(_weight, self.listings.values()))
        return min(max(rows, MAX_ROWS // _MAX_OPENED), MAX_ROWS)


class WatchedReads:
    """A cache of at most `capacity` lists. When it's full, the oldest list is dropped as if it were out of date.

    Beyond `MAX_ROWS`, a list loses its content, but doesn't count as out of date. Otherwise, a few large pages would
    keep making each other read everything again.
    """

    def __init__(self, tasks: asyncio.TaskGroup, capacity: int) -> None:
        self._tasks = tasks
        self._capacity = capacity
        self._outdated: dict[Read, asyncio.Task[None]] = {}
        self._forgotten: WeakSet[asyncio.Task[None]] = WeakSet()
        self._kept: LRUCache[Read, KeptList] = LRUCache(MAX_ROWS, lambda kept: _weight(kept.listing))
        self._opened: TTLCache[tuple[Visitor, str], OpenedPage] = TTLCache(
            MAX_ROWS, _HANDOVER_SECONDS, getsizeof=OpenedPage.weight
        )

    async def get(self, read: Read) -> KeptList:
        """Returns the cached list, and reads it first if needed. Raises KubeError."""
        if read not in self._kept:
            listing = await read.send()
            if read not in self._kept:  # another tab may have cached it in the meantime
                self._put(read, listing)
        return self._kept[read]

    def hand_over(self, visitor: Visitor, address: str, page: OpenedPage) -> None:
        """Keeps a page for its event stream. It starts no watches, because a client may never open that stream."""
        self._opened[visitor, address] = page

    def take_over(self, visitor: Visitor, address: str) -> tuple[str, set[asyncio.Task[None]]]:
        """Returns the HTML of a page that the user has just opened, and the tasks for its lists. Both may be empty."""
        page = self._opened.pop((visitor, address), OpenedPage("", {}))
        outdated = set()
        for read, listing in page.listings.items():
            self._drop(read)
            self._put(read, listing)
            outdated.add(self._outdated[read])
        return page.html, outdated

    def forget(self, visitor: Visitor) -> None:
        """Drops a user's cached lists, and cancels their tasks.

        This is called after the user makes a change, so that they see the result immediately even if a watch
        is lagging.
        """
        for read in [cached for cached in self._outdated if cached.visitor == visitor]:
            self._forgotten.add(self._outdated[read])
            self._drop(read)
        for key in [opened for opened in self._opened if opened[0] == visitor]:
            self._opened.pop(key, None)

    def has_forgotten(self, outdated: Iterable[asyncio.Task[None]]) -> bool:
        """Reports whether any of these tasks was ended by its user's own change."""
        return any(task in self._forgotten for task in outdated)

    def close(self) -> None:
        for task in self._outdated.values():
            task.cancel()

    def _put(self, read: Read, listing: Listing) -> None:
        if read not in self._outdated:
            if len(self._outdated) == self._capacity:
                self._drop(next(iter(self._outdated)))
            self._outdated[read] = self._tasks.create_task(self._keep(read, listing.version))
        self._kept[read] = KeptList(listing, self._outdated[read])

    def _drop(self, read: Read) -> None:
        self._kept.pop(read, None)
        if task := self._outdated.pop(read, None):
            task.cancel()

    async def _keep(self, read: Read, version: str) -> None:
        # An error here must not end the process. The views will read the list again, and report the error if
        # it persists.
        with suppress(Exception):
            async with asyncio.timeout(KEEP_SECONDS):
                if not isinstance(read, ListRead) and read.past:
                    await asyncio.sleep(KEEP_SECONDS)
                elif not (isinstance(read, ListRead) and read.watched):
                    await asyncio.sleep(REFRESH_SECONDS)
                elif not await _watch(read, version) and read in self._kept:
                    await _poll(read, self._kept[read].listing.items)
        if self._outdated.get(read) is asyncio.current_task():
            del self._outdated[read]
            self._kept.pop(read, None)


def _weight(listing: Listing) -> int:
    """Returns the number of objects and rows in a list. One that is too large for the cache takes all of it."""
    return min(sum(1 + len(item.get("rows", ())) for item in listing.items), MAX_ROWS)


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
        return not isinstance(error, Forbidden | TooManyRequests)
    return True


async def _poll(read: ListRead, items: list[Object]) -> None:
    latest = items
    while _content(latest) == _content(items):
        await asyncio.sleep(POLL_SECONDS)
        latest = (await read.send()).items


def _content(items: list[Object]) -> list[Object]:
    """Returns the objects without the fields that change constantly, so that two reads can be compared.

    For example, it leaves out the resourceVersion and the amount that a budget has spent.
    """
    return [item | {"metadata": None, "status": _steady(dict_at(item, "status"))} for item in items]


def _steady(status: Mapping[str, Any]) -> Object:
    budgets = budget_metrics(status).items()
    return {
        **status,
        "budget": {name: (budget["state"], budget["hard"], budget["running"]) for name, budget in budgets},
    }
