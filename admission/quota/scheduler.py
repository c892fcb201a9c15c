"""Decides which waiters share a batch, and when it runs. A waiter is a write awaiting admission.

**Queues.** Charged writes wait in *queues*, one per set of ledgers. The scheduler takes the queue
of the oldest waiter and all queues that share a ledger with it, directly or through others. It fills
a batch in order of arrival, up to the size of one transaction, and tries to lock all keys of the
batch. If a key is taken, the waiters stay queued until keys are released. So nothing waits while it
holds the locks of a batch, writers without a common ledger never wait for each other, and a burst
needs few batches.

**Even batches.** Clients that wait for their answers fall into two groups: the server reads the requests
of one while etcd commits the batch of the other. Nothing would even out a split of 1 to 99, at which server
and etcd wait for each other. So a batch is at most half as large as the queue and the last batch added up.

Changes of bindings and quotas go alone, since their callers hold locks that charged writes need.

**Starvation.** After `STARVING_SECONDS`, a waiter holds back younger charged writes that need the
same keys. Their callers hold nothing that others wait for, so this cannot deadlock. Writers of a
binding or quota could still starve it, by passing the object's lock to each other without a pause.
So it also queues like a writer for each object that it needs, in the lock order (see `Transactor`).

**Bounds.** `workers` batches run at a time. After `timeout_seconds` a waiter that is in no batch is
withdrawn with a 504. One that is in a batch waits for the outcome of the transaction, which has a
deadline of its own, so nothing is charged after the client was told otherwise. The server's limit on
mutating requests in flight bounds the number of waiters.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from contextlib import AsyncExitStack
from itertools import accumulate
from operator import mul

from admission.quota.batch import Batch, BatchProcessor
from admission.quota.dependencies import RequiredKeys
from admission.quota.queues import LedgerQueues, Waiter
from apis.garden.storage_keys import parse_object_key
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.meta import errors, metrics
from apis.meta.storage.transaction import Committed, OutcomeUnknown, TooLarge, Unavailable
from apis.meta.storage.transactor import Transactor

log = logging.getLogger(__name__)

STARVING_SECONDS = 0.25
"""The wait after which a waiter holds back younger ones: many batches long, and a fraction of the timeout."""

QUEUE_NAME = "admission_quota_controller"
"""The name of this queue in the metrics of kube-apiserver."""

_QUEUE_ADDS = metrics.counter(
    "workqueue_adds_total",
    "Number of API requests that quota admission added to a batch.",
    ("name",),
    stability="BETA",
).labels(QUEUE_NAME)
_QUEUE_DURATION = metrics.histogram(
    "workqueue_queue_duration_seconds",
    "Time that an API request waited for its batch, in seconds.",
    ("name",),
    buckets=list(accumulate([10] * 9, mul, initial=1e-8)),  # with client-go's rounding errors
    stability="BETA",
).labels(QUEUE_NAME)
_EXPIRED = metrics.counter(
    "quotaapi_admission_expired_total",
    "Number of API requests that timed out in the quota admission queue (504).",
)

_LOCK_ORDER = (*sorted(BINDING_PLURALS.values()), "cloudprofiles", "quotas")


def _lockable_objects(keys: Iterable[str]) -> list[str]:
    """Returns the keys of the objects that clients' writes lock, in the lock order."""
    ranked = (
        (_LOCK_ORDER.index(parsed[0]), key)
        for key in keys
        if (parsed := parse_object_key(key)) and parsed[0] in _LOCK_ORDER
    )
    return [key for _, key in sorted(ranked)]


class BatchScheduler:
    """Forms and runs batches. `plan` finds the keys of a waiter that a batch hands back."""

    def __init__(
        self,
        transactor: Transactor,
        processor: BatchProcessor,
        plan: Callable[[Waiter], Awaitable[RequiredKeys]],
        *,
        workers: int,
        timeout_seconds: float,
    ) -> None:
        self._transactor = transactor
        self._processor = processor
        self._plan = plan
        self._workers = workers
        self._timeout = timeout_seconds
        self._queues = LedgerQueues(transactor.max_operations)
        self._tasks: asyncio.TaskGroup | None = None
        self._stopped = asyncio.Event()
        self._running = 0
        self._last_batch = 0
        self._is_scheduled = False
        self._freed = asyncio.Event()
        self._starving: dict[int, asyncio.Task[None] | None] = {}

        transactor.on_release(self._wake)

    async def run(self) -> None:
        """Runs batches until `close`. Queued waiters then fail with Unavailable."""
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
            for waiter in self._queues.all_waiters():
                self._queues.leave(waiter)
                waiter.fail(Unavailable("the server is shutting down"))

    def close(self) -> None:
        self._stopped.set()

    @property
    def waiting(self) -> int:
        """The number of queued writes."""
        return len(self._queues)

    async def submit(self, waiter: Waiter) -> Committed | None:
        """Queues a planned waiter and waits for its outcome. Raises like `QuotaAdmission.admit`."""
        if self._stopped.is_set():
            raise Unavailable("the server is shutting down")
        self._enqueue(waiter)
        loop = asyncio.get_running_loop()
        expiry = loop.call_at(waiter.since + self._timeout, self._expire, waiter)
        try:
            return await waiter.outcome
        finally:
            expiry.cancel()
            if self._queues.leave(waiter):
                self._wake()

    def _enqueue(self, waiter: Waiter) -> None:
        self._queues.enter(waiter)
        self._wake()

    async def _queue_again(self, waiter: Waiter) -> None:
        try:
            waiter.required_keys = await self._plan(waiter)
        except Exception as error:  # noqa: BLE001 - it ends its own request, not the server
            waiter.fail(error)
        else:
            self._enqueue(waiter)
            # The timeout has no effect while a waiter is in a batch, so it may have passed.
            if waiter.is_overdue:
                self._expire(waiter)

    def _expire(self, waiter: Waiter) -> None:
        waiter.is_overdue = True
        if self._queues.leave(waiter):
            self._wake()
            _EXPIRED.inc()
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

    def _schedule(self) -> None:
        self._is_scheduled = False
        instant = asyncio.get_running_loop().time()
        reserved: set[str] = set()
        for head in self._queues.heads():
            if self._running >= self._workers or self._tasks is None:
                return
            if not self._queues.is_head(head):
                continue
            keys = head.required_keys.keys
            if not head.change.goes_alone and not reserved.isdisjoint(keys):
                continue
            batch = self._lock_batch(head)
            if batch is not None:
                self._running += 1
                self._tasks.create_task(self._run_batch(batch))
            elif instant - head.since > STARVING_SECONDS:
                reserved |= keys
                if head.sequence not in self._starving and _lockable_objects(keys):
                    task = self._tasks.create_task(self._prevent_starvation(head))
                    self._starving[head.sequence] = task

    def _lock_batch(self, head: Waiter, held: frozenset[str] = frozenset()) -> Batch | None:
        if head.change.goes_alone:
            return self._try([head], held)
        connected = self._queues.connected(head)
        batch = self._try(self._queues.oldest(connected, self._last_batch), held)
        if batch is None and len(connected) > 1:
            batch = self._try(self._queues.oldest(connected[:1], self._last_batch), held)
        return batch

    async def _prevent_starvation(self, head: Waiter) -> None:
        """Locks the objects that the head needs, one by one, and runs its batch while holding them."""
        try:
            required_keys = head.required_keys
            held = _lockable_objects(required_keys.keys)
            async with AsyncExitStack() as locks:
                for key in held:
                    await locks.enter_async_context(self._transactor.lock_object(key))
                batch = await self._lock_rest(head, required_keys, frozenset(held))
                self._starving[head.sequence] = None  # no longer to be cancelled
                if batch is not None:
                    await self._run_batch(batch)
        finally:
            del self._starving[head.sequence]

    async def _lock_rest(
        self, head: Waiter, required_keys: RequiredKeys, held: frozenset[str]
    ) -> Batch | None:
        """Locks the other keys. Returns None if the head no longer waits, or needs other keys by now."""
        while head.is_queued and head.required_keys is required_keys:
            if self._running < self._workers:
                batch = self._lock_batch(head, held) or self._try([head], held)
                if batch is not None:
                    self._running += 1
                    return batch
            self._freed.clear()
            await self._freed.wait()
        return None

    def _try(self, waiters: list[Waiter], held: frozenset[str] = frozenset()) -> Batch | None:
        """Locks and dequeues a batch, if possible. The caller has locked the keys in `held` already."""
        exclusive: frozenset[str] = frozenset().union(*(w.required_keys.exclusive for w in waiters))
        shared = frozenset().union(*(w.required_keys.shared for w in waiters)) - exclusive
        lock = self._transactor.try_lock(exclusive - held, shared - held)
        if lock is None:
            return None
        instant = asyncio.get_running_loop().time()
        for waiter in waiters:
            self._queues.leave(waiter)
            _QUEUE_DURATION.observe(instant - waiter.since)
        _QUEUE_ADDS.inc(len(waiters))
        self._last_batch = len(waiters)
        return Batch(waiters, lock, exclusive | shared, exclusive)

    async def _run_batch(self, batch: Batch) -> None:
        try:
            await self._processor.decide(batch)
        except (Unavailable, OutcomeUnknown, TooLarge, errors.StatusError) as error:
            self._fail(batch, error)
        except Exception as error:  # a fault of one batch ends its requests, not the server
            log.exception("a batch of %d admissions failed", len(batch.waiters))
            self._fail(batch, error)
        finally:
            self._fail(
                batch, OutcomeUnknown("the server stopped while the change was being stored")
            )
            batch.lock.release()
            self._running -= 1
            for waiter in batch.again:
                await self._queue_again(waiter)
            self._wake()

    @staticmethod
    def _fail(batch: Batch, error: BaseException) -> None:
        for waiter in batch.waiters:
            waiter.fail(error)
