"""Builds the pages of list results from the watch cache or from etcd, and records metrics about them."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from weakref import WeakValueDictionary

from apis.meta import metrics
from apis.meta.storage.keys import group_resource_of, resource_prefix_of
from apis.meta.storage.record import Record
from storage.cache.continuation import token_after
from storage.cache.watch_cache import WatchCache
from storage.interface import Backend, Extract, Facts, ListOptions, Page, Predicate
from storage.paging import FIRST_PAGE_KEYS, next_page_keys
from storage.versioner import list_version

YIELD_OBJECTS = 256
"""The number of objects that are tested against a selector before yielding to other tasks."""

PAGE_KEYS = 100
"""The maximum number of keys in one range request.

The number of keys to request is estimated from the sizes of the previous records. This limit bounds the
response if the next records turn out to be much larger. A user could cause that on purpose, by choosing
object names.
"""

CONCURRENT_RANGES = 4
"""The maximum number of concurrent range requests.

This bounds memory use. Decoding a response takes about ten times as much memory as the records in it.
"""

_LABELS = ("group", "resource")
_STORAGE_LISTS = metrics.counter("apiserver_storage_list_total", "Number of list requests served from etcd.", _LABELS)
_STORAGE_LIST_FETCHED = metrics.counter(
    "apiserver_storage_list_fetched_objects_total", "Number of objects read from etcd for list requests.", _LABELS
)
_STORAGE_LIST_EVALUATED = metrics.counter(
    "apiserver_storage_list_evaluated_objects_total",
    "Number of objects from etcd that were tested against a selector.",
    _LABELS,
)
_STORAGE_LIST_RETURNED = metrics.counter(
    "apiserver_storage_list_returned_objects_total",
    "Number of objects returned by list requests served from etcd.",
    _LABELS,
)
_CACHE_LISTS = metrics.counter(
    "apiserver_cache_list_total", "Number of list requests served from the watch cache.", (*_LABELS, "index")
)
_CACHE_LIST_FETCHED = metrics.counter(
    "apiserver_cache_list_fetched_objects_total",
    "Number of objects read from the watch cache for list requests.",
    (*_LABELS, "index"),
)
_CACHE_LIST_RETURNED = metrics.counter(
    "apiserver_cache_list_returned_objects_total",
    "Number of objects returned by list requests served from the watch cache.",
    _LABELS,
)


class CachedLists:
    def __init__(self, cache: WatchCache) -> None:
        self._cache = cache
        self._whole: WeakValueDictionary[str, Page] = WeakValueDictionary()
        """The latest complete, unfiltered list for each prefix. It is kept for as long as a request is using it."""

    async def page(self, prefix: str, options: ListOptions, start_after: str) -> Page:
        """Returns a page of a list at the cache's current version."""
        version = self._cache.version
        if not (options.limit or options.predicate or start_after):
            page = self._whole.get(prefix)
            if page is None or page.resource_version != version:
                records = [entry.record for entry in self._cache.entries(prefix)]
                page = Page(records, version)
                self._whole[prefix] = page
            return count_cached_list(prefix, page, len(page.records))
        entries = self._cache.entries(prefix, start_after, options.required_field)
        limit = options.limit
        predicate = options.predicate
        if predicate is None:
            total = self._cache.count(prefix, start_after)
            records = [entry.record for entry in islice(entries, min(limit or total, total))]
            remaining = total - len(records)
            token = token_after(prefix, version, records) if remaining else ""
            page = Page(records, version, token, remaining or None)
            return count_cached_list(prefix, page, len(records))
        records = []
        examined = 0
        while entry := next(entries, None):
            examined += 1
            if predicate(entry.facts):
                records.append(entry.record)
                if len(records) == limit:
                    break
            if examined == YIELD_OBJECTS:
                # From here on, other tasks may change the cache.
                entries = iter(list(entries))
            if examined % YIELD_OBJECTS == 0:
                await asyncio.sleep(0)
        token = token_after(prefix, version, records) if next(entries, None) else ""
        return count_cached_list(prefix, Page(records, version, token), examined)


class EtcdLists:
    def __init__(self, backend: Backend, cache: WatchCache, extracts: Mapping[str, Extract]) -> None:
        self._backend = backend
        self._cache = cache
        self._extracts = extracts
        self._ranges = asyncio.Semaphore(CONCURRENT_RANGES)

    async def page(self, prefix: str, options: ListOptions, start_after: str, revision: int) -> Page:
        """Reads a page of a list from etcd at `revision`, or at the newest revision if it is 0.

        Raises the same errors as `Backend.range`.
        """
        limit = options.limit
        predicate = options.predicate
        found: list[Record] = []
        fetched = 0
        evaluated = 0
        page_keys = FIRST_PAGE_KEYS
        while True:
            size = page_keys
            if limit and predicate is None:
                size = min(page_keys, limit - len(found))
            async with self._ranges:
                page = await self._backend.range(prefix, start_after=start_after, limit=size, revision=revision)
            revision = revision or page.revision
            version = list_version(revision)
            seen = await self._select(found, map(self._interned, page.records), options)
            fetched += len(page.records)
            evaluated += seen
            if limit and len(found) == limit and (page.more or seen < len(page.records)):
                remaining = page.count - seen if predicate is None else None
                result = Page(found, version, token_after(prefix, version, found), remaining)
                return _count_etcd_list(prefix, result, fetched, evaluated)
            if not page.more or not page.records:
                return _count_etcd_list(prefix, Page(found, version), fetched, evaluated)
            start_after = page.records[-1].key
            page_keys = next_page_keys(page.records, PAGE_KEYS)

    async def matching(self, keys: Sequence[str], predicate: Predicate | None, revision: int) -> list[Record]:
        """Reads `keys` of one resource at `revision`, and returns the records that existed and match `predicate`.

        Raises Expired or Unavailable.
        """
        found: list[Record] = []
        page_keys = FIRST_PAGE_KEYS
        unread = iter(keys)
        while batch := list(islice(unread, page_keys)):
            async with self._ranges:
                records = await self._backend.read_past(batch, revision)
            _STORAGE_LIST_FETCHED.labels(*group_resource_of(batch[0])).inc(len(records))
            await self._select(found, records, ListOptions(predicate=predicate))
            page_keys = next_page_keys(records, PAGE_KEYS) if records else PAGE_KEYS
        return found

    async def select(self, prefix: str, options: ListOptions, records: Sequence[Record], version: int) -> Page:
        """Applies the selector and limit to `records`, and returns the first page.

        `records` must contain all remaining records of the list.
        """
        found: list[Record] = []
        seen = await self._select(found, records, options)
        if seen == len(records):
            return Page(found, version)
        remaining = len(records) - seen if options.predicate is None else None
        return Page(found, version, token_after(prefix, version, found), remaining)

    async def _select(self, found: list[Record], records: Iterable[Record], options: ListOptions) -> int:
        """Appends matching records to `found` until the limit is reached. Returns the number of records examined."""
        limit = options.limit
        predicate = options.predicate
        seen = 0
        for record in records:
            seen += 1
            if predicate is None or predicate(self._facts(record)):
                found.append(record)
                if len(found) == limit:
                    return seen
            if seen % YIELD_OBJECTS == 0:
                await asyncio.sleep(0)
        return seen

    def _interned(self, record: Record) -> Record:
        """If the watch cache has an equal record, returns that instance. Otherwise returns `record` itself.

        This saves memory, because lists then share their unchanged records.
        """
        cached = self._cache.record(record.key)
        if cached is None or cached.mod_revision != record.mod_revision:
            return record
        return cached if cached == record else record

    def _facts(self, record: Record) -> Facts:
        extract = self._extracts.get(resource_prefix_of(record.key))
        return extract(record.key, record.object()) if extract is not None else Facts()


def count_cached_list(prefix: str, page: Page, fetched: int) -> Page:
    """Records the metrics for a page that was served from the watch cache, and returns the page.

    The `index` label is always empty. It only exists because kube-apiserver has it.
    """
    labels = group_resource_of(prefix)
    _CACHE_LISTS.labels(*labels, "").inc()
    _CACHE_LIST_FETCHED.labels(*labels, "").inc(fetched)
    _CACHE_LIST_RETURNED.labels(*labels).inc(len(page.records))
    return page


def _count_etcd_list(prefix: str, page: Page, fetched: int, evaluated: int) -> Page:
    """Records the metrics for a page that was served from etcd, and returns the page."""
    labels = group_resource_of(prefix)
    _STORAGE_LISTS.labels(*labels).inc()
    _STORAGE_LIST_FETCHED.labels(*labels).inc(fetched)
    _STORAGE_LIST_EVALUATED.labels(*labels).inc(evaluated)
    _STORAGE_LIST_RETURNED.labels(*labels).inc(len(page.records))
    return page
