"""Remembers which objects may have left a list, because they were deleted or their labels or fields changed.

The later pages of a list have to include these objects, but the cache's current state no longer leads to them (see
`past_lists`). The window of recent events has the same information, but a bulk update pushes it out within seconds.
Such an update causes no departures, and a departure takes a small fraction of an event's memory.
"""

from collections import deque
from collections.abc import Iterator
from itertools import takewhile
from typing import NamedTuple

from storage.interface import Event, FieldValue


class _Departure(NamedTuple):
    version: int
    key: str
    indexed_fields: tuple[FieldValue, ...]
    """The values from before the change."""


class Departures:
    """The latest `size` departures of all resources. It contains every departure after the version `floor`."""

    def __init__(self, size: int, floor: int) -> None:
        self.size = size
        self.floor = floor
        self._departures = deque[_Departure]()

    @property
    def is_full(self) -> bool:
        return len(self._departures) >= self.size

    def observe(self, event: Event) -> None:
        """Records `event` if it is a departure. Events must be passed in version order."""
        before = event.previous_facts
        after = event.facts
        if before is None or (after is not None and after.fields == before.fields and after.labels == before.labels):
            return
        indexed = tuple(field for field in before.fields.items() if field[0] in before.indexes)
        self._departures.append(_Departure(event.resource_version, event.record.key, indexed))
        self._trim()

    def prepend(self, earlier: Departures) -> None:
        """Lowers the floor by adding earlier departures, which must be complete up to the current floor."""
        if earlier.floor < self.floor:
            missing = [departure for departure in earlier._departures if departure.version <= self.floor]
            self._departures.extendleft(reversed(missing))
            self.floor = earlier.floor
            self._trim()

    def keys_after(self, version: int, prefix: str, indexed_field: FieldValue | None) -> Iterator[str]:
        """Yields the keys under `prefix` that departed after `version`, and had the `indexed_field` if one is given."""
        for departure in takewhile(lambda departure: departure.version > version, reversed(self._departures)):
            had_field = indexed_field is None or indexed_field in departure.indexed_fields
            if had_field and departure.key.startswith(prefix):
                yield departure.key

    def _trim(self) -> None:
        while len(self._departures) > self.size:
            self.floor = self._departures.popleft().version
