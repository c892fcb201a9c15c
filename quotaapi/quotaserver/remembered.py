"""A cache for results that all become invalid at the same moment."""

from collections.abc import Hashable
from operator import itemgetter

from cachetools import LRUCache

from apis.meta.storage.record import Record


class Remembered[T]:
    """Keeps the most recently used results for one version of their source, up to `max_bytes` in total.

    A result that was computed from certain records can also have their `fingerprint`. It is only returned for that one.
    """

    def __init__(self, max_bytes: int) -> None:
        self._version: object = None
        self._entries: LRUCache[Hashable, tuple[T, int, int]] = LRUCache(max_bytes, itemgetter(1))

    def get(self, version: object, key: Hashable, fingerprint: int = 0) -> T | None:
        """Returns a result, or None. If the source's current `version` is new, it first forgets everything."""
        if version != self._version:
            self._version = version
            self._entries.clear()
        entry = self._entries.get(key)
        return entry[0] if entry and entry[2] == fingerprint else None

    def put(self, version: object, key: Hashable, result: T, size: int, fingerprint: int = 0) -> None:
        """Keeps a result of `size` bytes, unless it is too large, or `get` has seen another version meanwhile."""
        if version == self._version and size <= self._entries.maxsize:
            self._entries[key] = (result, size, fingerprint)


def fingerprint_of(record: Record) -> int:
    """Returns a number that changes whenever the record does."""
    # Revisions recur after a restore, so the body counts too. Python computes its hash only once.
    return hash((record.mod_revision, record.body))
