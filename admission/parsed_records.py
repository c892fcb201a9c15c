"""Caches of parsed records. They are meant for records that many requests read, such as CloudProfiles."""

from collections.abc import Callable
from typing import Any, Final

from cachetools import LRUCache

from apis.meta.storage.record import Record
from apis.meta.values import Object

MAX_BODY_BYTES: Final = 16 * 1024 * 1024
"""The maximum total size of the record bodies in one cache. Outdated entries count too, until they are evicted."""


def bounded_cache[T](entries: int, bytes_of: Callable[[T], int]) -> LRUCache[Any, T]:
    """Returns an LRU cache that is limited to `entries` values and to MAX_BODY_BYTES in total.

    A value that is larger than MAX_BODY_BYTES is still cached, but evicts all others.
    """
    least = MAX_BODY_BYTES // entries
    return LRUCache(MAX_BODY_BYTES, lambda value: min(max(bytes_of(value), least), MAX_BODY_BYTES))


class ParsedRecords[T]:
    """Caches the result of `parse` for at most `size` recently used records.

    The cache key is the record's body. A resourceVersion would not be safe, because it can refer to different
    content after an etcd restore.
    """

    def __init__(self, parse: Callable[[Object], T], *, size: int = 128) -> None:
        self._parse = parse
        self._entries: LRUCache[bytes, tuple[int, T]] = bounded_cache(size, lambda entry: entry[0])

    def of_record(self, record: Record) -> T:
        entry = self._entries.get(record.body)
        if entry is None:
            entry = (len(record.body), self._parse(record.object()))
            self._entries[record.body] = entry
        return entry[1]
