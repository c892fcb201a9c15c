"""Infers the outcome of an etcd Txn whose compare failed, from a later read of its guarded keys and the
epoch.

A failed compare only shows that one copy of the Txn wasn't applied, namely the copy that etcd responded to. A
proxy or a library may have sent another copy, which was applied earlier or will arrive later. In that case
the transactions do take effect, and their callers must not be told otherwise. See `group_commit` for the
protocol.
"""

from collections.abc import Mapping, Sequence

from storage.etcd import records, wire
from storage.etcd.txn_merging import Group


class GuardState:
    """The state of a Txn's guarded keys and its epoch key, all read from etcd at the same revision.

    `moved` contains etcd's responses for the guarded keys that have changed.
    """

    def __init__(
        self,
        group: Group,
        epoch: wire.Message,
        ranges: Sequence[wire.Message],
        *,
        compared_epoch: int,
    ) -> None:
        self._group = group
        self._epoch = epoch
        self._ranges = ranges
        self._epoch_moved = mod_revision_in(epoch) != compared_epoch
        self.moved: Mapping[str, wire.Message] = {
            key: found
            for (key, guarded), found in zip(group.guards.items(), ranges, strict=True)
            if mod_revision_in(found) != guarded
        }

    def applied_at(self, txn_id: bytes) -> int:
        """Returns the revision at which the Txn was applied, or 0 if the current values don't show that it
        was.

        It looks for the Txn's ID in the values of the written keys and the epoch key.
        """
        guards = zip(self._group.guards, self._ranges, strict=True)
        for found in (self._epoch, *(r for key, r in guards if key in self._group.written)):
            kvs = found.get("kvs")
            if kvs and records.txn_id_of(wire.value_of(kvs[0])) == txn_id:
                return wire.number(kvs[0], "mod_revision")
        return 0

    def inapplicable_after(self) -> int | None:
        """Returns a revision after which no copy of the Txn can be applied.

        A copy may have been applied before that revision, and everything that it wrote may have been
        overwritten or deleted since, so the caller has to search the events up to that revision. Returns 0 if
        a copy could still be applied, in which case the epoch has to be bumped first. Returns None if no copy
        has been applied and none can be.

        Two rules decide this. No copy can be applied once a guarded value has changed, although a key that
        was guarded as absent can become absent again. And no copy has been applied if a value that it would
        replace is unchanged, although a key that is absent now may have been created and deleted.
        """
        guards = self._group.guards
        if not self._group.written:
            return None
        if not any(guards[key] for key in self.moved):
            return 0
        values = [key for key in self._group.written if guards[key]]
        if self._group.bumps_epoch and not self._epoch_moved:
            return None
        if not all(key in self.moved for key in values):
            return None
        # If a copy was applied, these values were written after it.
        return max((mod_revision_in(self.moved[key]) for key in values), default=0)


def mod_revision_in(found: wire.Message) -> int:
    """Returns the mod_revision from etcd's response to reading a single key, or 0 if the key doesn't exist."""
    kvs = found.get("kvs")
    return wire.number(kvs[0], "mod_revision") if kvs else 0
