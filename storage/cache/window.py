"""The recent events of one resource, from which watches resume, and estimates of their memory.

Whatever keeps events is bounded in bytes, since one object may have a megabyte.
"""

from bisect import bisect_right
from typing import Final

from apis.meta.storage.record import Record
from storage.interface import Event, Facts

_LABEL_BYTES: Final = 150
"""The memory of a decoded label, about five times its JSON."""
_HEADER_ENTRY_BYTES: Final = 450
"""The memory of a decoded entry of a header. Records share only short headers."""


def value_bytes(record: Record | None, facts: Facts | None) -> int:
    """Estimates the memory of a value with its facts; 0 if there is none."""
    if record is None or facts is None:
        return 0
    entries = record.header.entry_count()
    return len(record.body) + _LABEL_BYTES * len(facts.labels) + _HEADER_ENTRY_BYTES * entries


def event_bytes(event: Event) -> int:
    """Estimates the memory of an event by its larger value. It shares the other with a neighbouring
    event."""
    return max(
        value_bytes(event.record, event.facts),
        value_bytes(event.previous_record, event.previous_facts),
    )


class Window:
    """Keeps at least the last `size` events, in version order, unless it is shrunk.

    It has every event after the version `floor`, which is that of the newest dropped event, or of the
    list with which the cache was loaded. `bytes` is the estimated memory of its events.
    """

    __slots__ = ("_event_bytes", "_events", "_size", "_slack", "_versions", "bytes", "floor")

    def __init__(self, size: int, floor: int) -> None:
        self._size = size
        # Dropping from the front of a list moves the rest, so it is done once per `_slack` events.
        self._slack = max(size // 4, 16)
        self._events: list[Event] = []
        self._versions: list[int] = []
        self._event_bytes: list[int] = []
        self.bytes = 0
        self.floor = floor

    def append(self, event: Event) -> None:
        """Adds an event, which must be later than all in the window."""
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
        """Returns the first `most` events after `version`, or all; None if some of them were dropped."""
        if version < self.floor:
            return None
        start = bisect_right(self._versions, version)
        return self._events[start : None if most is None else start + most]

    def __len__(self) -> int:
        return len(self._events)
