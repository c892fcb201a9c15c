"""Admits API requests against quotas in batches.

A decision and the write that it allows are one etcd transaction.

Each request becomes a *waiter*, which consists of the requested change and a future for its outcome. The
caller holds the lock on the object being written. The batch locks the other records that the
decision depends on.

Some requests affect no ledger, such as an update of a label or of a CloudProfile. They need only their own object,
and are committed immediately. Every other request waits until `scheduler.py` has put it into a batch and locked
that batch's keys. For the first charged request in a namespace, the evaluator first finds the quotas that select
the namespace (`selection.py`).

**A batch** goes through these steps:

1. Read the latest value of every locked key, once. If different quotas now apply to a waiter's object than
   when it was queued, the waiter needs different keys. Put it back into the queue.
2. Apply the changes to the running balances (`balances.py`) in order of arrival. A refusal is final, whatever
   happens to the other changes. A dry run is checked, but doesn't change the balances.
3. Commit the objects and the ledgers, on condition that every value that was read is unchanged. This includes
   the values that led to a refusal. If there is nothing to write, confirm the refusals with a linearizable
   read, because a refusal must not be based on a value that another replica has replaced.
4. If there is a conflict, nothing has been written. A waiter whose own object has changed is returned to its
   caller, which restarts the request. The others are evaluated again with the values that the failed
   transaction returned. The first `retries` attempts are immediate, and later ones follow at random intervals
   until the timeout (504).

Replicas that write the same ledger avoid most conflicts by taking turns (`replica_turns.py`).
"""

import asyncio
import itertools
import random
from collections.abc import Callable
from dataclasses import replace

from admission.interface import FencingToken, ObjectWrite
from admission.quota.audit_annotations import note_refusal, note_write
from admission.quota.batching.batch import BatchProcessor
from admission.quota.batching.queues import Waiter
from admission.quota.batching.scheduler import BatchScheduler
from admission.quota.charged_kind import ChargedKinds
from admission.quota.dependencies import Dependencies, ReferenceIndex, RequiredKeys
from admission.quota.ledgers.balances import Balances
from admission.quota.ledgers.spending_ledgers import idle_spending_keys
from admission.quota.model.view_cache import ViewCache
from admission.quota.write_rules.binding_change import BindingChange
from admission.quota.write_rules.booking_change import BookingChange
from admission.quota.write_rules.change import Change, ObjectChange, check_size
from admission.quota.write_rules.charge_path import ChargePath, UnresolvedError
from admission.quota.write_rules.charged_change import ChargedChange
from admission.quota.write_rules.correction_change import CorrectionChange
from admission.quota.write_rules.correction_undo import CorrectionUndo
from admission.quota.write_rules.object_counts import COUNT_LIMITS, CountedCreate
from admission.quota.write_rules.protection import ends_protection
from admission.quota.write_rules.quota_change import QuotaChange
from admission.quota.write_rules.quota_move import QuotaMove
from admission.quota.write_rules.request_change import RequestChange
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.reports.correction import CORRECTION
from apis.meta import errors, trace
from apis.meta.request_cost import TICKET
from apis.meta.storage.transaction import Committed, Snapshot
from apis.meta.storage.transactor import Transactor

_Lookup = ChargePath | QuotaMove | BookingChange


def change_of(write: ObjectWrite, kinds: ChargedKinds, views: ViewCache, references: ReferenceIndex) -> ObjectChange:
    resource = write.attributes.resource
    if resource.plural in kinds:
        return ChargedChange(write, kinds[resource.plural], views)
    if resource.kind in BINDING_PLURALS:
        return BindingChange(write, views, kinds)
    if resource.plural == "quotas":
        return QuotaChange(write, references)
    if resource.plural == CORRECTION.plural and write.stored is None and write.attributes.obj:
        correction = write.attributes.obj
        rule = CorrectionUndo if "undoes" in correction["spec"] else CorrectionChange
        return rule(write, correction)
    return RequestChange(write) if resource.plural == "quotarequests" else ObjectChange(write)


def _lookup_of(change: ObjectChange) -> _Lookup | None:
    """Returns the part of a change that depends on what a batch can't search for, or None if nothing does."""
    if isinstance(change, BookingChange):
        return change
    if isinstance(change, ChargedChange) and change.uses_ledgers:
        return change.path
    return change.move if isinstance(change, QuotaChange) else None


def _stored_bytes(waiter: Waiter, committed: Committed) -> int:
    """Returns how many bytes a request has added to etcd, without the other objects in its batch.

    A ledger counts in full for each request that changed it.
    """
    if waiter.change.goes_alone:
        return committed.stored_bytes((*committed.records, *committed.deleted))
    ledgers = waiter.required_keys.exclusive
    return committed.stored_bytes({waiter.change.key, *ledgers, *idle_spending_keys(ledgers)})


class QuotaEvaluator:
    """Checks API requests against quotas and commits them.

    It implements `admission.interface.FinalAdmission`.

    Batches are only processed while the `run` method is running.
    """

    def __init__(
        self,
        transactor: Transactor,
        dependencies: Dependencies,
        kinds: ChargedKinds,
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
        self.kinds = kinds
        self.views = views or ViewCache()
        self._max_object_bytes = max_object_bytes
        self._timeout = timeout_seconds
        self._sequence = itertools.count()
        self._processor = BatchProcessor(
            transactor, dependencies, self.views, timeout_seconds=timeout_seconds, retries=retries, jitter=jitter
        )
        self._scheduler = BatchScheduler(
            transactor, self._processor, self._plan, workers=workers, timeout_seconds=timeout_seconds
        )

    async def run(self) -> None:
        """Processes batches until `close` is called.

        Batches that are already running then finish, and queued requests fail with Unavailable.
        """
        await self._scheduler.run()

    def close(self) -> None:
        self._scheduler.close()

    @property
    def waiting(self) -> int:
        """The number of requests that are waiting for a batch."""
        return self._scheduler.waiting

    async def admit(self, write: ObjectWrite) -> Committed | None:
        """Checks a request against the quotas and commits it. See `FinalAdmission.admit` for details."""
        trace.step("admission")
        attributes = write.attributes
        object_change = await self._prepare(write)
        charged = object_change if isinstance(object_change, ChargedChange) else None
        count_limits = attributes.relied_on.get(COUNT_LIMITS)
        change = CountedCreate(object_change, attributes, count_limits) if count_limits else object_change
        # The store would also refuse an oversized object, but only after other requests had waited for it.
        check_size(write, change.size_bytes, self._max_object_bytes)
        waiter = self._waiter(change, seen=Snapshot(write.key, write.stored), fencing_token=write.fencing_token)
        waiter.dry_run = attributes.dry_run
        waiter.is_provisional = charged is not None and charged.is_provisional
        waiter.trace = trace.current()
        try:
            committed = await self._look_up_and_decide(waiter, _lookup_of(object_change))
        except errors.StatusError as refusal:
            if not waiter.is_provisional:
                note_refusal(refusal)
                self._record_refusal(write, charged, refusal)
            raise
        finally:
            trace.step("transaction")
        if committed is not None:
            TICKET.get().charge(lambda: _stored_bytes(waiter, committed))
        note_write(write, self.kinds, waiter.required_keys.exclusive, committed)
        attributes.warnings.extend((*attributes.effects, *change.warnings))
        self._record_refusal(write, charged, None)
        return committed

    async def _prepare(self, write: ObjectWrite) -> ObjectChange:
        """Returns the change for a request, after reading what a batch can't read under its locks."""
        attributes = write.attributes
        if ends_protection(attributes) and attributes.resource.plural not in self.kinds:
            # A refusal lists the objects that use this one, and the list should include the most recent ones.
            await self._dependencies.references.catch_up()
        return change_of(write, self.kinds, self.views, self._dependencies.references)

    def _record_refusal(
        self, write: ObjectWrite, change: ChargedChange | None, outcome: errors.StatusError | None
    ) -> None:
        """Adds a client's request to the refusal log if the request exceeded a quota.

        A batch may be evaluated more than once. To record each request only once, this is done after the
        batch has finished.
        """
        if change is None or write.attributes.dry_run or write.fencing_token is not None:
            return
        if (excess := change.excess(outcome)) is not None:
            self._dependencies.record_refusal(write.attributes, excess)

    async def admit_change(
        self, change: Change, *, seen: Snapshot | None, fencing_token: FencingToken, path: ChargePath | None = None
    ) -> Committed | None:
        """Commits a controller's change. It goes through the same batches as the requests from clients.

        `seen` is the stored state of the object to be written, which the caller must have locked. It is None
        if the change writes no object, but only stored sums (ledgers). If the change charges an object,
        `path` is required, and finds the quotas to charge. Returns None if there was nothing to write, and
        raises the same errors as `admit`.
        """
        waiter = self._waiter(change, seen=seen, fencing_token=fencing_token)
        return await self._look_up_and_decide(waiter, path)

    def _waiter(self, change: Change, *, seen: Snapshot | None, fencing_token: FencingToken | None) -> Waiter:
        loop = asyncio.get_running_loop()
        return Waiter(
            change, next(self._sequence), loop.time(), loop.create_future(), seen, fencing_token=fencing_token
        )

    async def _look_up_and_decide(self, waiter: Waiter, subject: _Lookup | None) -> Committed | None:
        """Admits or refuses a request.

        If necessary, it first looks up the quotas that select the request's namespace, the tree in which a quota
        moves, or the month that a Correction is for.
        """
        if subject is None:
            return await self._decide(waiter)
        loop = asyncio.get_running_loop()
        attempt = waiter
        while True:
            if isinstance(subject, QuotaMove):
                subject.selectors = await self._dependencies.namespaces.selectors()
            elif isinstance(subject, BookingChange):
                await subject.look_up(self._dependencies)
            else:
                subject.resolution = await self._dependencies.namespaces.for_write(
                    subject.namespace, creates=subject.creates, again=attempt is not waiter
                )
            try:
                return await self._decide(attempt)
            except UnresolvedError:
                if loop.time() > waiter.since + self._timeout:
                    raise
            finally:
                waiter.required_keys = attempt.required_keys
            # Retry with a copy, because the batch may still refer to the waiter, and will fail it when the
            # batch ends.
            attempt = replace(waiter, outcome=loop.create_future())

    async def _decide(self, waiter: Waiter) -> Committed | None:
        waiter.required_keys = await self._plan(waiter)
        if waiter.required_keys.is_empty and waiter.seen is not None:
            return await self._write_alone(waiter, waiter.seen)
        return await self._scheduler.submit(waiter)

    async def _plan(self, waiter: Waiter) -> RequiredKeys:
        known: dict[str, Snapshot] = {}
        required_keys = waiter.change.required_keys(known)
        while required_keys.missing:
            known.update(await self._transactor.newest(required_keys.missing))
            required_keys = waiter.change.required_keys(known)
        if waiter.fencing_token is not None:
            required_keys = replace(required_keys, shared=required_keys.shared | {waiter.fencing_token.key})
        return required_keys

    async def _write_alone(self, waiter: Waiter, seen: Snapshot) -> Committed | None:
        balances = Balances({seen.key: seen}, self.views, self._dependencies)
        waiter.change.apply(balances, enter=not waiter.dry_run)
        transaction = balances.transaction()
        return await self._transactor.commit(transaction) if transaction is not None else None
