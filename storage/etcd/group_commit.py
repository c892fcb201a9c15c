"""Group commit: many transactions, one etcd Txn in flight per queue.

*Why.* etcd needs one consensus round and one fsync per Txn, and this process about 0.4 ms of CPU per
request, however much it carries. While a Txn is in flight, further transactions queue; after the
answer they are sent as one. A single transaction is sent at once; groups grow with the load.

*What is merged.* `txn_merging.next_group` takes transactions in order of arrival, as far as the limits
allow. A transaction that shares a key with the group in a way that would fail one of them waits for
the next group. So a group succeeds exactly if each of its transactions would have succeeded alone,
and every write has its own position in one revision.

*Large values.* etcd's gateway takes ten times as long for a value of 500 KB as for an ordinary Txn.
So transactions with a large value have a second queue, with its own Txn in flight and its own epoch.
There is no order between the queues. As between two replicas, guards detect conflicts.

*A failed compare* means that this copy of the Txn was not applied. All guards are then read at one
revision. Transactions with a guard that has moved get a TransactionConflict with the current values; the
others are sent again, ahead of the queue. (The Txn's failure branch could read the guards in the
same request. But etcd decodes and checks this branch of every Txn, which adds a tenth to the time
of a single write, and a replica that writes alone never needs it.)

*A duplicated Txn.* A proxy or a library may send a request twice. The second copy always fails its
compares: either a value that the first copy replaced has a new revision, or, if the group replaces
no value, the Txn bumps the epoch (`txn_merging.Group.bumps_epoch`). This holds even if the second copy
arrives after the keys were deleted. If the answer to the second copy is the one that arrives, the
values read after it have this Txn's ID: it was applied. If these values do not tell
(`guard_state`), the outcome is found out as after a lost answer.

*A lost answer.* The Txn may have been applied or not, or may be applied later, when a stalled
connection recovers. Its guards do not make it safe to send it again: a name that was created and
deleted is absent as before, so a late copy would still find its guards satisfied. Two copies must
never be applicable at the same time:

1. Bump the *epoch*, a key of this queue that all its Txns compare. After this revision nothing that
   was sent before can be applied.
2. Read the events between the last revision known before the Txn was sent and the new epoch. The
   Txn's ID in their values tells whether it was applied. Current values would not tell: another
   replica may have overwritten or deleted them.
3. If it was applied, that is the outcome. If not, its members are sent again, ahead of the queue,
   with a new ID and in the new epoch.
4. Repeat both steps until the deadline, since etcd may be restarting. After it, or if the events
   are compacted, the result is OutcomeUnknown.

"Database space exceeded" leaves the outcome open, too: etcd also sends it for the write that filled
the database. But then nothing is in flight any more, and the epoch cannot be bumped, so the written
keys are read.

*Overload.* At most `max_waiting` transactions wait; further ones are refused. One that has waited
for `deadline_seconds`, to be sent or to be sent again, gets Unavailable: nothing was written. A
cancelled caller withdraws its transaction while it waits. A Txn that was sent is always followed to
its outcome.
"""

import asyncio
import secrets
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from apis.meta.storage.transaction import (
    Committed,
    OutcomeUnknown,
    Put,
    TooLarge,
    Transaction,
    Unavailable,
)
from storage.etcd.attempt import Attempt, CommitStatistics, CommitTimeouts, Epoch
from storage.etcd.errors import TooManyOperations
from storage.etcd.request_durations import observe_writes
from storage.etcd.store import EtcdStore
from storage.etcd.txn_merging import (
    RESERVED_COMPARES,
    Group,
    Pending,
    TxnLimits,
    fail,
    next_group,
    prepare,
)

LARGE_VALUE_BYTES: Final = 64 * 1024


@dataclass(slots=True)
class _CommitQueue:
    """Transactions that wait to be sent. At most one Txn of a queue is in flight."""

    epoch: Epoch
    waiting: list[Pending] = field(default_factory=list)
    wake: asyncio.Event = field(default_factory=asyncio.Event)


def _has_large_value(pending: Pending) -> bool:
    return pending.size >= LARGE_VALUE_BYTES and any(
        isinstance(write, Put) and len(write.body) >= LARGE_VALUE_BYTES
        for write in pending.transaction.writes
    )


class GroupCommit:
    """Applies transactions to an `EtcdStore`. `commit` returns only while `run` is running."""

    def __init__(
        self,
        store: EtcdStore,
        *,
        limits: TxnLimits | None = None,
        max_waiting: int = 4096,
        deadline_seconds: float = 10.0,
        attempt_seconds: float = 3.0,
        monotonic: Callable[[], float] = time.monotonic,
        new_id: Callable[[], str] = lambda: secrets.token_hex(8),
    ) -> None:
        self._store = store
        self._limits = limits or TxnLimits()
        self._max_waiting = max_waiting
        self._timeouts = CommitTimeouts(attempt_seconds, deadline_seconds, monotonic)
        self._new_id = new_id
        self._stopped = False
        process = new_id()
        self._ordinary = _CommitQueue(Epoch(store, process))
        self._large = _CommitQueue(Epoch(store, f"{process}-large"))
        self._counters = CommitStatistics()

    @property
    def max_operations(self) -> int:
        """The maximum number of guards, and of writes, in one transaction."""
        return self._limits.writes

    def statistics(self) -> CommitStatistics:
        """Returns the totals since the start, and the number of waiting transactions."""
        return replace(self._counters, waiting=self._waiting())

    def _waiting(self) -> int:
        return len(self._ordinary.waiting) + len(self._large.waiting)

    async def commit(self, transaction: Transaction) -> Committed:
        """Applies a transaction. Raises TransactionConflict, Unavailable, OutcomeUnknown and TooLarge."""
        if self._stopped:
            raise Unavailable("the server is stopping")
        if self._waiting() >= self._max_waiting:
            raise Unavailable("too many writes waiting")
        pending = prepare(
            transaction,
            asyncio.get_running_loop().create_future(),
            prefix=self._store.prefix,
            arrived=self._timeouts.monotonic(),
            limits=self._limits,
        )
        queue = self._large if _has_large_value(pending) else self._ordinary
        queue.waiting.append(pending)
        queue.wake.set()
        return await pending.outcome

    async def run(self) -> None:
        """Sends queued transactions until cancelled. Then those that were not sent get Unavailable,
        and those without an answer OutcomeUnknown."""
        try:
            async with asyncio.TaskGroup() as tasks:
                large = self._send_queued(self._large)
                tasks.create_task(large, name="group commit of large values")
                await self._send_queued(self._ordinary)
        finally:
            self._stopped = True
            for queue in (self._ordinary, self._large):
                fail(queue.waiting, Unavailable, "the server is stopping")

    async def _send_queued(self, queue: _CommitQueue) -> None:
        members: Sequence[Pending] = ()
        try:
            while True:
                await queue.wake.wait()
                self._drop_expired(queue)
                group, queue.waiting = next_group(queue.waiting, self._limits)
                members = group.members
                if members:
                    await self._send(group, queue)
                members = ()
                if not queue.waiting:
                    queue.wake.clear()
        finally:
            fail(members, OutcomeUnknown, "the server stopped before etcd answered")

    async def _send(self, group: Group, queue: _CommitQueue) -> None:
        attempt = Attempt(
            self._store,
            group,
            txn_id=self._new_id().encode(),
            epoch=queue.epoch,
            counters=self._counters,
            timeouts=self._timeouts,
            on_pause=lambda: self._drop_expired(queue),
        )
        started = self._timeouts.monotonic()
        try:
            again = await attempt.run()
        except TooLarge as error:
            again = self._reduce_limits(group, error)
        seconds = self._timeouts.monotonic() - started
        for member in group.members:
            observe_writes(member.transaction, seconds)
        # Ahead of the queue: conflicts of other members must not make a transaction starve.
        queue.waiting[:0] = again

    def _reduce_limits(self, group: Group, error: TooLarge) -> Sequence[Pending]:
        """Makes groups smaller from now on, because etcd's limits are lower than the configured ones."""
        if len(group.members) == 1:
            fail(group.members, TooLarge, str(error))
            return ()
        if isinstance(error, TooManyOperations):
            guards = max(len(group.guards) // 2, 1)
            self._limits = replace(self._limits, operations=guards + RESERVED_COMPARES)
        else:
            self._limits = replace(self._limits, request_bytes=group.size // 2)
        return group.members

    def _drop_expired(self, queue: _CommitQueue) -> None:
        """Removes transactions whose caller was cancelled, and fails those that have waited too long."""
        oldest = self._timeouts.monotonic() - self._timeouts.deadline_seconds
        fresh = []
        for pending in queue.waiting:
            if pending.outcome.done():
                continue
            if pending.arrived < oldest:
                pending.outcome.set_exception(Unavailable("etcd did not take the write in time"))
            else:
                fresh.append(pending)
        queue.waiting = fresh
