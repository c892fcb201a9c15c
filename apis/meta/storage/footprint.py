"""Estimates how much of a server's memory a stored object takes."""

from math import ceil
from typing import Final

_BLOCK_BYTES: Final = 4096
_LABEL_BYTES: Final = 128
"""The watch cache keeps labels decoded, so a short label takes ten times as much memory as its JSON."""

_ITEM_BYTES: Final = 384
"""The line items in a record's header are decoded too."""

_CHARGE_ENTRY_BYTES: Final = 128
_USUAL_CHARGE_ENTRIES: Final = 24
"""So is the charge. The entries that an ordinary pod needs don't count, so that its claim stays within one block."""


def footprint(json_bytes: int, labels: int, items: int = 0, charge_entries: int = 0) -> int:
    """Returns an object's estimated memory in bytes.

    The estimate is rounded up to whole blocks, so most edits don't change it.
    """
    header_bytes = items * _ITEM_BYTES + max(charge_entries - _USUAL_CHARGE_ENTRIES, 0) * _CHARGE_ENTRY_BYTES
    return ceil((json_bytes + labels * _LABEL_BYTES + header_bytes) / _BLOCK_BYTES) * _BLOCK_BYTES
