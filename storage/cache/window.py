"""The recent events of one resource, from which watches resume. Pure."""

from bisect import bisect_right

from storage.cache.event_size import AVERAGE_BYTES, event_bytes
from storage.interface import Event


class Window:
    """The last `size` events or some more, in version order; fewer if they exceed AVERAGE_BYTES each.

    The window has every event after the version `floor`: that of the newest dropped event, or of
    the list with which the cache was loaded.
    """

    __slots__ = ("_bytes", "_events", "_max_bytes", "_size", "_slack", "_versions", "floor")

    def __init__(self, size: int, floor: int) -> None:
        self._size = size
        # Dropping from the front of a list moves the rest, so it is done once per `_slack` events.
        self._slack = max(size // 4, 16)
        self._max_bytes = (size + self._slack) * AVERAGE_BYTES
        self._bytes = 0
        self._events: list[Event] = []
        self._versions: list[int] = []
        self.floor = floor

    def append(self, event: Event) -> None:
        """`event` is later than those in the window."""
        self._events.append(event)
        self._versions.append(event.record.resource_version)
        self._bytes += event_bytes(event)
        if len(self._events) >= self._size + self._slack or self._bytes > self._max_bytes:
            self._drop_surplus()

    def _drop_surplus(self) -> None:
        surplus = 0
        while len(self._events) - surplus > self._size or self._bytes > self._size * AVERAGE_BYTES:
            self._bytes -= event_bytes(self._events[surplus])
            surplus += 1
        self.floor = self._versions[surplus - 1]
        del self._events[:surplus], self._versions[:surplus]

    def after(self, version: int, most: int | None = None) -> list[Event] | None:
        """The first `most` events after `version`, or all; None if some of them were dropped."""
        if version < self.floor:
            return None
        start = bisect_right(self._versions, version)
        return self._events[start : None if most is None else start + most]

    def __len__(self) -> int:
        return len(self._events)
