"""Applies the lifetime of a quota to the clusters that exist when it is set or shortened.

The transaction that shortens a lifetime also stores a work item (`admission.quota.write_rules.quota_change`), as does one
that gives a quota with a lifetime to a binding with shoots. This controller looks for work items, and gives
every shoot that lives too long an earlier expiration. Then it removes the item. So a crash or a change of
leader loses nothing, and a lifetime that nobody changes affects no cluster.

* Shoots that are created or updated later get their expiration from admission, which guards the quotas.
* If a user has set a later expiration since the lifetime was shortened, it stays: a sponsor wants it. etcd's
  history shows what it was at the revision of the work item. If that revision is compacted, which takes at
  least five minutes, the shoot is treated like the others.
* If admission refuses to shorten some shoots, the item stays, and this leader tries only those again.
* The item is removed only at the revision at which it was read. If the lifetime has been shortened again,
  everything starts over.
"""

import logging
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from admission.interface import FencingToken
from admission.quota.evaluator import QuotaEvaluator
from admission.quota.views import QuotaLifetime
from admission.shoots.lifetime_change import LifetimeApplied, LifetimeChange, was_extended
from admission.shoots.lifetimes import earlier_expiration
from apis.garden.storage_keys import (
    PENDING_LIFETIMES,
    parse_pending_lifetime_key,
    resource_prefix,
)
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.group import GROUP
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TooLarge
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry.guaranteed_update import Commit
from quotaapi.apiserver.registry.store_options import StoreOptions
from quotaapi.controllers.controller import FAILURES, UNREADABLE, WriteRunner, job_group, repeat
from quotaapi.controllers.expiration import USER
from quotaapi.controllers.shoot_updates import ShootUpdates, propose_expiration
from storage.interface import Backend, Expired, Facts, ListOptions

_log = logging.getLogger(__name__)

POLL_SECONDS: Final = 5.0

_SHORTENED = metrics.counter(
    "quotaapi_shoots_shortened_total",
    "Shoots whose expiration was moved after a quota's lifetime was shortened.",
)


class LifetimeController:
    """Processes the work items of shortened lifetimes. Every affected cluster stays for at least `grace_seconds`."""

    def __init__(
        self,
        backend: Backend,
        shoots: StoreOptions,
        evaluator: QuotaEvaluator,
        *,
        fencing_token: Callable[[], FencingToken],
        run_write: WriteRunner,
        clock: Callable[[], datetime],
        grace_seconds: float,
    ) -> None:
        self._backend = backend
        self._reader = shoots.reader
        self._transactor = shoots.transactor
        self._evaluator = evaluator
        self._fencing_token = fencing_token
        self._run_write = run_write
        self._clock = clock
        self._grace = timedelta(seconds=grace_seconds)
        self._updates = ShootUpdates(shoots, USER, run_write, _SHORTENED)
        self._left: dict[int, set[str]] = {}
        """The keys of the shoots that could not be written, by the version of their work item."""

    async def run(self) -> None:
        await repeat(self.round, POLL_SECONDS, "look for shortened lifetimes")

    async def round(self) -> None:
        """Processes all work items. Raises StorageError, TransactionError."""
        items = (await self._backend.range(PENDING_LIFETIMES)).records
        versions = {work.resource_version for work in items}
        self._left = {version: keys for version, keys in self._left.items() if version in versions}
        async with job_group() as jobs:
            for work in items:
                await jobs.run(partial(self._attempt, work))

    async def _attempt(self, work: Record) -> None:
        try:
            await self._apply(work)
        except (*FAILURES, *UNREADABLE) as error:
            _log.warning("cannot apply %s, retrying: %s", work.key, error)

    async def _apply(self, work: Record) -> None:
        quota_key, binding_key = parse_pending_lifetime_key(work.key)
        # The cache must have reached the work item, to know the lifetime and the shoots that it applies to.
        quota = await self._reader.get(quota_key, resource_version=work.resource_version)
        lifetime = self._evaluator.views.quota(quota).lifetime if quota is not None else None
        if lifetime is not None:
            bindings = {binding_key} if binding_key else await self._bindings(quota_key, work)
            outliving = await self._outliving(bindings, lifetime, work)
            await self._shorten(outliving, quota_key, work)
        await self._run_write(
            self._evaluator.admit_change(
                LifetimeApplied(work), seen=None, fencing_token=self._fencing_token()
            )
        )

    async def _bindings(self, quota_key: str, work: Record) -> set[str]:
        """Returns the keys of the bindings that name the quota."""
        path = quota_key.removeprefix(resource_prefix("quotas"))
        found: set[str] = set()
        for plural in BINDING_PLURALS.values():
            records = await self._select(plural, "quota", {path}, work)
            found.update(record.key for record in records)
        return found

    async def _outliving(
        self, bindings: set[str], lifetime: QuotaLifetime, work: Record
    ) -> Sequence[Record]:
        """Returns the shoots of these bindings that outlive `lifetime`. Some of them may have a grant for that."""
        paths = {key.removeprefix(f"{GROUP}/") for key in bindings}
        not_before = self._clock() + self._grace
        found: list[Record] = []
        async for some in in_parts(await self._select("shoots", "binding", paths, work)):
            found += (r for r in some if earlier_expiration(r.object(), lifetime, not_before))
        return found

    async def _select(
        self, plural: str, index: str, values: set[str], work: Record
    ) -> Sequence[Record]:
        """Returns the objects with one of these index values, at the revision of the work item or later."""

        def selected(facts: Facts) -> bool:
            return not values.isdisjoint(facts.indexes.get(index, ()))

        options = ListOptions(resource_version=work.resource_version, predicate=selected)
        return (await self._reader.list(resource_prefix(plural), options)).records

    async def _shorten(self, records: Sequence[Record], quota_key: str, work: Record) -> None:
        """Shortens the lifetime of shoots. Raises the first error that is worth another attempt."""
        if (left := self._left.get(work.resource_version)) is not None:
            records = [record for record in records if record.key in left]
        failures = await self._updates.update(records, partial(self._propose, quota_key, work))
        for key in [key for key, error in failures.items() if isinstance(error, TooLarge)]:
            _log.error("cannot shorten the life of %s: %s", key, failures.pop(key))
        self._left[work.resource_version] = set(failures)
        if failures:
            raise next(iter(failures.values()))

    async def _propose(
        self, quota_key: str, work: Record, record: Record, shoot: Object
    ) -> tuple[Object | None, Commit[bool]]:
        if await self._was_extended(record, work):
            return None, _leave_alone
        now = self._clock()
        change = LifetimeChange(
            record, shoot, quota_key, self._evaluator.views, now=now, not_before=now + self._grace
        )
        return await propose_expiration(
            change, self._transactor, self._evaluator, self._fencing_token
        )

    async def _was_extended(self, record: Record, work: Record) -> bool:
        if record.mod_revision <= work.mod_revision:
            return False
        try:
            page = await self._backend.range(record.key, limit=1, revision=work.mod_revision)
        except Expired:
            return False
        before = next((r.object() for r in page.records if r.key == record.key), None)
        return was_extended(record.object(), before)


async def _leave_alone(_record: Record) -> bool:
    return False
