"""Serves lists at an exact resourceVersion, even if that version is in the middle of an etcd revision.

In Kubernetes, a resourceVersion is an etcd revision. In this server, one revision can contain several writes,
and each of them has its own resourceVersion. Suppose that a revision contains the writes A, B and C. A list
at B's version must include A and B, but not C. Otherwise, a watch that starts at the list's version would
deliver C a second time.

etcd can only read whole revisions. This module therefore reads the whole revision, and then undoes
the later writes.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence

from apis.meta.storage.record import POSITIONS, Record
from storage.cache.continuation import Continuation, token_after
from storage.cache.lists import CachedLists, EtcdLists
from storage.cache.past_lists import PastLists
from storage.cache.replay import Replay
from storage.cache.watch_cache import WatchCache
from storage.interface import Event, Expired, ListOptions, Page
from storage.versioner import LAST_POSITION, position_of, revision_of


class ExactLists:
    def __init__(
        self,
        cache: WatchCache,
        replay: Replay,
        *,
        cached_lists: CachedLists,
        past_lists: PastLists,
        etcd_lists: EtcdLists,
        synced: Callable[[], bool],
    ) -> None:
        self._cache = cache
        self._replay = replay
        self._cached_lists = cached_lists
        self._past_lists = past_lists
        self._etcd_lists = etcd_lists
        self._synced = synced

    async def page(self, prefix: str, options: ListOptions, at: Continuation) -> Page:
        """Returns a page of the list as it was at exactly `at.version`. The page carries that version.

        Raises Expired, TooLargeResourceVersion or Unavailable.
        """
        version = at.version
        revision = revision_of(at.version)
        if not revision:
            raise Expired("etcd's first revision is 1")
        page = await self._at_revision(prefix, options, at.start_after, revision)
        if position_of(version) == LAST_POSITION:
            return page
        undone = await self._values_before_later_events(prefix, version)
        if not undone:
            token = token_after(prefix, version, page.records) if page.continue_token else ""
            return Page(page.records, version, token, page.remaining)
        unlimited = ListOptions(predicate=options.predicate, required_field=options.required_field)
        page = await self._at_revision(prefix, unlimited, at.start_after, revision)
        undone = {key: record for key, record in undone.items() if key > at.start_after}
        return await self._etcd_lists.select(prefix, options, undo(page.records, undone), version)

    async def _at_revision(self, prefix: str, options: ListOptions, start_after: str, revision: int) -> Page:
        if start_after or self._cache.has_index(prefix, options.required_field):
            page = await self._past_lists.page(prefix, options, start_after, revision)
            if page is not None:
                return page
        elif self._synced() and self._cache.revision == revision:
            return await self._cached_lists.page(prefix, options, start_after)
        return await self._etcd_lists.page(prefix, options, start_after, revision)

    async def _values_before_later_events(self, prefix: str, version: int) -> Mapping[str, Record | None]:
        events: Sequence[Event] | None = None
        if self._synced() and self._cache.revision >= revision_of(version):
            events = self._cache.later(prefix, version, POSITIONS)
        if events is None:
            segment = await self._replay.segment(version, revision_of(version))
            events = segment.later(version)
        return values_before(events, prefix, version)


def values_before(events: Iterable[Event], prefix: str, version: int) -> Mapping[str, Record | None]:
    """Returns the previous value of each key that was written after `version`, but in the same etcd revision.

    Only keys under `prefix` are included. The value is None if the key didn't exist.
    Pass the result to `undo`.
    """
    revision = revision_of(version)
    return {
        event.record.key: event.previous_record
        for event in events
        if event.record.mod_revision == revision
        and event.resource_version > version
        and event.record.key.startswith(prefix)
    }


def undo(records: Sequence[Record], before: Mapping[str, Record | None]) -> list[Record]:
    """Reverts the keys in `before` to their earlier values, and returns the resulting records in key order.

    If a key's value in `before` is None, its record is left out.
    """
    kept = [record for record in records if record.key not in before]
    restored = [record for record in before.values() if record is not None]
    return sorted([*kept, *restored], key=lambda record: record.key)
