"""Serves gets, lists and watches.

Reads are served from the watch cache if it is recent enough (see `freshness`), and from etcd otherwise. Lists
at an exact version, and all pages after the first, are handled in `exact_lists`. A watch may start at a
version that is ahead of the cache, provided that etcd has reached it.
"""

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager

from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from storage.cache.continuation import Continuation, read_token, write_token
from storage.cache.exact_lists import ExactLists
from storage.cache.fanout import Fanout
from storage.cache.freshness import READ_TIMEOUTS, Freshness, ReadTimeouts, check_reached
from storage.cache.history_check import HistoryCheck
from storage.cache.lists import CachedLists, EtcdLists
from storage.cache.past_lists import PastLists
from storage.cache.reflector import Reflector
from storage.cache.replay import Replay
from storage.cache.subscription import CacheSubscription
from storage.cache.watch_cache import WatchCache, event_filter
from storage.interface import (
    Backend,
    EventFilter,
    Expired,
    Extract,
    FieldValue,
    HiddenIndex,
    HistoryMark,
    ListOptions,
    Page,
    Predicate,
    TooLargeResourceVersion,
)
from storage.versioner import list_version, revision_of


class CacheReader:
    """Implements `storage.interface.Reader`."""

    def __init__(
        self,
        *,
        backend: Backend,
        cache: WatchCache,
        fanout: Fanout,
        reflector: Reflector,
        replay: Replay,
        extracts: Mapping[str, Extract],
        timeouts: ReadTimeouts = READ_TIMEOUTS,
    ) -> None:
        self._backend = backend
        self._cache = cache
        self._fanout = fanout
        self._reflector = reflector
        self._replay = replay
        self._freshness = Freshness(backend, cache, reflector, timeouts)
        self._history_check = HistoryCheck(backend, reflector)
        self._cached_lists = CachedLists(cache)
        self._etcd_lists = EtcdLists(backend, cache, extracts)
        self._exact_lists = ExactLists(
            cache,
            replay,
            cached_lists=self._cached_lists,
            past_lists=PastLists(backend, cache, reflector, replay, self._etcd_lists),
            etcd_lists=self._etcd_lists,
            synced=lambda: reflector.synced and not reflector.is_reloading,
        )

    @property
    def synced(self) -> bool:
        return self._reflector.synced

    def cached(
        self, prefix: str, *, not_older_than: int = 0, predicate: Predicate | None = None
    ) -> Sequence[Record] | None:
        if not self._reflector.synced or (not_older_than and self._cache.version < not_older_than):
            return None
        entries = self._cache.entries(prefix)
        if predicate is not None:
            return [entry.record for entry in entries if predicate(entry.facts)]
        return [entry.record for entry in entries]

    def uncached_version(self, folder: str) -> object:
        return self._cache.uncached_version(folder)

    def by_key(self, key: str) -> Record | None:
        return self._cache.record(key)

    def by_index(self, resource: str, index: str, value: str, *, limit: int = 0) -> Sequence[Record]:
        return self._cache.by_index(resource, index, value, limit=limit)

    def by_hidden_index(self, index: HiddenIndex, value: str) -> Sequence[Record]:
        return self._cache.by_hidden_index(index, value)

    def index_values(self, resource: str, index: str) -> Sequence[str]:
        return self._cache.index_values(resource, index)

    def footprints(self, resource: str, space: str) -> Mapping[str, int]:
        return self._cache.footprints(resource, space)

    async def current_version(self) -> int:
        return list_version(await self._freshness.current_revision())

    async def get(self, key: str, *, resource_version: int | None = None) -> Record | None:
        if await self._freshness.revision_to_read(resource_version) is None:
            return self._cache.record(key)
        revision, snapshots = await self._backend.read((key,))
        check_reached(resource_version, revision)
        return snapshots[key].record

    async def list(self, prefix: str, options: ListOptions) -> Page:
        if options.continue_token:
            return await self._list_next_page(prefix, options)
        version = options.resource_version
        if version and _is_exact(options):
            return await self._list_exactly(prefix, options, version)
        revision = await self._freshness.revision_to_read(version, self._objects_without_index(prefix, options))
        mark = self._backend.history_mark()
        # During a reload, the mark may belong to another history than the cache's contents.
        if revision is None and not (options.limit and self._reflector.is_reloading):
            page = await self._cached_lists.page(prefix, options, "")
        else:
            page = await self._etcd_lists.page(prefix, options, "", revision or 0)
            check_reached(version, revision_of(page.resource_version))
        return _with_full_token(prefix, page, mark)

    def _objects_without_index(self, prefix: str, options: ListOptions) -> int:
        """Returns how many objects a list would have to examine without its index, or 0 if it has no index."""
        return self._cache.count(prefix) if self._cache.has_index(prefix, options.required_field) else 0

    async def _list_exactly(self, prefix: str, options: ListOptions, version: int) -> Page:
        if objects := self._objects_without_index(prefix, options):
            await self._freshness.catch_up(revision_of(version), objects)
        mark = self._backend.history_mark()
        try:
            page = await self._exact_lists.page(prefix, options, Continuation(version, ""))
        except TooLargeResourceVersion as error:
            raise TooLargeResourceVersion(version, error.current) from error
        except Expired as error:
            raise Expired("The resourceVersion for the provided list is too old.") from error
        return _with_full_token(prefix, page, mark)

    async def _list_next_page(self, prefix: str, options: ListOptions) -> Page:
        continuation = read_token(prefix, options.continue_token)
        if objects := self._objects_without_index(prefix, options):
            await self._freshness.catch_up(revision_of(continuation.version), objects)
        try:
            page = await self._exact_lists.page(prefix, options, continuation)
            if continuation.mark:
                await self._backend.check_not_restored(continuation.mark)
        except (Expired, TooLargeResourceVersion) as error:
            # If the version is too large, the token predates a restore of etcd.
            raise Expired(
                "The provided continue parameter is too old to display a consistent list result. "
                "You can start a new list without the continue parameter."
            ) from error
        if page.continue_token and options.predicate is None and continuation.remaining > len(page.records):
            page.remaining = continuation.remaining - len(page.records)
        return _with_full_token(prefix, page, continuation.mark)

    @asynccontextmanager
    async def watch(
        self,
        prefix: str,
        since: int,
        predicate: Predicate | None,
        *,
        spec_changes_only: bool = False,
        required_field: FieldValue | None = None,
    ) -> AsyncIterator[CacheSubscription]:
        wanted = event_filter(predicate, spec_changes_only=spec_changes_only)
        subscription = await self._resume(prefix, since, wanted, required_field)
        try:
            yield subscription
        finally:
            subscription.close()

    async def _resume(
        self, prefix: str, since: int, wanted: EventFilter | None, required_field: FieldValue | None
    ) -> CacheSubscription:
        """Starts a watch for the events after version `since`.

        If etcd hasn't reached that version yet, it waits first.
        """
        if not await self._freshness.wait_until_synced():
            raise Unavailable("the watch cache has not been loaded")
        revision = revision_of(since)
        if since and not revision:
            # etcd's first revision is 1.
            raise Expired(f"too old resource version: {since} ({self._cache.version})")
        if revision > self._cache.revision:
            current = await self._backend.current_revision()
            if current < revision:
                await self._freshness.wait_for_future(since)
        # Don't await after this point. The cache must not change between the checks and the start of the
        # watch.
        return CacheSubscription(
            cache=self._cache,
            fanout=self._fanout,
            replay=self._replay,
            history_check=self._history_check,
            prefix=prefix,
            since=since or self._cache.version,
            wanted=wanted,
            required_field=required_field,
            check_synced=self._check_synced,
        )

    def _check_synced(self) -> None:
        if not self.synced:
            raise Unavailable(self._reflector.fault or "the watch cache is not being updated")


def _with_full_token(prefix: str, page: Page, mark: HistoryMark | None) -> Page:
    """Adds `mark` and the number of remaining objects to the page's continue token, if it has one."""
    if not page.continue_token:
        return page
    continuation = Continuation(page.resource_version, page.records[-1].key, mark, page.remaining or 0)
    return Page(page.records, page.resource_version, write_token(prefix, continuation), page.remaining)


def _is_exact(options: ListOptions) -> bool:
    """Returns whether a list must be served at exactly the requested resourceVersion.

    As in kube-apiserver, this is also the case if the request has a limit but no resourceVersionMatch.
    """
    return options.match == "Exact" or (options.match == "" and options.limit > 0)
