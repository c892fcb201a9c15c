"""Stores and indexes the watch cache's hidden records, which are internal records that API clients never see.

Hidden records don't belong to a declared kind, so their indexes aren't known in advance. An index is built
when it is first used, and is updated on every change from then on. A replica that never uses an index pays
nothing for it.
"""

from collections.abc import Iterator, Mapping
from itertools import takewhile

from sortedcontainers import SortedDict

from apis.meta.storage.record import Record
from storage.interface import HiddenIndex

_KeysByValue = dict[str, set[str]]


class HiddenStore:
    """The cached hidden records, sorted by key. The store also maintains every index that has been used so far."""

    def __init__(self, records: Mapping[str, Record]) -> None:
        self._records: SortedDict[str, Record] = SortedDict(records)
        self._indexes: dict[HiddenIndex, _KeysByValue] = {}

    def get(self, key: str) -> Record | None:
        return self._records.get(key)

    def put(self, record: Record) -> None:
        previous = self._records.get(record.key)
        self._records[record.key] = record
        for index, keys in self._indexes.items():
            if not record.key.startswith(index.prefix):
                continue
            if previous is not None:
                if index.source(previous) == index.source(record):
                    continue
                _discard(keys, index, previous)
            _add(keys, index, record)

    def remove(self, key: str) -> None:
        previous = self._records.pop(key, None)
        if previous is None:
            return
        for index, keys in self._indexes.items():
            if key.startswith(index.prefix):
                _discard(keys, index, previous)

    def under(self, prefix: str) -> Iterator[Record]:
        """Yields the records whose keys start with `prefix`, in key order."""
        keys = takewhile(lambda key: key.startswith(prefix), self._records.irange(prefix))
        return (self._records[key] for key in keys)

    def by_index(self, index: HiddenIndex, value: str) -> list[Record]:
        """Looks up `value` in `index`, and returns the matching records in key order. Builds the index on first use."""
        keys = self._indexes.get(index)
        if keys is None:
            keys = {}
            self._indexes[index] = keys
            for record in self.under(index.prefix):
                _add(keys, index, record)
        return [self._records[key] for key in sorted(keys.get(value, ()))]


def _add(keys: _KeysByValue, index: HiddenIndex, record: Record) -> None:
    for value in index.values(record):
        keys.setdefault(value, set()).add(record.key)


def _discard(keys: _KeysByValue, index: HiddenIndex, record: Record) -> None:
    for value in set(index.values(record)):
        keys[value].discard(record.key)
        if not keys[value]:
            del keys[value]
