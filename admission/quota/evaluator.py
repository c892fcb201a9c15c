"""Quota admission in batches: a decision and the write that it allows are one transaction.

Each write arrives as a *waiter*: a change, and a future for its outcome. Its caller holds the claim
of the written object. What remains to be claimed are the records on which the decision rests.

**Queues.** A write that touches no ledger (a status, a label, a profile) needs only its own object
and is committed at once. Metered writes of shoots wait in *queues*, one per set of ledgers. The
scheduler takes the queue of the oldest waiter and all queues that share a ledger with it, directly or
through others. It fills a batch in order of arrival, up to the size of one transaction, and tries to
claim all keys of the batch. It never waits for a claim: if a key is taken, the waiters stay queued
until keys are released. So nothing waits while it holds the claims of a batch, writers without a common
ledger never wait for each other, and a burst takes as few batches as there are commits.

Changes of bindings and quotas go alone, since their callers hold claims that shoots need.

**Starvation.** After `STARVING_SECONDS`, a waiter holds back younger shoots that need the same keys.
Callers of shoots hold nothing that others wait for, so this cannot deadlock. The waiter also queues
for the objects that it needs (`anti_starvation.py`), because their writers would otherwise keep
passing them to each other.

**A batch** takes these steps:

1. Read the newest value of every claimed key, once. If a binding now names other quotas than when the
   waiter was queued, plan the waiter again and queue it again.
2. Apply the changes in order of arrival to the running balances (`balances.py`). A refusal is final,
   whatever happens to the other changes. A dry run is checked but not entered.
3. Commit the objects and the ledgers, guarded by everything that any decision has read, refusals
   included. If there is nothing to write, confirm the refusals by a linearizable read: a refusal must
   not rest on a value that another replica has replaced.
4. After a conflict nothing has been written. A waiter whose own object has changed goes back to its
   caller, which starts the request over. The others are evaluated again on the values that the
   failed compare returned: `retries` times at once, then at random intervals until the timeout (504).

**Other replicas.** Two replicas that write one ledger without a pause each lose every second race, and
sometimes several in a row. So after a lost race a replica backs off for `BACK_OFF_SECONDS`: after each
commit it keeps the ledger claimed for about as long as a commit takes. Its requests gather meanwhile,
the other replica's transaction succeeds, and the new value arrives by the watch before the next batch is
evaluated. The two replicas then take turns.

**Bounds.** `workers` batches run at a time. After `timeout_seconds` a waiter that is in no batch is
withdrawn with a 504. One that is in a batch waits for the outcome of the transaction, which has a
deadline of its own, so nothing is charged after the client was told otherwise. The server's limit of
mutating requests in flight bounds the number of waiters.
"""

import asyncio
import itertools
import logging
import math
import random
from collections.abc import Callable
from dataclasses import replace

from admission.attributes import is_terminating
from admission.interface import FencingToken, ObjectWrite
from admission.object_counts import COUNT_LIMITS, CountLimits
from admission.quota.anti_starvation import claimable_objects, holding
from admission.quota.audit_annotations import note_refusal, note_write
from admission.quota.balances import Balances
from admission.quota.batch import AdmissionStatistics, Batch, BatchProcessor
from admission.quota.binding_change import BindingChange
from admission.quota.change import Change, RequestedChange
from admission.quota.counted_create import CountedCreate
from admission.quota.dependencies import Dependencies, RequiredKeys
from admission.quota.ledger_queues import LedgerQueues, Waiter
from admission.quota.object_size import check_size
from admission.quota.quota_change import QuotaChange
from admission.quota.request_change import RequestChange
from admission.quota.shoot_change import ShootChange
from admission.quota.unmetered_change import UnmeteredChange
from admission.quota.view_cache import ViewCache
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.meta import errors, trace
from apis.meta.histogram import QUEUE_SECONDS, Histogram
from apis.transactions.transaction import Committed, OutcomeUnknown, Snapshot, TooLarge, Unavailable
from apis.transactions.transactor import Transactor

log = logging.getLogger(__name__)

STARVING_SECONDS = 0.25
"""Many times the duration of a batch, and a fraction of the timeout."""


class QuotaEvaluator:
    """Implements `admission.interface.QuotaAdmission`. Nothing is admitted unless `run` is running."""

    def __init__(
        self,
        transactor: Transactor,
        dependencies: Dependencies,
        *,
        workers: int = 5,
        timeout_seconds: float = 10.0,
        retries: int = 3,
        max_object_bytes: int = 1536 * 1024,
        views: ViewCache | None = None,
        jitter: Callable[[], float] = random.random,
    ) -> None:
        self._transactor = transactor
        self._dependencies = dependencies
        self._views = views or ViewCache()
        self._workers = workers
        self._timeout = timeout_seconds
        self._max_object_bytes = max_object_bytes
        self._sequence = itertools.count()
        self._queues = LedgerQueues(transactor.max_operations)
        self._tasks: asyncio.TaskGroup | None = None
        self._stopped = asyncio.Event()
        self._running = 0
        self._is_scheduled = False
        self._freed = asyncio.Event()
        self._starving: dict[int, asyncio.Task[None] | None] = {}
        self._expired = 0
        self._expiry: asyncio.TimerHandle | None = None
        self._expiry_time = math.inf
        self.queue_seconds = Histogram(QUEUE_SECONDS)
        """How long the waiters of all batches had waited."""
        self._processor = BatchProcessor(
            transactor,
            dependencies,
            self._views,
            timeout_seconds=timeout_seconds,
            retries=retries,
            jitter=jitter,
        )
        transactor.on_release(self._wake)

    async def run(self) -> None:
        """Serve until `close`. Running batches are finished; queued waiters fail with Unavailable."""
        try:
            async with asyncio.TaskGroup() as tasks:
                self._tasks = tasks
                self._wake()
                await self._stopped.wait()
                self._tasks = None
                for task in self._starving.values():
                    if task is not None:
                        task.cancel()
        finally:
            self._tasks = None
            if self._expiry is not None:
                self._expiry.cancel()
            for waiter in self._queues.all_waiters():
                self._queues.leave(waiter)
                waiter.fail(Unavailable("the server is shutting down"))

    def close(self) -> None:
        self._stopped.set()

    def statistics(self) -> AdmissionStatistics:
        return replace(
            self._processor.statistics(), expired=self._expired, waiting=len(self._queues)
        )

    @property
    def batch_sizes(self) -> Histogram:
        return self._processor.batch_sizes

    @property
    def views(self) -> ViewCache:
        """For controllers, which create changes themselves."""
        return self._views

    async def admit(self, write: ObjectWrite) -> Committed | None:
        """See `QuotaAdmission.admit`."""
        trace.step("admission")
        attributes = write.attributes
        ends = attributes.obj is None or is_terminating(attributes.obj)
        if ends and attributes.resource.plural != "shoots":
            # A refusal names the users of the object, including the latest.
            await self._dependencies.references.catch_up()
        seen = Snapshot(write.key, write.stored)
        change = self._change_of(write)
        if isinstance(limits := attributes.relied_on.get(COUNT_LIMITS), CountLimits):
            change = CountedCreate(change, attributes, limits)
        # The store would refuse it, but only after other requests have waited for it.
        check_size(write, change.size_bytes, self._max_object_bytes)
        waiter = self._waiter(change, seen=seen, fencing_token=write.fencing_token)
        waiter.dry_run = attributes.dry_run
        waiter.trace = trace.current()
        try:
            committed = await self._decided(waiter)
        except errors.StatusError as refusal:
            note_refusal(refusal)
            raise
        finally:
            trace.step("transaction")
        note_write(write, waiter.required_keys.exclusive, committed)
        attributes.warnings.extend(change.warnings)
        return committed

    async def admit_change(
        self, change: Change, *, seen: Snapshot | None, fencing_token: FencingToken
    ) -> Committed | None:
        """Admit a controller's change, batched with those of clients.

        `seen` is the object that it writes, claimed by the caller; None if it only writes ledgers.
        Returns None if there was nothing to write. Raises like `admit`.
        """
        return await self._decided(self._waiter(change, seen=seen, fencing_token=fencing_token))

    def _waiter(
        self, change: Change, *, seen: Snapshot | None, fencing_token: FencingToken | None
    ) -> Waiter:
        loop = asyncio.get_running_loop()
        return Waiter(
            change,
            next(self._sequence),
            loop.time(),
            loop.create_future(),
            seen,
            fencing_token=fencing_token,
        )

    async def _decided(self, waiter: Waiter) -> Committed | None:
        waiter.required_keys = await self._plan(waiter)
        if waiter.required_keys.is_empty and waiter.seen is not None:
            return await self._write_alone(waiter, waiter.seen)
        if self._stopped.is_set():
            raise Unavailable("the server is shutting down")
        self._enqueue(waiter)
        try:
            return await waiter.outcome
        finally:
            if self._queues.leave(waiter):
                self._wake()

    def _change_of(self, write: ObjectWrite) -> RequestedChange:
        plural = write.attributes.resource.plural
        references = self._dependencies.references
        if plural == "shoots":
            return ShootChange(write, self._views)
        if plural == "quotas":
            return QuotaChange(write, self._views, references)
        if write.attributes.resource.kind in BINDING_PLURALS:
            return BindingChange(write, self._views, references)
        if plural == "quotarequests":
            return RequestChange(write)
        return UnmeteredChange(write)

    async def _plan(self, waiter: Waiter) -> RequiredKeys:
        known: dict[str, Snapshot] = {}
        required_keys = waiter.change.required_keys(known)
        while required_keys.missing:
            known.update(await self._transactor.newest(required_keys.missing))
            required_keys = waiter.change.required_keys(known)
        if waiter.fencing_token is not None:
            required_keys = replace(
                required_keys, shared=required_keys.shared | {waiter.fencing_token.key}
            )
        return required_keys

    async def _write_alone(self, waiter: Waiter, seen: Snapshot) -> Committed | None:
        balances = Balances({seen.key: seen}, self._views, self._dependencies)
        waiter.change.apply(balances, enter=not waiter.dry_run)
        transaction = balances.transaction()
        return await self._transactor.commit(transaction) if transaction is not None else None

    # -- waiting ---------------------------------------------------------------------------

    def _enqueue(self, waiter: Waiter) -> None:
        self._queues.enter(waiter)
        self._expire_at(waiter.since + self._timeout)
        self._wake()

    async def _queue_again(self, waiter: Waiter) -> None:
        try:
            waiter.required_keys = await self._plan(waiter)
        except Exception as error:  # noqa: BLE001 - it ends its own request, not the server
            waiter.fail(error)
        else:
            self._enqueue(waiter)
            # The timeout has no effect while a waiter is in a batch, so it may have passed.
            if asyncio.get_running_loop().time() - waiter.since > self._timeout:
                self._expire(waiter)

    def _expire_at(self, deadline: float) -> None:
        """All queued waiters share one timer, which is set for the earliest deadline."""
        if deadline < self._expiry_time:
            if self._expiry is not None:
                self._expiry.cancel()
            self._expiry_time = deadline
            self._expiry = asyncio.get_running_loop().call_at(deadline, self._expire_overdue)

    def _expire_overdue(self) -> None:
        # A timer can fire a little early.
        now = max(self._expiry_time, asyncio.get_running_loop().time())
        self._expiry, self._expiry_time = None, math.inf
        for waiter in self._queues.all_waiters():
            if waiter.since + self._timeout <= now:
                self._expire(waiter)
            else:
                self._expire_at(waiter.since + self._timeout)

    def _expire(self, waiter: Waiter) -> None:
        if self._queues.leave(waiter):
            self._wake()
            self._expired += 1
            waiter.fail(
                errors.timeout(
                    f"no admission decision within {self._timeout:g} seconds; nothing was stored", 1
                )
            )

    def _wake(self) -> None:
        self._freed.set()
        if not self._is_scheduled and self._tasks is not None and self._queues:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._schedule)

    # -- scheduling ------------------------------------------------------------------------

    def _schedule(self) -> None:
        self._is_scheduled = False
        now = asyncio.get_running_loop().time()
        reserved: set[str] = set()
        for head in self._queues.heads():
            if self._running >= self._workers or self._tasks is None:
                return
            if not self._queues.is_head(head):
                continue
            if (
                not head.change.goes_alone
                and reserved
                and not reserved.isdisjoint(head.required_keys.keys)
            ):
                continue
            batch = self._claim_batch(head)
            if batch is not None:
                self._running += 1
                self._tasks.create_task(self._run_batch(batch))
            elif now - head.since > STARVING_SECONDS:
                reserved |= head.required_keys.keys
                if head.sequence not in self._starving and claimable_objects(
                    head.required_keys.keys
                ):
                    holding_objects = self._tasks.create_task(self._prevent_starvation(head))
                    self._starving[head.sequence] = holding_objects

    def _claim_batch(self, head: Waiter, held: frozenset[str] = frozenset()) -> Batch | None:
        if head.change.goes_alone:
            return self._try([head], held)
        connected = self._queues.connected(head)
        batch = self._try(self._queues.oldest(connected), held)
        if batch is None and len(connected) > 1:
            batch = self._try(self._queues.oldest(connected[:1]), held)
        return batch

    async def _prevent_starvation(self, head: Waiter) -> None:
        """Claim the objects that the head needs, one by one, then run its batch while holding them."""
        try:
            required_keys = head.required_keys
            async with holding(self._transactor, required_keys.keys) as held:
                batch = await self._claim_rest(head, required_keys, held)
                self._starving[head.sequence] = None  # no longer to be cancelled
                if batch is not None:
                    await self._run_batch(batch)
        finally:
            del self._starving[head.sequence]

    async def _claim_rest(
        self, head: Waiter, required_keys: RequiredKeys, held: frozenset[str]
    ) -> Batch | None:
        """None if the head no longer waits, or needs other keys by now."""
        while head.is_queued and head.required_keys is required_keys:
            if self._running < self._workers:
                batch = self._claim_batch(head, held) or self._try([head], held)
                if batch is not None:
                    self._running += 1
                    return batch
            self._freed.clear()
            await self._freed.wait()
        return None

    def _try(self, waiters: list[Waiter], held: frozenset[str] = frozenset()) -> Batch | None:
        """Claim and dequeue. `held`: keys that the caller has claimed for the duration of the batch."""
        exclusive: frozenset[str] = frozenset().union(*(w.required_keys.exclusive for w in waiters))
        shared = frozenset().union(*(w.required_keys.shared for w in waiters)) - exclusive
        claim = self._transactor.try_claim(exclusive - held, shared - held)
        if claim is None:
            return None
        now = asyncio.get_running_loop().time()
        for waiter in waiters:
            self._queues.leave(waiter)
            self.queue_seconds.observe(now - waiter.since)
        return Batch(waiters, claim, exclusive | shared, exclusive)

    # -- a batch ---------------------------------------------------------------------------

    async def _run_batch(self, batch: Batch) -> None:
        try:
            await self._processor.decide(batch)
        except (Unavailable, OutcomeUnknown, TooLarge, errors.StatusError) as error:
            self._fail(batch, error)
        except Exception as error:  # a fault of one batch ends its requests, not the server
            log.exception("a batch of %d admissions failed", len(batch.waiters))
            self._fail(batch, error)
        finally:
            self._fail(batch, OutcomeUnknown("the server stopped while the write was under way"))
            batch.claim.release()
            self._running -= 1
            for waiter in batch.again:
                await self._queue_again(waiter)
            self._wake()

    @staticmethod
    def _fail(batch: Batch, error: BaseException) -> None:
        for waiter in batch.waiters:
            waiter.fail(error)
