"""Caches for values that are parsed from records which many requests read, such as profiles."""

from collections.abc import Callable
from typing import Any, Final, Generic, TypeVar

from cachetools import LRUCache

from apis.meta.storage.record import Record
from apis.meta.values import Object

T = TypeVar("T")

MAX_BODY_BYTES: Final = 16 * 1024 * 1024
"""The bound on the bodies in one cache, including those of changed or deleted objects."""


def bounded_cache(entries: int, bytes_of: Callable[[T], int]) -> LRUCache[Any, T]:
    """Returns a cache of at most `entries` values and MAX_BODY_BYTES. A larger value fills it alone."""
    least = MAX_BODY_BYTES // entries
    return LRUCache(MAX_BODY_BYTES, lambda value: min(max(bytes_of(value), least), MAX_BODY_BYTES))


class ParsedRecords(Generic[T]):
    """Keeps `parse(object)` for at most `size` recently used records.

    The key is the body: unlike a version, it cannot stand for other content after etcd was restored.
    """

    def __init__(self, parse: Callable[[Object], T], *, size: int = 128) -> None:
        self._parse = parse
        self._entries: LRUCache[bytes, tuple[int, T]] = bounded_cache(size, lambda entry: entry[0])

    def of_record(self, record: Record) -> T:
        entry = self._entries.get(record.body)
        if entry is None:
            entry = self._entries[record.body] = (len(record.body), self._parse(record.object()))
        return entry[1]
