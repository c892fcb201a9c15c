"""Transactions and their possible outcomes. Every write is made through a transaction.

A transaction consists of guards and writes. A *guard* is a precondition: it requires that a key hasn't
changed since it was read.

When admission allows a request, the decision becomes one transaction. Its guards cover all data that the decision
was based on. Its writes update the objects, and also the ledgers.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field
from typing import Final

from apis.meta.encoding import codec
from apis.meta.storage.bases import without_base
from apis.meta.storage.record import NO_HEADER, Header, Record
from apis.meta.values import valueclass

_REVISION_BYTES = 100
"""Roughly what etcd stores for each revision of a key, in addition to the key, the header and the body."""


@valueclass
class Put:
    """A write that stores `body` (from `encode_body`) and `header` under `key`."""

    key: str
    body: bytes
    header: Header = NO_HEADER


@valueclass
class Delete:
    """A write that deletes `key`.

    The transaction must have a guard that requires the key to exist. The reason is that a deletion's
    resourceVersion is computed from its position among the transaction's etcd events. Deleting a missing key
    produces no event, so the positions would be wrong.
    """

    key: str


Write = Put | Delete


@valueclass
class Transaction:
    """A set of writes that are applied atomically, provided that none of the guarded keys has changed.

    `guards` maps each key to the mod_revision that it must have, where 0 means that the key must not exist.
    Every written key must be guarded, and must be written only once.

    Guards alone don't make it safe to send a transaction twice. For example, a transaction creates a key, and
    someone then deletes that key. The guard "must not exist" is now true again, so a second attempt would
    also succeed. `storage.etcd.group_commit` prevents this.
    """

    guards: Mapping[str, int]
    writes: Sequence[Write]


@valueclass
class Snapshot:
    """The result of reading one key. If the key doesn't exist, `record` is None and `mod_revision` is 0."""

    key: str
    record: Record | None

    @property
    def mod_revision(self) -> int:
        return self.record.mod_revision if self.record is not None else 0


@valueclass
class Committed:
    """The result of a transaction that was successfully applied at `revision`.

    `records` maps the key of each Put to the stored record. `deleted` maps the key of each Delete to the
    resourceVersion of its deletion event.
    """

    revision: int
    records: Mapping[str, Record]
    deleted: Mapping[str, int] = field(default_factory=dict)

    def stored_bytes(self, keys: Iterable[str]) -> int:
        """Estimates the bytes that the writes to `keys` have added to etcd. A deletion adds a tombstone."""
        size = 0
        for key in keys:
            record = self.records.get(key)
            if record is not None:
                size += len(without_base(record.body, record.header))
                size += len(codec.encode(record.header.to_fields()))
            if record is not None or key in self.deleted:
                size += len(key) + _REVISION_BYTES
        return size


class TransactionError(Exception):
    """The base class for errors in committing a transaction, or in reading the keys that it depends on."""


class TransactionConflict(TransactionError):
    """A key that the transaction depends on has changed, so nothing was written.

    `current` contains the values of the changed keys as of `revision`. `revision` is 0 if the values were not
    all read at the same revision.
    """

    def __init__(self, current: Mapping[str, Snapshot], revision: int) -> None:
        super().__init__(f"guards changed: {', '.join(sorted(current))}")
        self.current = current
        self.revision = revision


class Unavailable(TransactionError):
    """The store cannot be reached, and nothing was written."""


class NoSpace(Unavailable):
    """The store is full and accepts no writes. Nothing was written."""


class Corrupt(Unavailable):
    """The store has found its data to be corrupt, and accepts no writes. Nothing was written."""

    CAUSE: Final = "EtcdCorrupt"
    """The `reason` in the `details.causes` of a refused dry run. `quotaapi doctor` uses it to recognize this error."""


class OutcomeUnknown(TransactionError):
    """etcd's response was lost, and it couldn't be determined in time whether the transaction was applied."""


class TooLarge(TransactionError):
    """The transaction exceeds the store's size limit."""
