"""Stores the cached objects of one resource in key order, and maintains their indexes.

Entries are replaced rather than modified, so a copied list of entries stays valid.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from itertools import islice

from sortedcontainers import SortedDict, SortedList

from apis.meta.storage.footprint import footprint
from apis.meta.storage.record import Record
from apis.meta.values import valueclass
from storage.interface import Extract, Facts, FieldValue


@valueclass
class CachedObject:
    """A stored object, together with the labels, fields and index values that were extracted from it."""

    record: Record
    facts: Facts


class ResourceStore:
    """The cached objects of one resource, sorted by key, with their indexes."""

    def __init__(self, extract: Extract) -> None:
        self.extract = extract
        self.entries: SortedDict[str, CachedObject] = SortedDict()
        self.footprints = defaultdict[str, Counter[str]](Counter)
        """The estimated bytes of memory, by `Facts.space` and then by the key prefix of the namespace."""
        # index name -> value -> keys
        self._indexes: dict[str, dict[str, set[str] | SortedList[str]]] = {}
        self._indexed_fields: set[str] = set()
        """The indexes that are named after a selectable field. Lists page through them, so their keys are sorted."""

    def facts_of(self, record: Record) -> Facts:
        return self.extract(record.key, record.object())

    def put(self, entry: CachedObject) -> Facts | None:
        """Stores an entry.

        Returns the labels, fields and index values of the entry that it replaces, or None if the key is new.
        """
        key = entry.record.key
        before = self.entries.get(key)
        self.entries[key] = entry
        self._count(entry, +1)
        if before is None:
            self._index(key, entry.facts)
            return None
        self._count(before, -1)
        if before.facts.indexes != entry.facts.indexes:
            self._unindex(key, before.facts)
            self._index(key, entry.facts)
        return before.facts

    def remove(self, key: str) -> CachedObject | None:
        """Removes a key and returns its entry."""
        entry = self.entries.pop(key, None)
        if entry is not None:
            self._unindex(key, entry.facts)
            self._count(entry, -1)
        return entry

    def load(self, entries: Iterable[CachedObject]) -> None:
        """Fills an empty store. The entries may come in any order."""
        self.entries.update({entry.record.key: entry for entry in entries})
        for key, entry in self.entries.items():
            self._index(key, entry.facts)
            self._count(entry, +1)

    def has_index(self, field: FieldValue | None) -> bool:
        """Returns whether `keys` can use an index to find the objects that have `field`."""
        return field is not None and field[0] in self._indexed_fields

    def keys(self, prefix: str, start_after: str = "", required_field: FieldValue | None = None) -> Iterator[str]:
        """Iterates over the keys under `prefix` that come after `start_after`. `prefix` must end with a slash.

        If `required_field` has an index, objects with other values are left out. The iterator is only valid until the
        store changes.
        """
        start, end = _bounds(prefix, start_after)
        if required_field is None or not self.has_index(required_field):
            return self.entries.irange(start, end, inclusive=(True, False))
        name, value = required_field
        keys = self._indexes[name].get(value)
        return keys.irange(start, end, inclusive=(True, False)) if isinstance(keys, SortedList) else iter(())

    def count(self, prefix: str, start_after: str = "") -> int:
        """Returns the number of keys under `prefix` that come after `start_after`, in logarithmic time."""
        start, end = _bounds(prefix, start_after)
        return self.entries.bisect_left(end) - self.entries.bisect_left(start)

    def __len__(self) -> int:
        return len(self.entries)

    def by_index(self, index: str, value: str, *, limit: int = 0) -> list[Record]:
        """Looks up `value` in an index, and returns the matching records in key order.

        If there are more than `limit` matches, it returns an arbitrary subset of them rather than the first
        ones. That keeps it fast however many matches there are.
        """
        keys = self._indexes.get(index, {}).get(value, ())
        some = islice(keys, limit) if limit else keys
        return [self.entries[key].record for key in sorted(some)]

    def index_values(self, index: str) -> list[str]:
        return list(self._indexes.get(index, ()))

    def _count(self, entry: CachedObject, sign: int) -> None:
        key = entry.record.key
        prefix = key[: key.rfind("/") + 1]
        header = entry.record.header
        footprints = self.footprints[entry.facts.space]
        footprints[prefix] += sign * footprint(
            len(entry.record.body), len(entry.facts.labels), len(header.items or ()), len(header.charge or ())
        )
        if not footprints[prefix]:
            del footprints[prefix]

    def _index(self, key: str, facts: Facts) -> None:
        for index, values in facts.indexes.items():
            by_value = self._indexes.setdefault(index, {})
            if index in facts.fields:
                self._indexed_fields.add(index)
            for value in values:
                if value not in by_value:
                    by_value[value] = SortedList() if index in facts.fields else set()
                by_value[value].add(key)

    def _unindex(self, key: str, facts: Facts) -> None:
        for index, values in facts.indexes.items():
            by_value = self._indexes[index]
            for value in values:
                keys = by_value.get(value)
                if keys is None:
                    continue  # the object lists this value twice
                keys.discard(key)
                if not keys:
                    del by_value[value]


def _bounds(prefix: str, start_after: str) -> tuple[str, str]:
    """Returns the inclusive start and the exclusive end of a range of keys."""
    # "0" is the character after the slash, and NUL is the smallest character.
    return start_after + "\0" if start_after else prefix, prefix[:-1] + "0"
