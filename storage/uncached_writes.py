"""Writes that this process knows of and its watch cache has not received yet.

The cache learns of a write when etcd's watch delivers it, some milliseconds after the commit. Until
then this process's writers would see values that they have replaced themselves. So what was
written, deleted, or read from etcd is kept here until the cache has passed it.

An entry is valid at its revision, and the cache at its own; the later one wins. An entry that the
cache has passed is dropped. A deleted key has an entry without a record (a tombstone), at the
revision of its deletion.
"""

from collections import OrderedDict
from collections.abc import Callable

from apis.meta.storage.transaction import Snapshot

MAX_ENTRIES = 10_000
"""The oldest entries are dropped first. That is harmless: a transaction's guards detect stale
values."""


class UncachedWrites:
    """The latest known value of each key, with a revision at which it is valid."""

    def __init__(self, cached_revision: Callable[[], int], bound: int = MAX_ENTRIES) -> None:
        """Keeps at most `bound` entries. `cached_revision` returns the revision of the watch cache."""
        self._cached_revision = cached_revision
        self._bound = bound
        # In the order in which they were learned.
        self._entries: OrderedDict[str, tuple[int, Snapshot]] = OrderedDict()

    def learn(self, revision: int, snapshot: Snapshot) -> None:
        """Remembers the value that a key has at `revision`, unless a later one is known."""
        entries = self._entries
        known = entries.pop(snapshot.key, None)
        if known is not None and known[0] > revision:
            revision, snapshot = known
        if revision <= self._cached_revision():
            return
        entries[snapshot.key] = (revision, snapshot)
        if len(entries) > self._bound:
            entries.popitem(last=False)

    def later_than_cache(self, key: str) -> Snapshot | None:
        """Returns the value of `key`, or None if the cache is at least as new."""
        known = self._entries.get(key)
        if known is None or known[0] <= self._cached_revision():
            return None
        return known[1]

    def known(self, key: str) -> tuple[int, Snapshot] | None:
        """Returns the revision and value of `key`, for use while the cache is not loaded."""
        return self._entries.get(key)

    def drop_passed(self) -> None:
        """Drops the oldest entries, up to the first that the cache has not passed."""
        passed = self._cached_revision()
        entries = self._entries
        while entries:
            key = next(iter(entries))
            if entries[key][0] > passed:
                return
            del entries[key]

    def clear(self) -> None:
        """Drops everything, because the revisions may be from before a restore of etcd."""
        self._entries.clear()

    def __len__(self) -> int:
        return len(self._entries)
