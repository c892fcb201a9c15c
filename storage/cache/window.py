"""The recent events of one resource, from which watches resume. Pure."""

from bisect import bisect_right

from storage.cache.event_size import event_bytes
from storage.interface import Event


class Window:
    """At least the last `size` events, in version order, unless it was shrunk.

    The window has every event after the version `floor`: that of the newest dropped event, or of
    the list with which the cache was loaded. `bytes`: the estimated memory of its events.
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
        """`event` is later than those in the window."""
        self._events.append(event)
        self._versions.append(event.record.resource_version)
        self._event_bytes.append(event_bytes(event))
        self.bytes += self._event_bytes[-1]
        surplus = len(self._events) - self._size
        if surplus >= self._slack:
            self._drop(surplus)

    def shrink(self) -> None:
        """Drop the oldest quarter of the events, and at least one."""
        self._drop(len(self._events) // 4 or 1)

    def _drop(self, count: int) -> None:
        self.bytes -= sum(self._event_bytes[:count])
        self.floor = self._versions[count - 1]
        del self._events[:count], self._versions[:count], self._event_bytes[:count]

    def after(self, version: int, most: int | None = None) -> list[Event] | None:
        """The first `most` events after `version`, or all; None if some of them were dropped."""
        if version < self.floor:
            return None
        start = bisect_right(self._versions, version)
        return self._events[start : None if most is None else start + most]

    def __len__(self) -> int:
        return len(self._events)
