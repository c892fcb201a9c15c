"""Converts between resourceVersions and etcd revisions.

    version of an event or record    revision * 1000 + position in its etcd transaction
    version of a list                revision * 1000 + 999: after every event of the revision

Versions are compared as integers. A transaction has fewer than `POSITIONS` writes, so no event has
the position of a list.
"""

from apis.meta.storage.record import POSITIONS

LAST_POSITION = POSITIONS - 1
"""The position of lists, which no event has."""


def version(revision: int, position: int) -> int:
    """Returns the version of the event at `position` of `revision`."""
    return revision * POSITIONS + position


def list_version(revision: int) -> int:
    """Returns the version of the whole state at `revision`."""
    return revision * POSITIONS + LAST_POSITION


def revision_of(version: int) -> int:
    """Returns the etcd revision of `version`."""
    return version // POSITIONS


def position_of(version: int) -> int:
    """Returns the position of `version` in its transaction; `LAST_POSITION` for that of a list."""
    return version % POSITIONS
