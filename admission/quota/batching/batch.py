"""Checks one batch of API requests against the quotas, and commits the admitted ones in one transaction.

`evaluator.py` gives an overview of the steps.
"""

import asyncio
import itertools
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from admission.interface import FencingToken
from admission.quota.batching.queues import Waiter
from admission.quota.batching.replica_turns import Turns
from admission.quota.dependencies import Dependencies
from admission.quota.ledgers.balances import Balances
from admission.quota.ledgers.spending_ledgers import idle_spending_keys
from admission.quota.model.selection import Selectors
from admission.quota.model.spending import MAX_CLOCK_LAG
from admission.quota.model.view_cache import ViewCache
from admission.quota.write_rules.charge_path import UnresolvedError
from admission.quota.write_rules.object_counts import count_objects
from apis.garden.storage_keys import SELECTORS
from apis.meta import errors, metrics
from apis.meta.storage.transaction import Committed, Snapshot, TooLarge, TransactionConflict
from apis.meta.storage.transactor import Lock, Transactor

log = logging.getLogger(__name__)

MAX_PAUSE_SECONDS = 0.05
"""The maximum base length of the pause before a retry. Locks are held meanwhile, so it must stay short."""

_CLOCK_BEHIND = metrics.counter(
    "quotaapi_ledger_clock_behind_total",
    "Number of batches that found a ledger's timestamp more than a minute ahead of this replica's "
    "clock. It stays at 0 unless a clock is wrong.",
)
_BATCHES = metrics.counter(
    "quotaapi_admission_batches_total", "Number of quota admission batches that were committed or confirmed."
)
_BATCH_SIZE = metrics.histogram(
    "quotaapi_admission_batch_size",
    "Number of API requests in each batch that was committed or confirmed.",
    buckets=(1, 2, 4, 8, 16, 32, 64, 128, 256),
)
_ADMITTED = metrics.counter(
    "quotaapi_admission_admitted_total", "Number of API requests that quota admission admitted."
)
_REFUSED = metrics.counter("quotaapi_admission_refused_total", "Number of API requests that quota admission refused.")
_CONFLICTS = metrics.counter(
    "quotaapi_admission_conflicts_total",
    "Number of batches that were evaluated again because another replica had updated the same quota.",
)


@dataclass(slots=True)
class Batch:
    """A group of waiting requests that are checked against the quotas and committed together.

    `keys` are the storage keys that the batch has locked with `lock`. The batch can read all of them, but
    must only write the ones in `exclusive`.

    `again` collects the requests that must go back into the queue. The scheduler first checks again which
    keys each of them needs. `ledger_bytes` has the size of each ledger that the batch has stored, by key,
    and `ledger_revisions` has its new revision.
    """

    waiters: list[Waiter]
    lock: Lock
    keys: frozenset[str]
    exclusive: frozenset[str]
    again: list[Waiter] = field(default_factory=list)
    ledger_bytes: Mapping[str, int] = field(default_factory=dict)
    ledger_revisions: Mapping[str, int] = field(default_factory=dict)


class BatchProcessor:
    """Evaluates batches, commits the admitted changes, and reports the outcome to each waiting request."""

    def __init__(
        self,
        transactor: Transactor,
        dependencies: Dependencies,
        views: ViewCache,
        *,
        timeout_seconds: float,
        retries: int,
        jitter: Callable[[], float],
    ) -> None:
        self._transactor = transactor
        self._dependencies = dependencies
        self._views = views
        self._timeout = timeout_seconds
        self._retries = retries
        self._jitter = jitter
        self._turns = Turns(transactor)
        self._commit_seconds = 0.005

    async def decide(self, batch: Batch) -> None:
        """Admits or refuses each request in the batch.

        Requests that must be requeued are moved to `batch.again`.

        If this method raises an error, the error applies to all requests that have no outcome yet.
        """
        for waiter in batch.waiters:
            if waiter.trace is not None:
                waiter.trace.step("wait for the batch")
        clock = asyncio.get_running_loop().time
        began = clock()
        deadline = began + self._timeout
        for attempt in itertools.count():
            if attempt > self._retries:
                if clock() > deadline:
                    break
                await self._turns.ask(batch.keys, began)
                await asyncio.sleep(self._pause_seconds())
            if await self._attempt(batch):
                return
            await self._return_stale(batch)
        raise errors.timeout(
            f"other replicas kept updating the quota's usage for {self._timeout:g} seconds; nothing was stored", 1
        )

    async def offer_turn(self, batch: Batch) -> None:
        """Lets another replica write the ledgers of a decided batch, if it competes for them (`replica_turns`)."""
        await self._turns.offer(batch.ledger_revisions, self._commit_seconds)

    async def _attempt(self, batch: Batch) -> bool:
        """Reads, evaluates and commits the batch once. Returns False if the values that it read were outdated."""
        snapshots = dict(await self._transactor.newest([*batch.keys, *idle_spending_keys(batch.keys)]))
        self._requeue_changed(batch, snapshots)
        if not batch.waiters:
            return True
        counts = await count_objects(waiter.change for waiter in batch.waiters)
        reads_selectors = SELECTORS in batch.keys and SELECTORS not in batch.exclusive
        selectors = await self._dependencies.namespaces.selectors() if reads_selectors else None
        balances, faults = self._evaluate(batch, snapshots, counts, selectors)
        if faults:
            revisions = {key: snapshot.mod_revision for key, snapshot in snapshots.items()}
            if not await self._transactor.confirm(revisions):
                return False
            self._fail_faulty(batch, faults)
        if not batch.waiters:
            return True
        return await self._commit(batch, balances)

    async def _commit(self, batch: Batch, balances: Balances) -> bool:
        """Commits the admitted changes, and reports the outcome to each request in the batch.

        If there is nothing to write, it only confirms that the decisions were based on current data. Returns
        False if the data was outdated, in which case the batch must be evaluated again.
        """
        clock = asyncio.get_running_loop().time
        _CLOCK_BEHIND.inc(balances.clock_lag > MAX_CLOCK_LAG)
        transaction = balances.transaction()
        try:
            if transaction is None:
                if not await self._transactor.confirm(balances.guards):
                    return False
                self._settle(batch, None)
                return True
            started = clock()
            self._settle(batch, await self._transactor.commit(transaction))
        except TransactionConflict as lost:
            _CONFLICTS.inc()
            self._turns.mark_contended(lost.current)
            return False
        except TooLarge:
            if len(batch.waiters) == 1:
                raise
            self._split(batch)
            return True
        self._commit_seconds = clock() - started
        return True

    def _pause_seconds(self) -> float:
        return min(self._commit_seconds, MAX_PAUSE_SECONDS) * (1 + self._jitter())

    @staticmethod
    def _requeue_changed(batch: Batch, snapshots: Mapping[str, Snapshot]) -> None:
        """Moves a request to `batch.again` if it turns out to need a key that the batch has not locked."""
        stay = []
        for waiter in batch.waiters:
            required_keys = waiter.change.required_keys(snapshots)
            # A quota that was recreated with the other scope may have to be written, although it was locked
            # as shared.
            held = required_keys.exclusive <= batch.exclusive and required_keys.shared <= batch.keys
            if held and not required_keys.missing:
                stay.append(waiter)
                continue
            batch.again.append(waiter)
        batch.waiters = stay

    def _evaluate(
        self, batch: Batch, snapshots: dict[str, Snapshot], counts: Mapping[str, int], selectors: Selectors | None
    ) -> tuple[Balances, dict[Waiter, Exception]]:
        """Applies every change in the batch, and returns the resulting balances and any unexpected errors.

        If a change fails unexpectedly, it may have been partly applied. So the evaluation starts over and
        leaves that change out. Such a failure has two possible causes. A ledger may be corrupt, or this
        replica may have seen another replica's write for one key but not yet for another. The caller asks
        the store to find out which it is.
        """
        for waiter in batch.waiters:
            if waiter.seen is not None:
                snapshots[waiter.seen.key] = waiter.seen
        faults: dict[Waiter, Exception] = {}
        while True:
            batch.waiters = [waiter for waiter in batch.waiters if not waiter.outcome.done()]
            balances = Balances(snapshots, self._views, self._dependencies)
            balances.object_counts.update(counts)
            balances.selectors = selectors
            for waiter in batch.waiters:
                if waiter in faults:
                    continue
                waiter.refusal = None
                try:
                    if waiter.fencing_token is not None:
                        _check_fencing_token(balances, waiter.fencing_token)
                    waiter.change.apply(balances, enter=not waiter.dry_run)
                except errors.StatusError as refusal:
                    waiter.refusal = refusal
                except Exception as fault:  # noqa: BLE001 - a corrupt ledger must not stop others
                    faults[waiter] = fault
                    break
            else:
                return balances, faults

    @staticmethod
    def _fail_faulty(batch: Batch, faults: Mapping[Waiter, Exception]) -> None:
        """Fails the requests whose changes raised unexpected errors, and removes them from the batch."""
        for waiter, fault in faults.items():
            log.error("cannot account for %s", waiter.change.key, exc_info=fault)
            waiter.fail(fault)
        batch.waiters = [waiter for waiter in batch.waiters if waiter not in faults]

    def _settle(self, batch: Batch, committed: Committed | None) -> None:
        _BATCHES.inc()
        _BATCH_SIZE.observe(len(batch.waiters))
        if committed is not None:
            ledgers = {*batch.exclusive, *idle_spending_keys(batch.exclusive)}
            batch.ledger_bytes = {key: committed.stored_bytes((key,)) for key in ledgers}
            batch.ledger_revisions = dict.fromkeys(ledgers & committed.records.keys(), committed.revision)
        for waiter in batch.waiters:
            if waiter.refusal is not None:
                is_repeated = waiter.is_provisional or isinstance(waiter.refusal, UnresolvedError)
                _REFUSED.inc(not is_repeated)
                waiter.fail(waiter.refusal)
            else:
                _ADMITTED.inc(0 if waiter.dry_run else 1)
                waiter.settle(None if waiter.dry_run else committed)

    async def _return_stale(self, batch: Batch) -> None:
        """Removes a request from the batch if someone else has changed the request's object in the meantime.

        Such a request fails with TransactionConflict, which makes its caller start over.
        """
        own = await self._transactor.newest([waiter.seen.key for waiter in batch.waiters if waiter.seen is not None])
        stay = []
        for waiter in batch.waiters:
            seen = waiter.seen
            if seen is None or own[seen.key].mod_revision == seen.mod_revision:
                stay.append(waiter)
            else:
                waiter.fail(TransactionConflict({seen.key: own[seen.key]}, 0))
        batch.waiters = stay

    @staticmethod
    def _split(batch: Batch) -> None:
        """Requeues the requests so that each gets a batch of its own.

        This is called when the store has refused the whole batch as too large.
        """
        for waiter in batch.waiters:
            waiter.needs_own_batch = True
        batch.again.extend(batch.waiters)
        batch.waiters = []


def _check_fencing_token(balances: Balances, fencing_token: FencingToken) -> None:
    """Raises a 503 error if this replica is no longer the leader.

    It also makes the transaction conditional on the leader's key, so the commit fails if the leader changes
    later.
    """
    record = balances.read(fencing_token.key)
    if record is None or record.mod_revision != fencing_token.mod_revision:
        raise errors.service_unavailable("this replica is no longer the leader", 1)
