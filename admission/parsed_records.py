"""An LRU cache of values that are parsed from objects which many requests share (profiles, ranges)."""

from collections import OrderedDict
from collections.abc import Callable
from typing import Final, Generic, TypeVar

from apis.meta.values import Object
from apis.transactions.record import Record

T = TypeVar("T")

MAX_BODY_BYTES: Final = 16 * 1024 * 1024
"""Bounds the bodies in one cache, including those of changed or deleted objects."""


class ParsedRecords(Generic[T]):
    """Keeps `parse(object)` of at most `size` recently used records, by their bodies.

    The bytes object caches its hash, and a hit compares by identity first, so a body is as cheap a key
    as a version. Unlike a version, it cannot refer to other content after etcd was restored.
    An OrderedDict, since cachetools.LRUCache takes several times as long for a hit.
    """

    def __init__(self, parse: Callable[[Object], T], *, size: int = 128) -> None:
        self._parse = parse
        self._size = size
        self._bytes = 0
        self._entries: OrderedDict[bytes, T] = OrderedDict()

    def of_record(self, record: Record) -> T:
        entries = self._entries
        if record.body in entries:
            entries.move_to_end(record.body)
            return entries[record.body]
        value = entries[record.body] = self._parse(record.object())
        self._bytes += len(record.body)
        while len(entries) > self._size or self._bytes > MAX_BODY_BYTES:
            self._bytes -= len(entries.popitem(last=False)[0])
        return value
