"""Remembers writes that this process knows about, but that its watch cache hasn't received yet.

The cache learns about a write when the etcd watch delivers it, a few milliseconds after the commit. Until
then, the writers in this process would see values that they have already replaced. Values that were written,
deleted or read from etcd are therefore kept here until the cache has caught up with them.

Each entry records the revision at which its value is valid. The entry is used only if that revision is later
than the cache's. Once the cache has reached that revision, the entry is dropped. A deleted key has an entry
without a record (a tombstone) at the revision of its deletion.
"""

from collections import OrderedDict
from collections.abc import Callable

from apis.meta.storage.transaction import Snapshot

MAX_ENTRIES = 10_000
"""The maximum number of entries. When there are more, the oldest are dropped.

That is safe. A writer may then see a stale value, but its transaction fails if the key has changed.
"""


class UncachedWrites:
    """Values that are newer than the watch cache. Each is stored with a revision at which it is valid."""

    def __init__(self, cached_revision: Callable[[], int], bound: int = MAX_ENTRIES) -> None:
        """Keeps at most `bound` entries. `cached_revision` returns the revision of the watch cache."""
        self._cached_revision = cached_revision
        self._bound = bound
        # The entries are ordered by the time at which they were added.
        self._entries: OrderedDict[str, tuple[int, Snapshot]] = OrderedDict()
        self._newest_revision = 0

    @property
    def newest_revision(self) -> int:
        """The highest revision that this process has seen, either in the watch cache or in a remembered value."""
        return max(self._cached_revision(), self._newest_revision)

    def learn(self, revision: int, snapshot: Snapshot) -> None:
        """Remembers the value that a key has at `revision`, unless a later value is already known."""
        entries = self._entries
        known = entries.pop(snapshot.key, None)
        if known is not None and known[0] > revision:
            revision, snapshot = known
        if revision <= self._cached_revision():
            return
        entries[snapshot.key] = (revision, snapshot)
        self._newest_revision = max(self._newest_revision, revision)
        if len(entries) > self._bound:
            entries.popitem(last=False)

    def later_than_cache(self, key: str) -> Snapshot | None:
        """Returns the remembered value of `key` if it is newer than the watch cache, and None otherwise."""
        known = self._entries.get(key)
        if known is None or known[0] <= self._cached_revision():
            return None
        return known[1]

    def known(self, key: str) -> tuple[int, Snapshot] | None:
        """Returns the remembered revision and value of `key`. This is for use while the cache isn't loaded."""
        return self._entries.get(key)

    def drop_passed(self) -> None:
        """Drops the entries that are no longer needed because the watch cache has caught up with them.

        It starts with the oldest entry, and stops at the first one that is still newer than the cache.
        """
        passed = self._cached_revision()
        entries = self._entries
        while entries:
            key = next(iter(entries))
            if entries[key][0] > passed:
                return
            del entries[key]

    def clear(self) -> None:
        """Drops all entries, because their revisions may predate a restore of etcd."""
        self._entries.clear()
        self._newest_revision = 0

    def __len__(self) -> int:
        return len(self._entries)
