"""Decides which waiters share a batch, and when each batch runs.

A *waiter* is a request that is waiting for admission.

**Queues.** A *charged request* is one that changes the usage of a Shoot or a claim. Such requests share a queue if
they write the same ledgers. The scheduler takes the queue of the oldest waiter, and all queues that share a ledger
with it, directly or transitively. It fills a batch in order of arrival, up to the size of one transaction, and
tries to lock all of the batch's keys. If a key is already locked, the waiters stay queued until keys are released.
As a result, nothing waits while holding a batch's locks, requests without a common ledger never wait for each
other, and a burst needs only a few batches.

**Even batch sizes.** Clients that wait for their responses fall into two groups. While etcd commits the batch
of one group, the server reads the requests of the other. If the groups were split 1 to 99, the server and
etcd would keep waiting for each other, and nothing would even out the split. So a batch is at most half the
combined size of the queue and the previous batch.

Changes to bindings and quotas get a batch of their own, because their callers hold locks that charged
requests need.

**Starvation.** After `STARVING_SECONDS`, a waiter blocks newer charged requests that need the same keys. This
cannot deadlock, because the newer requests hold no locks that others are waiting for. Clients that keep
updating a binding or quota could still starve the waiter, because that object's lock can pass from one client
to the next without ever being free. So the waiter also waits in line for the locks of the objects that it
needs. Like every other writer, it takes them in a fixed order: bindings, then CloudProfiles, then quotas.

**Write rate.** If ledgers are stored too fast, workers pause, and the order of the queues changes (`write_rate.py`).

**Bounds.** At most `workers` batches run at a time. After `timeout_seconds`, a waiter that is not in a batch
fails with a 504. A waiter that is in a batch waits for the outcome of the transaction, which has its own
deadline. This way, nothing is charged after the client has been told that the request failed. The number of
waiters is bounded by the server's limits on mutating requests in flight.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable
from contextlib import AsyncExitStack
from itertools import accumulate
from operator import mul

from admission.quota.batching.batch import Batch, BatchProcessor
from admission.quota.batching.queues import LedgerQueues, Waiter
from admission.quota.batching.write_rate import WriteRate
from admission.quota.dependencies import RequiredKeys
from apis.garden.storage_keys import parse_object_key
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.meta import errors, metrics
from apis.meta.storage.transaction import Committed, OutcomeUnknown, TooLarge, Unavailable
from apis.meta.storage.transactor import Transactor

log = logging.getLogger(__name__)

STARVING_SECONDS = 0.25
"""How long a request waits before it blocks newer requests for the same keys.

This is the duration of many batches, but only a fraction of the timeout.
"""

QUEUE_NAME = "admission_quota_controller"
"""The name that kube-apiserver uses for this queue in its metrics."""

_QUEUE_ADDS = metrics.counter(
    "workqueue_adds_total", "Number of API requests that quota admission added to a batch.", ("name",), stability="BETA"
).labels(QUEUE_NAME)
_QUEUE_DURATION = metrics.histogram(
    "workqueue_queue_duration_seconds",
    "Time that an API request waited for its batch, in seconds.",
    ("name",),
    buckets=list(accumulate([10] * 9, mul, initial=1e-8)),  # reproduces client-go's rounding errors
    stability="BETA",
).labels(QUEUE_NAME)
_EXPIRED = metrics.counter(
    "quotaapi_admission_expired_total", "Number of API requests that timed out in the quota admission queue (504)."
)

_LOCK_ORDER = (*sorted(BINDING_PLURALS.values()), "cloudprofiles", "quotas")


def _lockable_objects(keys: Iterable[str]) -> list[str]:
    """Returns the keys of the bindings, cloud profiles and quotas in `keys`.

    Client requests lock these objects too. The result is sorted in the order in which the keys must be
    locked.
    """
    ranked = (
        (_LOCK_ORDER.index(parsed[0]), key)
        for key in keys
        if (parsed := parse_object_key(key)) and parsed[0] in _LOCK_ORDER
    )
    return [key for _, key in sorted(ranked)]


class BatchScheduler:
    """Groups waiting requests into batches, and runs the batches.

    `plan` determines the storage keys that a request needs. The scheduler calls it whenever a request has to
    go back into the queue, because its keys may have changed.
    """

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
        self._write_rate = WriteRate()
        self._queues = LedgerQueues(transactor.max_operations, self._write_rate)
        self._tasks: asyncio.TaskGroup | None = None
        self._stopped = asyncio.Event()
        self._running = 0
        self._last_batch = 0
        self._is_scheduled = False
        self._freed = asyncio.Event()
        self._starving: dict[int, asyncio.Task[None] | None] = {}

        transactor.on_release(self._wake)

    async def run(self) -> None:
        """Runs batches until `close` is called. Requests that are still queued then fail with Unavailable."""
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
        """The number of queued requests."""
        return len(self._queues)

    async def submit(self, waiter: Waiter) -> Committed | None:
        """Queues a request whose `required_keys` are already set, and waits for its outcome.

        Raises the same errors as `FinalAdmission.admit`.
        """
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
                errors.timeout(f"no admission decision within {self._timeout:g} seconds; nothing was stored", 1)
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
        for first in self._queues.first_waiters():
            if self._running >= self._workers or self._tasks is None:
                return
            if not self._queues.is_first(first):
                continue
            keys = first.required_keys.keys
            if not first.change.goes_alone and not reserved.isdisjoint(keys):
                continue
            batch = self._lock_batch(first)
            if batch is not None:
                self._running += 1
                self._tasks.create_task(self._run_batch(batch))
            elif instant - first.since > STARVING_SECONDS:
                reserved |= keys
                if first.sequence not in self._starving and _lockable_objects(keys):
                    task = self._tasks.create_task(self._prevent_starvation(first))
                    self._starving[first.sequence] = task

    def _lock_batch(self, first: Waiter, held: frozenset[str] = frozenset()) -> Batch | None:
        if first.change.goes_alone:
            return self._try([first], held)
        connected = self._queues.connected(first)
        batch = self._try(self._queues.oldest(connected, self._last_batch), held)
        if batch is None and len(connected) > 1:
            batch = self._try(self._queues.oldest(connected[:1], self._last_batch), held)
        return batch

    async def _prevent_starvation(self, first: Waiter) -> None:
        """Runs a batch for a request that has waited too long.

        Normally, the scheduler only takes locks that are free. Here it waits in line for the lock of each
        object that the request needs, so that other writers can't keep overtaking the request.
        """
        try:
            required_keys = first.required_keys
            held = _lockable_objects(required_keys.keys)
            async with AsyncExitStack() as locks:
                for key in held:
                    await locks.enter_async_context(self._transactor.lock_object(key))
                batch = await self._lock_rest(first, required_keys, frozenset(held))
                self._starving[first.sequence] = None  # from here on, shutdown must not cancel this task
                if batch is not None:
                    await self._run_batch(batch)
        finally:
            del self._starving[first.sequence]

    async def _lock_rest(self, first: Waiter, required_keys: RequiredKeys, held: frozenset[str]) -> Batch | None:
        """Waits until the rest of a request's keys can be locked, and returns its batch.

        `held` are the keys that are already locked.

        Returns None if the request is no longer queued, or now needs different keys.
        """
        while first.is_queued and first.required_keys is required_keys:
            if self._running < self._workers:
                batch = self._lock_batch(first, held) or self._try([first], held)
                if batch is not None:
                    self._running += 1
                    return batch
            self._freed.clear()
            await self._freed.wait()
        return None

    def _try(self, waiters: list[Waiter], held: frozenset[str] = frozenset()) -> Batch | None:
        """Tries to lock all keys that `waiters` need.

        On success, it takes the waiters out of the queues and returns them as a batch.

        Returns None if someone else has locked one of the keys. The caller has already locked the keys in
        `held`.
        """
        exclusive: frozenset[str] = frozenset().union(*(queued.required_keys.exclusive for queued in waiters))
        shared = frozenset().union(*(queued.required_keys.shared for queued in waiters)) - exclusive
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
        except Exception as error:  # a failing batch must only fail its requests, not the server
            log.exception("a batch of %d admissions failed", len(batch.waiters))
            self._fail(batch, error)
        finally:
            self._fail(batch, OutcomeUnknown("the server stopped while the change was being stored"))
            self._pause_worker(batch)  # Other ledgers can use the worker during another replica's turn.
            try:
                await self._processor.offer_turn(batch)
            finally:
                batch.lock.release()
            for waiter in batch.again:
                await self._queue_again(waiter)
            self._wake()

    def _pause_worker(self, batch: Batch) -> None:
        """Frees the worker of a finished batch as soon as the write rate allows it."""
        loop = asyncio.get_running_loop()
        if seconds := self._write_rate.record(batch.ledger_bytes, loop.time()):
            loop.call_later(seconds, self._free_worker)
        else:
            self._free_worker()

    def _free_worker(self) -> None:
        self._running -= 1
        self._wake()

    @staticmethod
    def _fail(batch: Batch, error: BaseException) -> None:
        for waiter in batch.waiters:
            waiter.fail(error)
