"""Keeps the recent events of a resource so that watches can resume, and estimates how much memory events use.

Every collection of events is limited in bytes, because a single object can be as large as a megabyte.
"""

from bisect import bisect_right
from typing import Final

from apis.meta.storage.record import Record
from storage.interface import Event, Facts

_LABEL_BYTES: Final = 150
"""The estimated memory use of a decoded label, which is about five times the size of its JSON."""
_HEADER_ENTRY_BYTES: Final = 450
"""The estimated memory use of one decoded entry in a record's header.

Records can share a short header, but each long one takes up its own memory.
"""


def value_bytes(record: Record | None, facts: Facts | None) -> int:
    """Estimates how many bytes of memory a record and its extracted labels and fields (`facts`) use.

    Returns 0 if either is None.
    """
    if record is None or facts is None:
        return 0
    entries = record.header.entry_count()
    return len(record.body) + _LABEL_BYTES * len(facts.labels) + _HEADER_ENTRY_BYTES * entries


def event_bytes(event: Event) -> int:
    """Estimates the memory use of an event in bytes.

    A key's new value in one event is its old value in the next, and both events share it. To avoid counting
    values twice, only the larger of the two is counted.
    """
    return max(value_bytes(event.record, event.facts), value_bytes(event.previous_record, event.previous_facts))


class Window:
    """The recent events of one resource, in version order.

    The window normally keeps the latest `size` events, or slightly more. It keeps fewer if `shrink` is called
    to save memory. It contains every event after the version `floor`. Initially, `floor` is the version at
    which the cache was loaded, and later it is the version of the newest dropped event. `bytes` is the
    estimated memory use of the events.
    """

    __slots__ = ("_event_bytes", "_events", "_size", "_slack", "_versions", "bytes", "floor")

    def __init__(self, size: int, floor: int) -> None:
        self._size = size
        # Deleting from the front of a list moves all other items, so it is only done every `_slack` events.
        self._slack = max(size // 4, 16)
        self._events: list[Event] = []
        self._versions: list[int] = []
        self._event_bytes: list[int] = []
        self.bytes = 0
        self.floor = floor

    def append(self, event: Event) -> None:
        """Adds an event, which must be newer than all events in the window."""
        self._events.append(event)
        self._versions.append(event.record.resource_version)
        self._event_bytes.append(event_bytes(event))
        self.bytes += self._event_bytes[-1]
        surplus = len(self._events) - self._size
        if surplus >= self._slack:
            self._drop(surplus)

    def shrink(self) -> None:
        """Drops the oldest quarter of the events, and at least one."""
        self._drop(len(self._events) // 4 or 1)

    def _drop(self, count: int) -> None:
        self.bytes -= sum(self._event_bytes[:count])
        self.floor = self._versions[count - 1]
        del self._events[:count], self._versions[:count], self._event_bytes[:count]

    def after(self, version: int, most: int | None = None) -> list[Event] | None:
        """Returns the events after `version`, or None if some of them have already been dropped.

        If `most` is given, it limits the number of events.
        """
        if version < self.floor:
            return None
        start = bisect_right(self._versions, version)
        return self._events[start : None if most is None else start + most]

    def __len__(self) -> int:
        return len(self._events)
