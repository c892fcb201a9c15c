"""Builds a page of a list at a past revision from the watch cache, so that its cost depends on what it returns.

All pages of a list show the revision of the first page, but the cache has usually moved on by the second. etcd still
has that revision, but it has no indexes, so it would have to send every object in the range. Instead, the cache finds
the page's keys, and etcd only supplies the values that have changed. Every object that matched the selector at that
revision is in one of three states now:

* *It hasn't been written since.* The cache has the right value.
* *It has been updated, but has the same labels and fields.* It still matches, so the cache finds its key.
* *It has been deleted, or has other labels or fields.* Its key is among the cache's `Departures`.

In the last two cases, the key is read from etcd at the list's revision, and the selector is applied to that value.
This also removes the objects that were created later, or that only began to match later.

Nothing is kept between pages. So any replica can serve the next page, and an abandoned list takes no memory. A replica
that started after the list's revision reads the departures that it has missed from etcd's history, once.

A page combines two sources, so they must have the same history. That is checked after the page has been built.

This matters most after a restart of the servers, when all meters list their clusters' claims at once. A snapshot for
each list, as in kube-apiserver, would keep a second copy of every claim in memory during a repricing, and the other
replicas wouldn't have it. Undoing the events in the cache's window fails too, because a repricing overflows the
window.

A page is still read from etcd's whole range if the replica is more than three seconds behind, or if more than 20,000
objects have been deleted or relabelled since the first page. That is slow, but correct.
"""

import asyncio
from heapq import merge
from itertools import groupby, islice

from sortedcontainers import SortedSet

from apis.meta.storage.record import Record
from storage.cache.continuation import token_after
from storage.cache.departures import Departures
from storage.cache.lists import YIELD_OBJECTS, EtcdLists, count_cached_list
from storage.cache.reflector import Reflector
from storage.cache.replay import Replay
from storage.cache.resource_store import ResourceStore
from storage.cache.watch_cache import WatchCache
from storage.interface import Backend, Expired, ListOptions, Page
from storage.paging import FIRST_PAGE_KEYS
from storage.versioner import list_version, revision_of


class PastLists:
    def __init__(
        self, backend: Backend, cache: WatchCache, reflector: Reflector, replay: Replay, etcd_lists: EtcdLists
    ) -> None:
        self._backend = backend
        self._cache = cache
        self._reflector = reflector
        self._replay = replay
        self._etcd_lists = etcd_lists

    async def page(self, prefix: str, options: ListOptions, start_after: str, revision: int) -> Page | None:
        """Returns a page at `revision`, or None if the cache can't tell which objects it has.

        The page doesn't say how many objects remain. Raises Expired or Unavailable.
        """
        store = self._cache.store(prefix)
        if store is None or not self._is_current(prefix, store) or self._cache.revision < revision:
            return None
        version = list_version(revision)
        scan = _Scan(self._cache, store, prefix, options, start_after=start_after, version=version)
        if self._cache.revision > revision:
            await self._backend.check_not_compacted(revision)
        if store.has_index(options.required_field):
            await self._recover_departures(version)
        records = await self._collect(scan, options, revision)
        if records is None:
            return None
        await self._backend.check_not_restored()
        if not self._is_current(prefix, store):
            raise Expired("the watch cache was rebuilt")
        shown = records[: options.limit or None]
        token = token_after(prefix, version, shown) if len(shown) < len(records) else ""
        return count_cached_list(prefix, Page(shown, version, token), scan.examined)

    def _is_current(self, prefix: str, store: ResourceStore) -> bool:
        return self._reflector.synced and not self._reflector.is_reloading and self._cache.store(prefix) is store

    async def _collect(self, scan: _Scan, options: ListOptions, revision: int) -> list[Record] | None:
        """Returns the page's records, and more if there is another page. Returns None if departures are missing."""
        records: list[Record] = []
        while not scan.is_finished and not 0 < options.limit < len(records):
            if not scan.knows_departures:
                return None
            unchanged, changed = scan.advance(options.limit + 1 - len(records) if options.limit else YIELD_OBJECTS)
            earlier = await self._etcd_lists.matching(changed, options.predicate, revision)
            records += sorted(unchanged + earlier, key=lambda record: record.key)
            await asyncio.sleep(0)
        return records

    async def _recover_departures(self, version: int) -> None:
        """Reads the departures between `version` and the loading of the cache from etcd's history, if they fit."""
        departures = self._cache.departures
        earlier = Departures(departures.size, version)
        reached = version
        while reached < departures.floor:
            if departures.is_full:
                return
            segment = await self._replay.segment(reached, revision_of(departures.floor), is_next=reached > version)
            for event in segment.later(reached):
                earlier.observe(event)
            reached = list_version(segment.until)
        departures.prepend(earlier)


class _Scan:
    """Goes through the keys that a list may have had at `version`, in order. The cache may change between steps."""

    def __init__(
        self,
        cache: WatchCache,
        store: ResourceStore,
        prefix: str,
        options: ListOptions,
        *,
        start_after: str,
        version: int,
    ) -> None:
        self._cache = cache
        self._store = store
        self._prefix = prefix
        self._predicate = options.predicate
        self._field = options.required_field if store.has_index(options.required_field) else None
        self._version = version
        self._last_key = start_after
        self._departed: SortedSet[str] = SortedSet()
        self._departed_until = version
        self.examined = 0
        self.is_finished = False

    @property
    def knows_departures(self) -> bool:
        """Whether the cache still has the departures that the next step needs."""
        return self._cache.departures.floor <= self._departed_until

    def advance(self, wanted: int) -> tuple[list[Record], list[str]]:
        """Looks for about `wanted` objects among the next few keys.

        Returns the matching records that haven't changed, and the keys whose values have to be read from etcd.
        """
        unchanged: list[Record] = []
        changed: list[str] = []
        keys = self._next_keys()
        self.is_finished = not keys
        for key in keys:
            self._last_key = key
            self.examined += 1
            if key in self._departed:
                changed.append(key)
            elif self._predicate is None or self._predicate(self._store.entries[key].facts):
                record = self._store.entries[key].record
                if record.resource_version <= self._version:
                    unchanged.append(record)
                else:
                    changed.append(key)
            # Objects that were created later don't fill the page. Don't ask etcd about them one at a time.
            if len(unchanged) == wanted or len(unchanged) + len(changed) == wanted + FIRST_PAGE_KEYS:
                break
        return unchanged, changed

    def _next_keys(self) -> list[str]:
        self._departed.update(self._cache.departures.keys_after(self._departed_until, self._prefix, self._field))
        self._departed_until = self._cache.version
        present = self._store.keys(self._prefix, self._last_key, self._field)
        departed = self._departed.irange(self._last_key, inclusive=(False, True))
        return [key for key, _ in islice(groupby(merge(present, departed)), YIELD_OBJECTS)]
