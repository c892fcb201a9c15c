"""Queues the API requests that are waiting for admission, and decides which of them share a batch.

Requests share a queue if they write the same ledgers. This module does no I/O. `scheduler.py` explains the rules.
"""

import asyncio
import itertools
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field

from admission.interface import FencingToken
from admission.quota.batching.write_rate import WriteRate
from admission.quota.dependencies import RequiredKeys
from admission.quota.ledgers.spending_ledgers import idle_spending_keys
from admission.quota.write_rules.change import Change
from apis.meta.storage.transaction import Committed, Snapshot
from apis.meta.trace import Trace

MAX_BATCH_BYTES = 1_000_000
"""The maximum total size of the objects in a batch, in bytes.

The transaction must stay within etcd's limit of 1.5 MiB, even after base64 encoding and with the ledgers
added.
"""

_UNDIVIDED = 4
"""A queue of up to this many requests is never split, because a second transaction would cost more than it gains."""

LedgerSet = frozenset[str]
"""The keys of the ledgers that every request in one queue writes."""


@dataclass(slots=True, eq=False)
class Waiter:
    """An API request or controller change that is waiting for quota admission.

    `seen` is the stored state of the object. The caller has read and locked that object. `seen` is None if
    the change only writes ledgers. `needs_own_batch` is set if the waiter was in a batch that the store
    refused as too large. `is_provisional` is set if the client will try again, so that a refusal doesn't count.
    """

    change: Change
    sequence: int
    since: float
    outcome: asyncio.Future[Committed | None]
    seen: Snapshot | None = None
    dry_run: bool = False
    fencing_token: FencingToken | None = None
    required_keys: RequiredKeys = field(default_factory=RequiredKeys)
    is_queued: bool = False
    is_overdue: bool = False
    refusal: Exception | None = None
    needs_own_batch: bool = False
    is_provisional: bool = False
    trace: Trace | None = None

    def settle(self, result: Committed | None) -> None:
        if not self.outcome.done():
            self.outcome.set_result(result)

    def fail(self, error: BaseException) -> None:
        if not self.outcome.done():
            self.outcome.set_exception(error)


class LedgerQueues:
    """The requests that are waiting for admission, grouped by the ledgers that they write.

    `max_operations` limits the size of a batch. One transaction may contain that many comparisons, and that
    many writes.
    """

    def __init__(self, max_operations: int, write_rate: WriteRate) -> None:
        self._write_rate = write_rate
        self._max_operations = max_operations
        self._queues: dict[LedgerSet, deque[Waiter]] = {}
        self._queues_by_ledger: dict[str, set[LedgerSet]] = {}
        """Maps each ledger to the keys of the queues in `_queues` that write it."""
        self._alone: dict[int, Waiter] = {}

    def __len__(self) -> int:
        return len(self._alone) + sum(len(queue) for queue in self._queues.values())

    def __bool__(self) -> bool:
        return bool(self._queues or self._alone)

    def all_waiters(self) -> list[Waiter]:
        return [*self._alone.values(), *itertools.chain.from_iterable(self._queues.values())]

    def enter(self, waiter: Waiter) -> None:
        waiter.is_queued = True
        if waiter.change.goes_alone:
            self._alone[waiter.sequence] = waiter
            return
        queue = waiter.required_keys.exclusive
        if queue not in self._queues:
            self._queues[queue] = deque()
            for key in queue:
                self._queues_by_ledger.setdefault(key, set()).add(queue)
        self._queues[queue].append(waiter)

    def leave(self, waiter: Waiter) -> bool:
        """Removes a request from its queue.

        Returns False if it isn't queued, because it is in a batch or already decided.
        """
        if not waiter.is_queued:
            return False
        waiter.is_queued = False
        if waiter.change.goes_alone:
            del self._alone[waiter.sequence]
            return True
        queue = waiter.required_keys.exclusive
        self._queues[queue].remove(waiter)
        if not self._queues[queue]:
            del self._queues[queue]
            for key in queue:
                self._queues_by_ledger[key].discard(queue)
                if not self._queues_by_ledger[key]:
                    del self._queues_by_ledger[key]
        return True

    def first_waiters(self) -> list[Waiter]:
        """Returns the first request in each queue, plus all requests that need a batch of their own, in order."""
        waiters = [*self._alone.values(), *(queue[0] for queue in self._queues.values())]
        if self._write_rate.is_congested:
            return sorted(waiters, key=self._finish_time)
        return sorted(waiters, key=lambda waiter: waiter.sequence)

    def _finish_time(self, waiter: Waiter) -> float:
        return self._write_rate.finish_time(waiter.required_keys.exclusive, waiter.since)

    def _in_order(self, ledger_sets: Iterable[LedgerSet]) -> list[Waiter]:
        """Returns the requests in these queues, oldest first.

        During congestion, each queue's requests stay together instead, so that they share one write of their ledgers.
        """
        queues = [self._queues[ledgers] for ledgers in ledger_sets]
        if self._write_rate.is_congested:
            queues.sort(key=lambda queue: self._finish_time(queue[0]))
            return list(itertools.chain.from_iterable(queues))
        return sorted(itertools.chain.from_iterable(queues), key=lambda waiter: waiter.sequence)

    def is_first(self, waiter: Waiter) -> bool:
        """Returns whether a request is still first in its queue, or is still waiting for a batch of its own."""
        if waiter.change.goes_alone:
            return waiter.sequence in self._alone
        queue = self._queues.get(waiter.required_keys.exclusive)
        return queue is not None and queue[0] is waiter

    def connected(self, first: Waiter) -> list[LedgerSet]:
        """Returns the queue of the request `first`, followed by all connected queues.

        Two queues are connected if they share a ledger, either directly or through other queues.
        """
        own = first.required_keys.exclusive
        found = [own]
        seen = {own}
        for queue in found:  # the list grows during the loop
            for key in queue:
                joined = self._queues_by_ledger[key] - seen
                seen |= joined
                found.extend(joined)
        return found

    def oldest(self, queues: Iterable[LedgerSet], last_batch: int) -> list[Waiter]:
        """Chooses the requests for the next batch.

        It takes the first ones that fit into one transaction, and at least one.

        It also keeps batches similar in size. `last_batch` is the size of the previous batch, and the new
        batch is at most `(queued requests + last_batch) / 2`.
        """
        ordered = self._in_order(queues)
        chosen: list[Waiter] = []
        keys: set[str] = set()
        size = 0
        for waiter in ordered[: max(_UNDIVIDED, (len(ordered) + last_batch + 1) // 2)]:
            size += waiter.change.size_bytes
            if not waiter.required_keys.exclusive <= keys:
                keys.update(idle_spending_keys(waiter.required_keys.exclusive))
            keys |= waiter.required_keys.exclusive
            keys |= waiter.required_keys.shared
            full = len(chosen) + 1 + len(keys) > self._max_operations
            if chosen and (full or size > MAX_BATCH_BYTES or waiter.needs_own_batch):
                break
            chosen.append(waiter)
            if waiter.needs_own_batch:
                break
        return chosen
