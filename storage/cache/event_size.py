"""Estimates the memory of events. Whatever keeps events is bounded in bytes, since an object may have a megabyte."""

from typing import Final

from apis.transactions.record import Record
from storage.interface import Event, Facts

AVERAGE_BYTES: Final = 4 * 1024
"""Room for N events is N times this. An ordinary shoot takes half of it."""

_LABEL_BYTES: Final = 150
"""A decoded label. Thousands of them take five times as much as their JSON."""


def value_bytes(record: Record | None, facts: Facts | None) -> int:
    """A value with its facts; 0 if there is none."""
    if record is None or facts is None:
        return 0
    return len(record.body) + _LABEL_BYTES * len(facts.labels)


def event_bytes(event: Event) -> int:
    """The larger of its two values. One is enough, since an object's next event shares the new value."""
    return max(
        value_bytes(event.record, event.facts),
        value_bytes(event.previous_record, event.previous_facts),
    )
