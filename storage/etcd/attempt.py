"""Sends a group of the server's transactions to etcd, and determines whether it was applied.

The whole group is merged into a single etcd transaction, which is called a *Txn*. Each transaction has
*guards*, the revisions that it requires certain keys to have. They become the Txn's conditions, which etcd
calls *compares*. The full protocol is explained in `group_commit`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass

from apis.meta.backoff import Backoff
from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.transaction import (
    Corrupt,
    NoSpace,
    OutcomeUnknown,
    TooLarge,
    TransactionConflict,
    TransactionError,
    Unavailable,
)
from storage.etcd import records, wire
from storage.etcd.errors import Unanswered
from storage.etcd.guard_state import GuardState, mod_revision_in
from storage.etcd.store import EtcdStore, seen_write
from storage.etcd.txn_merging import Group, Pending, compare_write_id, fail
from storage.etcd.watch import RawRevision
from storage.interface import StorageError
from storage.restore_detection import RESTORED, SeenWrite

_FIRST_PAUSE_SECONDS = 0.02
_LONGEST_PAUSE_SECONDS = 1.0


class Epoch:
    """A key that lets a commit queue invalidate all the etcd transactions (Txns) that it has sent so far.

    Every Txn from the queue is conditional on this key being unchanged. Writing the key begins a new *epoch*.
    From then on, no earlier Txn can be applied, even if its request is still somewhere in the network.

    The key doesn't exist until it is first written. It is never deleted, because Txns that expected it to be
    absent would then become valid again. So each queue can leave a key of about 150 bytes behind.

    `name` is the full key in base64. `revision` is its mod_revision, or 0 while the key doesn't exist.
    """

    def __init__(self, store: EtcdStore, owner: str) -> None:
        self._store = store
        self.key = f"{INTERNAL}fences/{owner}"
        self.name = wire.b64(store.full_key(self.key))
        self.revision = 0

    async def bump(self, timeout_seconds: float) -> int:
        """Begins a new epoch and returns its revision. If it raises Unanswered or Unavailable, call it again.

        A lost response is harmless, because bumping twice has the same effect as bumping once. At worst, the
        next Txn expects an outdated revision. It then fails its compare, and the current revision is read.
        """
        put = b'{"key":"%b","value":"%b"}' % (self.name, wire.b64(records.empty(0, records.new_txn_id())))
        answer = await self._store.client.call("/kv/put", put, timeout_seconds=timeout_seconds)
        self.revision = self._store.observe(answer)
        return self.revision


@dataclass(frozen=True, slots=True)
class CommitTimeouts:
    """The timeouts that apply to commits.

    `attempt_seconds` limits a single request to etcd. `deadline_seconds` limits how long a transaction waits
    to be sent. It also limits how long the server keeps trying to find out whether a Txn was applied.
    """

    attempt_seconds: float
    deadline_seconds: float
    monotonic: Callable[[], float]


@dataclass(slots=True)
class CommitStatistics:
    """The counters of a `GroupCommit` since it started, and the current length of its queues."""

    transactions: int = 0
    """The number of Txns sent to etcd. There is one for each group of transactions."""
    operations: int = 0
    """The number of puts and deletes in the Txns that were sent."""
    failed_compares: int = 0
    lost_answers: int = 0
    committed: int = 0
    """The number of individual transactions that were applied."""
    conflicts: int = 0
    """The number of individual transactions that failed because a guarded key had changed."""
    waiting: int = 0


class Attempt:
    """A single attempt to commit a group of transactions to etcd.

    If it is unclear whether etcd applied the group, for example because the response was lost, the attempt
    keeps checking until it knows or the deadline passes. That holds up the queue, so it calls `on_pause`
    between checks to let queued transactions time out.
    """

    def __init__(
        self,
        store: EtcdStore,
        group: Group,
        *,
        txn_id: bytes,
        epoch: Epoch,
        counters: CommitStatistics,
        timeouts: CommitTimeouts,
        on_pause: Callable[[], None],
    ) -> None:
        self._store = store
        self._group = group
        self._txn_id = txn_id
        self._epoch = epoch
        self._counters = counters
        self._timeouts = timeouts
        self._on_pause = on_pause
        self._not_applied_until = 0
        """A revision up to which the Txn is known not to have been applied. It advances as events are read."""
        self._inapplicable_after = 0
        """The revision after which the Txn can no longer be applied, or 0 if that isn't known yet.

        At this revision, either a new epoch began, or a value that the Txn would replace was overwritten.
        """
        self._give_up_at = timeouts.monotonic() + timeouts.deadline_seconds
        self._known_write = store.restores.newest_write(group.guards)

    async def run(self) -> Sequence[Pending]:
        """Sends the group and sets the transactions' outcomes.

        Returns the transactions that must be sent again.

        Raises TooLarge if etcd rejects the request because of its size. In that case, no outcome has been
        set.
        """
        try:
            return await self._handle(await self._send())
        except TooLarge:
            raise
        except Unanswered as lost:
            self._counters.lost_answers += 1
            return await self._find_out(lost)
        except NoSpace as error:
            await self._handle_no_space(error, outstanding=False)
        except Corrupt as error:
            self._store.alarms.log_corruption()
            fail(self._group.members, Corrupt, str(error))
        except (TransactionError, StorageError) as error:
            fail(self._group.members, Unavailable, str(error))
        return ()

    def _fail_unknown(self, error: TransactionError | StorageError) -> None:
        fail(self._group.members, OutcomeUnknown, f"etcd's answer was lost: {error}")

    async def _send(self) -> wire.Message:
        """Sends the Txn once and returns etcd's response. Raises Unanswered, or the error that etcd reports."""
        await self._store.confirm_id()
        if not self._store.newest_revision:
            # This happens once per process. Searching from revision 0 would fail, because it is compacted.
            await self._store.current_revision()
        self._not_applied_until = max(self._store.newest_revision, *self._group.guards.values())
        write_id_compares: Sequence[bytes] = ()
        if self._known_write is not None:
            key, _, write_id = self._known_write
            write_id_compares = compare_write_id(wire.b64(self._store.full_key(key)), write_id)
        body = self._group.request(
            self._txn_id,
            epoch_name=self._epoch.name,
            epoch_revision=self._epoch.revision,
            write_id_compares=write_id_compares,
        )
        self._counters.transactions += 1
        self._counters.operations += len(self._group.written)
        return await self._store.client.call("/kv/txn", body, timeout_seconds=self._timeouts.attempt_seconds)

    async def _handle(self, answer: wire.Message) -> Sequence[Pending]:
        """Sets the transactions' outcomes from etcd's response, and returns the ones to resend. Raises Unavailable."""
        revision = self._store.observe(answer)
        if answer.get("succeeded"):
            if self._group.bumps_epoch:
                self._epoch.revision = revision
            self._succeed(revision)
            return ()
        self._counters.failed_compares += 1
        compared = self._epoch.revision
        try:
            revision, (epoch, *ranges) = await self._store.ranges((self._epoch.key, *self._group.guards))
        except Unavailable as error:
            return await self._find_out(error)
        self._epoch.revision = mod_revision_in(epoch)
        state = GuardState(self._group, epoch, ranges, compared_epoch=compared)
        guards = self._group.guards
        found = {key: seen_write(key, answer) for key, answer in zip(guards, ranges, strict=True)}
        if self._store.restores.guards_show_restore(guards, self._known_write, found, revision):
            raise Unavailable(RESTORED)
        if applied_at := state.applied_at(self._txn_id):
            self._succeed(applied_at)
            return ()
        inapplicable_after = state.inapplicable_after()
        # If the Txn was already inapplicable when it was sent, no copy was applied and no search is needed.
        if inapplicable_after is None or 0 < inapplicable_after <= self._not_applied_until:
            return await self._raise_conflicts(state.moved, revision)
        self._inapplicable_after = inapplicable_after
        reason = Unavailable("another copy of the write may have been applied")
        return await self._find_out(reason, lambda: self._raise_conflicts(state.moved, revision))

    def _succeed(self, revision: int) -> None:
        self._counters.committed += len(self._group.members)
        for member, committed in self._group.committed(revision):
            for key, record in committed.records.items():
                write_id = records.write_id_of(records.write_id(record.position, self._txn_id))
                self._store.restores.learn(SeenWrite(key, revision, write_id))
            if not member.outcome.done():
                member.outcome.set_result(committed)

    async def _raise_conflicts(self, found: Mapping[str, wire.Message], revision: int) -> Sequence[Pending]:
        """Fails each transaction that required a key in `found` to be unchanged, and returns the others.

        `found` contains the keys that have changed, as read at `revision`. The failed transactions get a
        TransactionConflict as their outcome. This method doesn't raise it, but can raise Unavailable or
        StorageError, so only call it once the Txn is known not to have been applied.
        """
        moved = await self._store.snapshots(found, revision)
        again = []
        for member in self._group.members:
            concerned = moved.keys() & member.transaction.guards.keys()
            if concerned:
                self._counters.conflicts += 1
                if not member.outcome.done():
                    conflict = TransactionConflict({key: moved[key] for key in concerned}, revision)
                    member.outcome.set_exception(conflict)
            else:
                again.append(member)
        return again

    async def _find_out(
        self,
        error: TransactionError | StorageError,
        if_not_applied: Callable[[], Awaitable[Sequence[Pending]]] | None = None,
    ) -> Sequence[Pending]:
        """Handles an unclear response by finding out whether the Txn was applied.

        Returns the transactions to send again, which depend on what happened to the Txn:

        * If it was applied, its transactions succeed, and the result is empty.
        * If it wasn't, all of its transactions are returned. The caller can override this by passing the
          function `if_not_applied`, which then computes the result.
        * If the outcome can't be determined, the transactions fail with OutcomeUnknown,
          and the result is empty.
        """
        backoff = Backoff(_FIRST_PAUSE_SECONDS, _LONGEST_PAUSE_SECONDS)
        pause_seconds = backoff.next() if if_not_applied is None else 0.0
        while self._timeouts.monotonic() <= self._give_up_at:
            self._on_pause()
            await asyncio.sleep(pause_seconds)
            pause_seconds = backoff.next()
            try:
                applied_at = await self._search_history()
            except NoSpace as full:
                await self._handle_no_space(full, outstanding=True)
                return ()
            except (Unanswered, Unavailable) as failure:
                error = failure
            except StorageError as failure:
                error = failure
                break
            else:
                if applied_at:
                    self._succeed(applied_at)
                    return ()
                return await if_not_applied() if if_not_applied else self._group.members
        self._fail_unknown(error)
        return ()

    async def _search_history(self) -> int:
        """Ensures that the Txn can no longer be applied, and then searches etcd's events for it.

        Returns the revision at which it was applied, or 0 if it wasn't. A repeated call continues where the
        previous one stopped. Raises Unanswered or Unavailable. Raises Expired if the events have been
        compacted, in which case the outcome can't be determined.
        """
        seconds = self._timeouts.attempt_seconds
        if not self._inapplicable_after:
            self._inapplicable_after = await self._epoch.bump(seconds)
        try:
            async with asyncio.timeout(seconds), aclosing(self._store.raw_events(self._not_applied_until)) as revisions:
                async for revision in revisions:
                    if self._is_of_this_txn(revision):
                        return revision[0]
                    self._not_applied_until = revision[0]
                    if revision[0] >= self._inapplicable_after:
                        return 0
        except TimeoutError as error:
            raise Unavailable("etcd's events did not come in time") from error
        raise Unavailable("etcd's events ended")

    def _is_of_this_txn(self, revision: RawRevision) -> bool:
        """Returns whether the events in `revision` were written by this Txn.

        Every value that a Txn writes contains the Txn's ID, so checking one value is enough.
        """
        _, events = revision
        for event in events:
            if event.get("type") != "DELETE":
                return records.txn_id_of(wire.value_of(event["kv"])) == self._txn_id
        return False

    async def _handle_no_space(self, full: NoSpace, *, outstanding: bool) -> None:
        """Determines the Txn's outcome after etcd has responded with "database space exceeded".

        The error doesn't prove that the Txn failed, because etcd applies the write that fills the database
        and still returns this error. So the keys are read, and the transactions succeed if a value contains
        the Txn's ID. Otherwise they fail with NoSpace.

        `outstanding` is true if the Txn's own response was lost, and the error came from the later attempt to
        invalidate the Txn. The Txn could then still be applied, so the transactions fail with OutcomeUnknown
        instead of NoSpace.
        """
        self._store.alarms.raised()
        try:
            _, (epoch, *ranges) = await self._store.ranges((self._epoch.key, *self._group.guards))
        except (TransactionError, StorageError) as error:
            self._fail_unknown(error)
            return
        compared = self._epoch.revision
        self._epoch.revision = mod_revision_in(epoch)
        state = GuardState(self._group, epoch, ranges, compared_epoch=compared)
        applied_at = state.applied_at(self._txn_id)
        if applied_at:
            self._succeed(applied_at)
        elif outstanding:
            self._fail_unknown(full)
        else:
            fail(self._group.members, NoSpace, str(full))
