"""Estimates the memory of events. Whatever keeps events is bounded in bytes, since an object may have a megabyte."""

from typing import Final

from apis.transactions.record import Record
from storage.interface import Event, Facts

_LABEL_BYTES: Final = 150
"""A decoded label. Thousands of them take five times as much as their JSON."""
_HEADER_ENTRY_BYTES: Final = 450
"""A decoded price or grant. Records share only short headers."""


def value_bytes(record: Record | None, facts: Facts | None) -> int:
    """A value with its facts; 0 if there is none."""
    if record is None or facts is None:
        return 0
    prices, grants = record.header.prices, record.header.grants
    entries = (sum(map(len, prices.values())) if prices else 0) + (len(grants) if grants else 0)
    return len(record.body) + _LABEL_BYTES * len(facts.labels) + _HEADER_ENTRY_BYTES * entries


def event_bytes(event: Event) -> int:
    """The larger of its two values. One is enough, since an object's next event shares the new value."""
    return max(
        value_bytes(event.record, event.facts),
        value_bytes(event.previous_record, event.previous_facts),
    )
