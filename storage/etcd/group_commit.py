"""Group commit: merges many of the server's transactions into a single etcd transaction, called a Txn.

Each transaction has *guards*, which are the revisions that it requires its keys to have. They become the
Txn's compares.

*Why.* Each Txn costs etcd one consensus round and one fsync, and costs this process about 0.4 ms of CPU, no
matter how much it contains. So while one Txn is in flight, further transactions wait in a queue, and when the
response arrives, they are sent together as one *group*. A lone transaction is sent immediately, and groups
grow with the load.

*Which transactions are merged.* `txn_merging.next_group` takes transactions in order of arrival until a size
limit is reached. A transaction waits for the next group if it conflicts with the current one. A conflict is a
shared key that would make either the transaction or the group fail. A group therefore succeeds if and only if
each of its transactions would have succeeded alone, and every write gets its own position
within one revision.

*Large values.* etcd's gateway takes ten times as long for a 500 KB value as for an ordinary Txn. Transactions
with a large value therefore use a second queue, which has its own Txn in flight and its own epoch (see
below). There is no ordering between the two queues. Guards detect conflicts between them, just as they do
between two replicas.

*A failed compare* means that this request was not applied. All guarded keys are then read at one revision.
Transactions whose guarded keys have changed get a TransactionConflict with the current values. The others are
sent again, ahead of the queue. (The Txn's failure branch could read the keys in the same request. But etcd
decodes and checks that branch for every Txn, which makes a single write 10% slower, and a replica that is the
only writer never needs it.)

*A lost response.* The Txn may or may not have been applied. It may even be applied later, when a stalled
connection recovers. Its guards don't make it safe to resend. For example, suppose that the resent Txn creates
a key, and someone then deletes it. If the original request arrives after that, it finds the key absent and
creates it again. The original request must therefore be invalidated before the Txn is resent:

1. The server bumps (rewrites) the *epoch*, a key that every Txn from this queue compares. After that
   revision, nothing that was sent earlier can be applied.
2. It reads etcd's events, starting just before the Txn was sent and ending at the new epoch. If a value
   contains the Txn's ID, the Txn was applied. Reading the current values wouldn't be enough, because another
   replica may have overwritten or deleted them.
3. If the Txn was applied, its transactions succeed. Otherwise they are sent again, ahead of the queue, with a
   new ID and in the new epoch.
4. If the first two steps fail, they are retried until the deadline, because etcd may be restarting. After the
   deadline, or if the events have been compacted, the result is OutcomeUnknown.

*A duplicated Txn.* A proxy or a library might send the same request twice. Once one copy has been applied,
the other must fail its compares. If the Txn overwrites a value, that happens by itself, because the value's
revision has changed. If it overwrites no value, the Txn also bumps the epoch, so the second copy fails its
compare on the epoch (`txn_merging.Group.bumps_epoch`).

The server might receive only the response to the second copy, which reports a failed compare. As after any
failed compare, it reads the guarded keys. If a value contains this Txn's ID, the Txn was applied after all.
If the values are inconclusive (see `guard_state`), the server proceeds as after a lost response.

*A full database.* The error "database space exceeded" also leaves the outcome open, because etcd applies the
write that fills the database and still returns this error. The server can't bump the epoch in a full
database. It doesn't have to, because the Txn has been answered and is no longer in flight. It reads the
written keys instead, and looks for the Txn's ID.

*Overload.* At most `max_waiting` transactions can wait, and further ones are refused. A transaction that has
waited `deadline_seconds` to be sent or resent fails with Unavailable, which means that nothing was written.
If a caller is cancelled, its transaction is withdrawn, provided that it is still waiting. Once a Txn has been
sent, the server always follows it through to its outcome.

*The cost of surviving duplicates.* If a conflict was caused only by keys that existed, these may be gone when another
copy arrives. So the epoch is bumped before such a conflict is reported. A conflict between replicas about a single
key also reads etcd's events. The epoch carries the Txn's ID, which a Txn that only deletes could store nowhere else.
Putting the epoch in every Txn would make recognition simpler, but would add a tenth to the bytes of a single create.
As it is, only creates and deletes that change no existing ledger put that key, such as a namespace's first binding.
`docs/model/commit.pml` shows that each of the rules for duplicates is needed.
"""

import asyncio
import secrets
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from apis.meta.storage.transaction import Committed, OutcomeUnknown, Put, TooLarge, Transaction, Unavailable
from storage.etcd.attempt import Attempt, CommitStatistics, CommitTimeouts, Epoch
from storage.etcd.errors import TooManyOperations
from storage.etcd.request_durations import observe_writes
from storage.etcd.store import EtcdStore
from storage.etcd.txn_merging import RESERVED_COMPARES, Group, Pending, TxnLimits, fail, next_group, prepare

LARGE_VALUE_BYTES: Final = 64 * 1024


@dataclass(slots=True)
class _CommitQueue:
    """A queue of transactions that are waiting to be sent. Each queue has at most one etcd Txn in flight."""

    epoch: Epoch
    waiting: list[Pending] = field(default_factory=list)
    wake: asyncio.Event = field(default_factory=asyncio.Event)


def _has_large_value(pending: Pending) -> bool:
    return pending.size >= LARGE_VALUE_BYTES and any(
        isinstance(write, Put) and len(write.body) >= LARGE_VALUE_BYTES for write in pending.transaction.writes
    )


class GroupCommit:
    """Commits transactions to an `EtcdStore` in groups. `commit` makes progress only while `run` is running."""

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
        """The maximum number of keys that one transaction can guard or write."""
        return self._limits.writes

    def statistics(self) -> CommitStatistics:
        """Returns the counters, which run from the start, and the number of transactions that are waiting now."""
        return replace(self._counters, waiting=self._waiting())

    def _waiting(self) -> int:
        return len(self._ordinary.waiting) + len(self._large.waiting)

    async def commit(self, transaction: Transaction) -> Committed:
        """Applies a transaction. Raises TransactionConflict, Unavailable, OutcomeUnknown or TooLarge."""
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
        """Sends queued transactions until it is cancelled.

        On cancellation, unsent transactions fail with Unavailable, and transactions that are still waiting
        for etcd's response fail with OutcomeUnknown.
        """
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
        # Retries go to the front of the queue, so that other transactions' conflicts can't starve them.
        queue.waiting[:0] = again

    def _reduce_limits(self, group: Group, error: TooLarge) -> Sequence[Pending]:
        """Halves the size of future groups after etcd has rejected one as too large.

        This happens if etcd's limits are lower than the configured ones. Returns the transactions to send
        again.
        """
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
        """Removes abandoned and expired transactions from the queue.

        A transaction is abandoned if its caller was cancelled. One that has waited too long fails with
        Unavailable.
        """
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
