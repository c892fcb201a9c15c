"""A cache for results that all become invalid at the same moment."""

from collections.abc import Hashable
from operator import itemgetter

from cachetools import LRUCache


class Remembered[T]:
    """Keeps the most recently used results for one version of their source, up to `max_bytes` in total."""

    def __init__(self, max_bytes: int) -> None:
        self._version: object = None
        self._entries: LRUCache[Hashable, tuple[T, int]] = LRUCache(max_bytes, itemgetter(1))

    def get(self, version: object, key: Hashable) -> T | None:
        """Returns a result, or None. If the source's current `version` is new, it first forgets everything."""
        if version != self._version:
            self._version = version
            self._entries.clear()
        entry = self._entries.get(key)
        return entry[0] if entry else None

    def put(self, version: object, key: Hashable, result: T, size: int) -> None:
        """Keeps a result of `size` bytes, unless it is too large, or `get` has seen another version meanwhile."""
        if version == self._version and size <= self._entries.maxsize:
            self._entries[key] = (result, size)
