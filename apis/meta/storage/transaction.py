"""Every write is a transaction with guards, writes and an outcome.

An admission decision and the write that it allows are one transaction. The guards cover everything on which
the decision was based; the writes are the objects and their ledgers.
"""

from collections.abc import Mapping, Sequence
from dataclasses import field

from apis.meta.storage.record import NO_HEADER, Header, Record
from apis.meta.values import valueclass


@valueclass
class Put:
    """A write that stores `body` (from `encode_body`) and `header` under `key`."""

    key: str
    body: bytes
    header: Header = NO_HEADER


@valueclass
class Delete:
    """A write that removes `key`, which must be guarded at a revision at which it exists.

    Deleting an absent key causes no etcd event, and positions are counted by events.
    """

    key: str


Write = Put | Delete


@valueclass
class Transaction:
    """Writes that are applied all together or not at all.

    `guards` maps keys to the mod_revision that they must have; 0 means that the key must not exist. Every
    written key must be guarded, and no key may be written twice. Guards do not prevent a transaction from
    being applied twice, since an absent key can become absent again; `storage.etcd.group_commit` does.
    """

    guards: Mapping[str, int]
    writes: Sequence[Write]


@valueclass
class Snapshot:
    """A key as it was read. For an absent key, `record` is None and `mod_revision` is 0."""

    key: str
    record: Record | None

    @property
    def mod_revision(self) -> int:
        return self.record.mod_revision if self.record is not None else 0


@valueclass
class Committed:
    """The outcome of a transaction that was applied at `revision`.

    `records`: the stored record for the key of each Put. `deleted`: the resourceVersion of the event
    for the key of each Delete.
    """

    revision: int
    records: Mapping[str, Record]
    deleted: Mapping[str, int] = field(default_factory=dict)


class TransactionError(Exception):
    """A transaction, or a read of the guarded keys, failed."""


class TransactionConflict(TransactionError):
    """A guard did not hold, and nothing was written.

    `current` has the current values of the guards that did not hold, as of `revision`. `revision` is 0 if
    the values were not read at one revision.
    """

    def __init__(self, current: Mapping[str, Snapshot], revision: int) -> None:
        super().__init__(f"guards changed: {', '.join(sorted(current))}")
        self.current = current
        self.revision = revision


class Unavailable(TransactionError):
    """The store cannot be reached, and nothing was written."""


class NoSpace(Unavailable):
    """The store is full and accepts no writes. Nothing was written."""


class OutcomeUnknown(TransactionError):
    """The response was lost, and the outcome could not be determined in time."""


class TooLarge(TransactionError):
    """The transaction exceeds the store's size limit."""
