"""Works out whether a transaction (Txn) was applied, after etcd has reported that its conditions weren't met.

That response doesn't settle the question, because a proxy or a library might have sent the same request
twice. The other copy might have been applied already, or might still arrive. The Txn's callers must then not
be told that it failed.

So the server reads the keys that the Txn was conditional on, and this module draws conclusions from them.
They are the *guarded keys*, which the Txn's callers required to be unchanged, and the *epoch key*, which the
server rewrites to invalidate all Txns that it has sent. `group_commit` describes the whole protocol.
"""

from collections.abc import Mapping, Sequence

from storage.etcd import records, wire
from storage.etcd.txn_merging import Group


class GuardState:
    """The state of a Txn's guarded keys and its epoch key, all read from etcd at the same revision.

    `moved` contains etcd's responses for the guarded keys that have changed.
    """

    def __init__(
        self, group: Group, epoch: wire.Message, ranges: Sequence[wire.Message], *, compared_epoch: int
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
        """Returns the revision at which the Txn was applied.

        It looks for the Txn's ID in the current value of the epoch key, and in the current values of the
        Txn's written keys. Returns 0 if the ID isn't found. That doesn't prove that the Txn wasn't applied,
        because its values may have been overwritten.
        """
        guards = zip(self._group.guards, self._ranges, strict=True)
        written_ranges = (response for key, response in guards if key in self._group.written)
        for found in (self._epoch, *written_ranges):
            kvs = found.get("kvs")
            if kvs and records.txn_id_of(wire.value_of(kvs[0])) == txn_id:
                return wire.number(kvs[0], "mod_revision")
        return 0

    def inapplicable_after(self) -> int | None:
        """Returns a revision after which the Txn can no longer be applied, even if its request was duplicated.

        The result tells the caller what to do next:

        * None: The Txn wasn't applied and never will be, so there is nothing more to check.
        * A revision: The Txn may have been applied earlier, and its values overwritten or deleted since.
          Search the events up to this revision.
        * 0: A duplicate could still be applied. Bump the epoch first, and then search the events.

        Two rules decide this. First, if a guarded value has changed, the Txn can't be applied any more.
        Second, if a value that the Txn would overwrite is unchanged, the Txn hasn't been applied. Neither
        rule works for a key that was guarded as absent, because such a key can be created and then deleted
        again.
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
