"""In-process locks on storage keys, which keep concurrent writers from conflicting with each other.

Conflicts between replicas are detected by the compares in etcd transactions. Within one process, such
conflicts are avoidable, so a writer locks keys before it reads them. It takes an exclusive lock on the keys
that it writes, and a shared lock on the keys that it only requires to be unchanged.

There are two ways to lock. `lock_object` waits for a single key. `try_lock` never waits, and takes either all
of its keys or none. `apis.meta.storage.transactor.Transactor` describes the lock order
that prevents deadlocks.

*No starvation.* While a task is waiting for a key in `lock_object`, `try_lock` fails for that key. So no new
locks are taken on the key, and the existing ones are eventually released. The task that releases the last one
hands the key directly to the first waiter. Callers of `try_lock` have no such guarantee. So if a batch of API
requests has waited too long, its scheduler (`admission.quota`) switches to `lock_object`.

*Cancellation.* A task that is cancelled while it is waiting leaves the queue. If it has already been handed
the key but hasn't run yet, the key goes to the next waiter. In both cases, nothing stays locked.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager


class LockTable[Ticket]:
    """Tracks which keys are locked and who is waiting for them, independently of asyncio.

    A ticket is an opaque value that identifies a waiter. The table maintains these invariants:

    * No key is locked both exclusively and in shared mode.
    * A key that has waiters is locked.
    * Every count of shared locks is positive, and no queue is empty.
    """

    def __init__(self) -> None:
        self._exclusive: set[str] = set()
        self._shared: dict[str, int] = {}
        self._waiting: dict[str, deque[Ticket]] = {}

    def try_acquire(self, key: str) -> bool:
        """Locks `key` exclusively if it is free. Returns whether the lock was acquired."""
        if key in self._exclusive or key in self._shared:
            return False
        self._exclusive.add(key)
        return True

    def wait(self, key: str, ticket: Ticket) -> None:
        """Adds a waiter to the queue for `key`. Call this only after `try_acquire` has returned False."""
        self._waiting.setdefault(key, deque()).append(ticket)

    def withdraw(self, key: str, ticket: Ticket) -> bool:
        """Removes a waiter from the queue for `key`, if it is still queued.

        Returns True if, as a result, `try_lock` can now take a shared lock on the key.
        """
        queue = self._waiting.get(key)
        if queue is None or ticket not in queue:
            return False
        queue.remove(ticket)
        if queue:
            return False
        del self._waiting[key]
        return key in self._shared

    def try_lock(self, exclusive: Collection[str], shared: Collection[str]) -> bool:
        """Locks either all of the keys or none. The two collections must be disjoint and contain no duplicates."""
        held = self._exclusive
        shared_counts = self._shared
        waiting = self._waiting
        if any(key in held or key in shared_counts or key in waiting for key in exclusive):
            return False
        if any(key in held or key in waiting for key in shared):
            return False
        held.update(exclusive)
        for key in shared:
            shared_counts[key] = shared_counts.get(key, 0) + 1
        return True

    def release(self, exclusive: Collection[str], shared: Collection[str]) -> list[tuple[str, Ticket]]:
        """Releases the keys, and returns a (key, ticket) pair for each key that was handed to a waiter."""
        served: list[tuple[str, Ticket]] = []
        for key in exclusive:
            if key in self._waiting:
                served.append((key, self._next(key)))
            else:
                self._exclusive.remove(key)
        for key in shared:
            left = self._shared[key] - 1
            if left:
                self._shared[key] = left
                continue
            del self._shared[key]
            if key in self._waiting:
                self._exclusive.add(key)
                served.append((key, self._next(key)))
        return served

    def _next(self, key: str) -> Ticket:
        queue = self._waiting[key]
        ticket = queue.popleft()
        if not queue:
            del self._waiting[key]
        return ticket

    def statistics(self) -> dict[str, int]:
        """Returns the numbers of exclusively locked keys, shared keys, and waiters."""
        return {
            "exclusive": len(self._exclusive),
            "shared": len(self._shared),
            "waiting": sum(len(queue) for queue in self._waiting.values()),
        }


Waiter = asyncio.Future[None]


class BatchLock:
    """The keys that one call of `Locks.try_lock` has locked."""

    def __init__(self, locks: Locks, exclusive: Collection[str], shared: Collection[str]) -> None:
        self._locks: Locks | None = locks
        self._exclusive = exclusive
        self._shared = shared

    def release(self) -> None:
        locks = self._locks
        self._locks = None
        if locks is not None:
            locks.release(self._exclusive, self._shared)


class Locks:
    """The locking methods of `apis.meta.storage.transactor.Transactor`, for one event loop."""

    def __init__(self) -> None:
        self.table: LockTable[Waiter] = LockTable()
        self._listeners: list[Callable[[], None]] = []
        self._announced = False

    @asynccontextmanager
    async def lock_object(self, key: str) -> AsyncIterator[None]:
        if not self.table.try_acquire(key):
            await self._wait(key)
        try:
            yield
        finally:
            self.release((key,), ())

    def try_lock(self, exclusive: Collection[str], shared: Collection[str]) -> BatchLock | None:
        """Locks either all of the keys or none. A key that appears in both collections is locked exclusively."""
        exclusive = frozenset(exclusive)
        shared = frozenset(shared) - exclusive
        if not self.table.try_lock(exclusive, shared):
            return None
        return BatchLock(self, exclusive, shared)

    def on_release(self, listener: Callable[[], None]) -> None:
        self._listeners.append(listener)

    async def _wait(self, key: str) -> None:
        """Waits in the queue for `key`, and returns once the caller holds the lock."""
        waiter: Waiter = asyncio.get_running_loop().create_future()
        self.table.wait(key, waiter)
        try:
            await waiter
        except asyncio.CancelledError:
            if waiter.done() and not waiter.cancelled():
                self.release((key,), ())
            elif self.table.withdraw(key, waiter):
                self._announce()
            raise

    def release(self, exclusive: Collection[str], shared: Collection[str]) -> None:
        served = self.table.release(exclusive, shared)
        while served:
            key, waiter = served.pop()
            if waiter.cancelled():
                # The waiting task was cancelled but hasn't run yet. When it does, it is no longer in the
                # queue.
                served += self.table.release((key,), ())
            else:
                waiter.set_result(None)
        self._announce()

    def _announce(self) -> None:
        """Schedules a call to the release listeners, at most once per iteration of the event loop."""
        if self._listeners and not self._announced:
            self._announced = True
            asyncio.get_running_loop().call_soon(self._call_listeners)

    def _call_listeners(self) -> None:
        self._announced = False
        for listener in self._listeners:
            listener()
