"""Converts between resourceVersions and etcd revisions.

One etcd revision can contain several writes, so a resourceVersion also encodes the position of a write:

    version of an event or record    revision * 1000 + the write's position in its etcd transaction
    version of a list                revision * 1000 + 999, which is after every event of the revision

Versions are compared as integers. A transaction contains fewer than `POSITIONS` writes, so an event never has
the same position as a list.
"""

from apis.meta.storage.record import POSITIONS

LAST_POSITION = POSITIONS - 1
"""The position that is reserved for the resourceVersions of lists. No event has this position."""


def version(revision: int, position: int) -> int:
    """Returns the resourceVersion of the write at `position` in the etcd transaction that created `revision`."""
    return revision * POSITIONS + position


def list_version(revision: int) -> int:
    """Returns the resourceVersion of a list that reflects all writes up to and including `revision`."""
    return revision * POSITIONS + LAST_POSITION


def revision_of(version: int) -> int:
    """Returns the etcd revision that a resourceVersion belongs to."""
    return version // POSITIONS


def position_of(version: int) -> int:
    """Returns the position that a resourceVersion has within its etcd transaction, or `LAST_POSITION` for a list."""
    return version % POSITIONS
