"""Merges several of the server's transactions into a group.

The group is sent as one etcd transaction, which is called a *Txn*.

A transaction *guards* a key if it requires that key to have a certain revision. Each guard becomes one of the
Txn's conditions, which etcd calls *compares*. Every Txn is also conditional on the *epoch key*, so writing
that key invalidates all Txns that were sent before (see `group_commit`).

Everything that doesn't depend on the group is encoded once, when a transaction arrives, so assembling the
request for a group only has to concatenate bytes. This module does no I/O and uses no clock.
"""

from asyncio import Future
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from apis.meta.storage.bases import without_base
from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.record import POSITIONS, Record
from apis.meta.storage.transaction import Committed, Put, TooLarge, Transaction, TransactionError
from storage import versioner
from storage.etcd import records, wire

RESERVED_COMPARES = 3
"""The number of compares that every Txn reserves in addition to its guards.

One checks the epoch key (see `group_commit`), and two check that etcd wasn't restored (see
`storage.restore_detection`).
"""
_COMPARE_BYTES = 40
_WRITE_BYTES = 24
"""_COMPARE_BYTES and _WRITE_BYTES are the overhead that etcd's encoding adds to each guard and each write,
rounded up.
"""


@dataclass(frozen=True, slots=True)
class TxnLimits:
    """The size limits for one etcd Txn, which follow from etcd's --max-txn-ops and --max-request-bytes."""

    operations: int = 128
    request_bytes: int = 1_400 * 1024

    @property
    def guards(self) -> int:
        return self.operations - RESERVED_COMPARES

    @property
    def writes(self) -> int:
        """The maximum number of writes per Txn.

        A write's position in its Txn becomes the last three digits of its resourceVersion (see
        `storage.versioner`). Two of those 1,000 positions are reserved: one for writing the epoch key, and
        one for the resourceVersions of lists.
        """
        return min(self.guards, POSITIONS - 2)


@dataclass(slots=True, eq=False)
class Pending:
    """A transaction that is waiting for its outcome, together with its pre-encoded share of the etcd request."""

    transaction: Transaction
    outcome: Future[Committed]
    arrived: float
    written: frozenset[str]
    compares: Mapping[str, bytes]
    writes: Sequence[tuple[bytes, bytes | None]]
    """The pre-encoded writes. A put is a pair of the JSON before its write ID and the JSON after it. A delete
    is a pair of its complete JSON and None.
    """
    replaces: bool
    """Whether the transaction overwrites a key that the watch cache keeps."""
    size: int
    """An upper bound on the transaction's size in bytes, as etcd counts it."""


def prepare(
    transaction: Transaction, outcome: Future[Committed], *, prefix: bytes, arrived: float, limits: TxnLimits
) -> Pending:
    """Encodes a transaction so that it can be added to a group.

    Raises TooLarge if it exceeds the limits, and ValueError if it breaks the rules documented in
    `Transaction`.
    """
    guards = transaction.guards
    if len(guards) > limits.guards or len(transaction.writes) > limits.writes:
        raise TooLarge(f"{len(guards)} guards and {len(transaction.writes)} writes")
    written = frozenset([write.key for write in transaction.writes])
    if len(written) != len(transaction.writes):
        raise ValueError("a transaction writes a key twice")
    if not guards:
        raise ValueError("a transaction without guards")
    if not written <= guards.keys():
        raise ValueError(f"written, but not guarded: {sorted(written - guards.keys())}")
    names = {key: wire.b64(prefix + key.encode()) for key in guards}
    size = sum(len(name) + _COMPARE_BYTES for name in names.values())
    writes: list[tuple[bytes, bytes | None]] = []
    for write in transaction.writes:
        name = names[write.key]
        size += len(name) + _WRITE_BYTES
        if isinstance(write, Put):
            rest = records.rest(write.header, without_base(write.body, write.header))
            size += records.WRITE_ID_BYTES + len(rest)
            writes.append((b'{"request_put":{"key":"%b","value":"' % name, wire.b64(rest)))
        elif not guards[write.key]:
            raise ValueError(f"{write.key} is deleted, but guarded as absent")
        else:
            writes.append((b'{"request_delete_range":{"key":"%b"}}' % name, None))
    return Pending(
        transaction=transaction,
        outcome=outcome,
        arrived=arrived,
        written=written,
        compares={key: compare(names[key], revision) for key, revision in guards.items()},
        writes=writes,
        replaces=_overwrites_cached_key(transaction),
        size=size,
    )


def _overwrites_cached_key(transaction: Transaction) -> bool:
    keys = (write.key for write in transaction.writes if isinstance(write, Put))
    return any(transaction.guards[key] and not key.startswith(UNCACHED) for key in keys)


def compare(name: bytes, revision: int) -> bytes:
    """Returns an etcd compare that requires the key `name`, given in base64, to have the given mod_revision."""
    return b'{"key":"%b","target":"MOD","result":"EQUAL","mod_revision":"%d"}' % (name, revision)


def compare_write_id(name: bytes, write_id: bytes) -> Sequence[bytes]:
    """Returns the etcd compares that require a key's value to begin with `write_id`.

    etcd has no test for a prefix, so this takes two compares. The value must be greater than `write_id`, and
    less than `write_id` followed by the byte 0xff, which never occurs in JSON.
    """
    return [
        b'{"key":"%b","target":"VALUE","result":"%b","value":"%b"}' % (name, result, wire.b64(value))
        for result, value in ((b"GREATER", write_id), (b"LESS", write_id + b"\xff"))
    ]


@dataclass(slots=True, eq=False)
class Group:
    """A group of transactions that are sent to etcd as one Txn.

    No transaction in the group writes a key that another one guards. If several of them guard the same key,
    they all expect the same revision.
    """

    limits: TxnLimits
    members: list[Pending] = field(default_factory=list)
    guards: dict[str, int] = field(default_factory=dict)
    written: set[str] = field(default_factory=set)
    compares: dict[str, bytes] = field(default_factory=dict)
    replaces: bool = False
    size: int = 0

    @property
    def bumps_epoch(self) -> bool:
        """Whether the Txn must also write the epoch key, which every Txn requires to be unchanged.

        This is needed if the group only creates or deletes keys, and it solves two problems. If the group
        creates keys and someone deletes them, a duplicate of the request could create them again. And if the
        group only deletes keys, no stored value would contain the Txn's ID to show that it was applied.

        A group that overwrites a value has neither problem, because the old revision never comes back, and
        the new value contains the ID. Uncached values don't count, however, because a load of the watch cache
        has to find the newest Txn's ID (see `storage.restore_detection`).
        """
        return bool(self.written) and not self.replaces

    def fits(self, pending: Pending) -> bool:
        """Returns whether `pending` can be added without exceeding the limits.

        An empty group accepts any transaction.
        """
        return not self.members or (
            len(self.guards) + sum(key not in self.guards for key in pending.compares) <= self.limits.guards
            and len(self.written) + len(pending.written) <= self.limits.writes
            and self.size + pending.size <= self.limits.request_bytes
        )

    def conflicts_with(self, pending: Pending) -> bool:
        """Returns whether `pending` conflicts with this group.

        They conflict if one writes a key that the other guards, or if they expect different revisions of the
        same key.
        """
        guards = pending.transaction.guards
        if not self.written.isdisjoint(guards):
            return True
        common = self.guards.keys() & guards.keys()
        return any(key in pending.written or self.guards[key] != guards[key] for key in common)

    def add(self, pending: Pending) -> None:
        self.members.append(pending)
        self.guards.update(pending.transaction.guards)
        self.written.update(pending.written)
        self.compares.update(pending.compares)
        self.replaces = self.replaces or pending.replaces
        self.size += pending.size

    def request(
        self, txn_id: bytes, *, epoch_name: bytes, epoch_revision: int, write_id_compares: Sequence[bytes] = ()
    ) -> bytes:
        """Returns the JSON request for the Txn.

        The request's compares are in this order: the one for the epoch key, `write_id_compares`, and the
        guards.
        """
        operations: list[bytes] = []
        for member in self.members:
            for start, rest in member.writes:
                if rest is None:
                    operations.append(start)
                else:
                    write_id = wire.b64(records.write_id(len(operations), txn_id))
                    operations.append(b'%b%b%b"}}' % (start, write_id, rest))
        if self.bumps_epoch:
            value = wire.b64(records.empty(len(operations), txn_id))
            operations.append(b'{"request_put":{"key":"%b","value":"%b"}}' % (epoch_name, value))
        return b"".join(
            (
                b'{"compare":[',
                b",".join((compare(epoch_name, epoch_revision), *write_id_compares, *self.compares.values())),
                b'],"success":[',
                b",".join(operations),
                b"]}",
            )
        )

    def committed(self, revision: int) -> Iterable[tuple[Pending, Committed]]:
        """Yields a (transaction, result) pair for each member of the group.

        `revision` is the revision at which etcd applied the group.
        """
        position = 0
        for member in self.members:
            stored: dict[str, Record] = {}
            deleted: dict[str, int] = {}
            for write in member.transaction.writes:
                if isinstance(write, Put):
                    stored[write.key] = Record(write.key, revision, position, write.body, write.header)
                else:
                    deleted[write.key] = versioner.version(revision, position)
                position += 1
            yield member, Committed(revision, stored, deleted)


def next_group(queue: Sequence[Pending], limits: TxnLimits) -> tuple[Group, list[Pending]]:
    """Splits `queue` into the next group of transactions and the remaining ones.

    The transactions in both results keep their order. If two transactions share a key, the later one never
    overtakes the earlier one.
    """
    group = Group(limits)
    left: list[Pending] = []
    blocked: set[str] = set()
    for index, pending in enumerate(queue):
        if not group.fits(pending):
            left.extend(queue[index:])
            break
        guards = pending.transaction.guards
        if group.conflicts_with(pending) or not blocked.isdisjoint(guards):
            blocked.update(guards)
            left.append(pending)
        else:
            group.add(pending)
    return group, left


def fail(members: Iterable[Pending], kind: type[TransactionError], why: str) -> None:
    """Fails every transaction in `members` that has no outcome yet. Each gets its own exception instance."""
    for member in members:
        if not member.outcome.done():
            member.outcome.set_exception(kind(why))
