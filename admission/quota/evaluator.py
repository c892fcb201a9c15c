"""Quota admission in batches: a decision and the write that it allows are one transaction.

Each write arrives as a *waiter*: a change, and a future for its outcome. Its caller holds the lock
of the written object. The batch locks the other records on which the decision depends.

A write that touches no ledger (a status, a label, a profile) needs only its own object
and is committed at once. Every other write waits until `scheduler.py` has put it into a batch and locked
the keys of that batch. If the write is the first charged one in its namespace, the evaluator first finds the
quotas that select the namespace (`selection.py`).

**A batch** takes these steps:

1. Read the newest value of every locked key, once. If a binding or namespace now has other quotas than when
   the waiter was queued, plan the waiter again and queue it again.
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
commit it keeps the ledger locked for about as long as a commit takes. Its requests gather meanwhile,
the other replica's transaction succeeds, and the new value arrives by the watch before the next batch is
evaluated. The two replicas then take turns.
"""

import asyncio
import itertools
import random
from collections.abc import Callable
from dataclasses import replace

from admission.interface import FencingToken, ObjectWrite
from admission.quota.audit_annotations import note_refusal, note_write
from admission.quota.balances import Balances
from admission.quota.batch import BatchProcessor
from admission.quota.charged_kind import ChargedKinds
from admission.quota.dependencies import Dependencies, ReferenceIndex, RequiredKeys
from admission.quota.queues import Waiter
from admission.quota.scheduler import BatchScheduler
from admission.quota.view_cache import ViewCache
from admission.quota.write_rules.binding_change import BindingChange
from admission.quota.write_rules.change import Change, ObjectChange, check_size
from admission.quota.write_rules.charge_path import ChargePath, UnresolvedError
from admission.quota.write_rules.charged_change import ChargedChange
from admission.quota.write_rules.correction_change import CorrectionChange
from admission.quota.write_rules.object_counts import COUNT_LIMITS, CountedCreate, CountLimits
from admission.quota.write_rules.protection import ends_protection
from admission.quota.write_rules.quota_change import QuotaChange
from admission.quota.write_rules.request_change import RequestChange
from apis.garden.v1beta1.correction import CORRECTION
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.meta import errors, trace
from apis.meta.storage.transaction import Committed, Snapshot
from apis.meta.storage.transactor import Transactor


def change_of(
    write: ObjectWrite, kinds: ChargedKinds, views: ViewCache, references: ReferenceIndex
) -> ObjectChange:
    resource = write.attributes.resource
    if resource.plural in kinds:
        return ChargedChange(write, kinds[resource.plural], views)
    if resource.kind in BINDING_PLURALS:
        return BindingChange(write, views, kinds)
    if resource.plural == "quotas":
        return QuotaChange(write, references)
    if resource.plural == CORRECTION.plural and write.stored is None and write.attributes.obj:
        return CorrectionChange(write, write.attributes.obj)
    return RequestChange(write) if resource.plural == "quotarequests" else ObjectChange(write)


class QuotaEvaluator:
    """Implements `admission.interface.QuotaAdmission`. Nothing is admitted unless `run` is running."""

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
            transactor,
            dependencies,
            self.views,
            timeout_seconds=timeout_seconds,
            retries=retries,
            jitter=jitter,
        )
        self._scheduler = BatchScheduler(
            transactor,
            self._processor,
            self._plan,
            workers=workers,
            timeout_seconds=timeout_seconds,
        )

    async def run(self) -> None:
        """Serves until `close`. Running batches then finish; queued waiters fail with Unavailable."""
        await self._scheduler.run()

    def close(self) -> None:
        self._scheduler.close()

    @property
    def waiting(self) -> int:
        """The number of writes that wait for a batch."""
        return self._scheduler.waiting

    async def admit(self, write: ObjectWrite) -> Committed | None:
        """Implements `QuotaAdmission.admit`."""
        trace.step("admission")
        attributes = write.attributes
        if ends_protection(attributes) and attributes.resource.plural not in self.kinds:
            # A refusal names the users of the object, including the latest.
            await self._dependencies.references.catch_up()
        seen = Snapshot(write.key, write.stored)
        change: ObjectChange | CountedCreate
        change = change_of(write, self.kinds, self.views, self._dependencies.references)
        charged = change if isinstance(change, ChargedChange) else None
        path = charged.path if charged is not None and charged.uses_ledgers else None
        if isinstance(limits := attributes.relied_on.get(COUNT_LIMITS), CountLimits):
            change = CountedCreate(change, attributes, limits)
        # The store would refuse it, but only after other requests have waited for it.
        check_size(write, change.size_bytes, self._max_object_bytes)
        waiter = self._waiter(change, seen=seen, fencing_token=write.fencing_token)
        waiter.dry_run = attributes.dry_run
        waiter.trace = trace.current()
        try:
            committed = await self._resolved(waiter, path)
        except errors.StatusError as refusal:
            note_refusal(refusal)
            self._record_refusal(write, charged, refusal)
            raise
        finally:
            trace.step("transaction")
        note_write(write, self.kinds, waiter.required_keys.exclusive, committed)
        attributes.warnings.extend(change.warnings)
        self._record_refusal(write, charged, None)
        return committed

    def _record_refusal(
        self, write: ObjectWrite, change: ChargedChange | None, outcome: errors.StatusError | None
    ) -> None:
        """Records a client's request that has exceeded a quota. A batch can't, since it may be evaluated again."""
        if change is None or write.attributes.dry_run or write.fencing_token is not None:
            return
        if (excess := change.excess(outcome)) is not None:
            self._dependencies.record_refusal(write.attributes, excess)

    async def admit_change(
        self,
        change: Change,
        *,
        seen: Snapshot | None,
        fencing_token: FencingToken,
        path: ChargePath | None = None,
    ) -> Committed | None:
        """Admits a controller's change, batched with those of clients.

        `seen` is the object that it writes, locked by the caller; None if it only writes ledgers.
        A change that charges an object passes its `path`. Returns None if there was nothing to write.
        Raises the same errors as `admit`.
        """
        waiter = self._waiter(change, seen=seen, fencing_token=fencing_token)
        return await self._resolved(waiter, path)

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

    async def _resolved(self, waiter: Waiter, path: ChargePath | None) -> Committed | None:
        """Decides a waiter, with a new selection for its namespace if it needs one (`selection.py`)."""
        if path is None:
            return await self._decided(waiter)
        loop = asyncio.get_running_loop()
        attempt = waiter
        while True:
            path.resolution = await self._dependencies.namespaces.for_write(
                path.namespace, creates=path.creates, again=attempt is not waiter
            )
            try:
                return await self._decided(attempt)
            except UnresolvedError:
                if loop.time() > waiter.since + self._timeout:
                    raise
            finally:
                waiter.required_keys = attempt.required_keys
            # A copy, since the batch may still hold the waiter, and fails it when it ends.
            attempt = replace(waiter, outcome=loop.create_future())

    async def _decided(self, waiter: Waiter) -> Committed | None:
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
            required_keys = replace(
                required_keys, shared=required_keys.shared | {waiter.fencing_token.key}
            )
        return required_keys

    async def _write_alone(self, waiter: Waiter, seen: Snapshot) -> Committed | None:
        balances = Balances({seen.key: seen}, self.views, self._dependencies)
        waiter.change.apply(balances, enter=not waiter.dry_run)
        transaction = balances.transaction()
        return await self._transactor.commit(transaction) if transaction is not None else None
