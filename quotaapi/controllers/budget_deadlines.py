"""Carries out `whenSpent: Expire`: gives shoots a deadline while a budget is spent, and withdraws it afterwards.

The controller has no state. Each round compares the spent budgets with the shoots that have deadlines, both
from indexes of the watch cache. So a crash or a change of leader loses nothing, and what fails is tried again. The
grace period counts from the write to the shoot: after downtime, its users still get all of it.

The expiration controller deletes the shoot, after it has asked this one whether the deadline still holds.
"""

import logging
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from admission.interface import FencingToken
from admission.quota.budget_status import expiring_metrics
from admission.quota.evaluator import QuotaEvaluator
from admission.quota.spending import millis_of
from admission.quota.views import QuotaView
from admission.shoots.budget_expiration import annotations_of, deadlines_of
from admission.shoots.deadline_change import DeadlineChange
from apis.garden.storage_keys import resource_prefix, split_object_key
from apis.garden.v1beta1.common import EXHAUSTED
from apis.garden.v1beta1.register import QUOTA_USAGE, SHOOT
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.shoot import SPENT_BUDGETS
from apis.group import GROUP
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry.guaranteed_update import Commit
from quotaapi.apiserver.registry.store_options import StoreOptions
from quotaapi.controllers.budget_refresh import budget_ledgers, quota_key_of
from quotaapi.controllers.controller import UNREADABLE, WriteRunner, repeat
from quotaapi.controllers.expiration import USER
from quotaapi.controllers.shoot_updates import ShootUpdates, propose_expiration

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 5.0

_CHANGED = metrics.counter(
    "quotaapi_shoot_budget_deadlines_total",
    "Writes that gave a Shoot an expiration because a budget is spent, or withdrew it.",
)

_Wanted = Mapping[str, Collection[tuple[str, str]]]
"""Key of a shoot -> namespace and name of the quotas whose spent budgets it is charged on."""


class BudgetDeadlineController:
    """Sets and withdraws deadlines. Every affected cluster stays for at least `grace_seconds`."""

    def __init__(
        self,
        shoots: StoreOptions,
        evaluator: QuotaEvaluator,
        *,
        fencing_token: Callable[[], FencingToken],
        run_write: WriteRunner,
        clock: Callable[[], datetime],
        grace_seconds: float,
    ) -> None:
        self._reader = shoots.reader
        self._transactor = shoots.transactor
        self._evaluator = evaluator
        self._fencing_token = fencing_token
        self._clock = clock
        self._grace = timedelta(seconds=grace_seconds)
        self._updates = ShootUpdates(shoots, USER, run_write, _CHANGED)

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "apply spent budgets to shoots")

    async def round(self) -> None:
        """Updates the shoots whose deadlines are not those of the spent budgets. Raises the first failure."""
        marked = self._reader.by_index(SHOOT.plural, SPENT_BUDGETS, SPENT_BUDGETS)
        records = {record.key: record for record in marked}
        wanted: dict[str, set[tuple[str, str]]] = {}
        async for quota, record in self._on_spent_budgets():
            records[record.key] = record
            wanted.setdefault(record.key, set()).add((quota.namespace, quota.name))
        differing: list[Record] = []
        async for some in in_parts(list(records.values())):
            differing += (r for r in some if _differs(r.object(), wanted.get(r.key, set())))
        await self._update(differing, wanted)

    async def recheck(self, record: Record) -> None:
        """Withdraws the deadlines of one shoot that no longer hold. Raises if the shoot cannot be written."""
        await self._update([record], {})

    async def _on_spent_budgets(self) -> AsyncIterator[tuple[QuotaView, Record]]:
        """Yields each quota whose budget is spent, with each shoot that has to expire for that."""
        now = millis_of(self._clock())
        users: dict[str, Mapping[str, Sequence[Record]]] = {}
        async for ledgers in in_parts(list(budget_ledgers(self._reader, EXHAUSTED))):
            for ledger in ledgers:
                quota, spent = await self._expiring(ledger, now)
                if quota is None or not spent:
                    continue
                if quota.key not in users:
                    users[quota.key] = dict(self._shoots_by_namespace(quota))
                own = (split_object_key(ledger.key)[1],)
                for namespace in users[quota.key] if quota.scope.has_total else own:
                    for shoot in users[quota.key].get(namespace, ()):
                        if not spent.isdisjoint(shoot.header.charge or ()):
                            yield quota, shoot

    async def _expiring(self, ledger: Record, now: int) -> tuple[QuotaView | None, set[str]]:
        """Returns the quota of a ledger, and the metrics for which shoots have to expire."""
        try:
            record = await self._reader.get(quota_key_of(ledger), resource_version=0)
            if record is not None:
                quota = self._evaluator.views.quota(record)
                return quota, expiring_metrics(quota, ledger.header, now)
        except UNREADABLE as error:
            _log.warning("cannot read the budget of %s: %s", ledger.key, error)
        return None, set()

    def _shoots_by_namespace(self, quota: QuotaView) -> Iterator[tuple[str, Sequence[Record]]]:
        reader, name = self._reader, f"{quota.namespace}/{quota.name}"
        if quota.selects:
            for usage in reader.by_index(QUOTA_USAGE.plural, "quota", name):
                _, namespace, _ = split_object_key(usage.key)
                yield namespace, reader.cached(resource_prefix(SHOOT.plural, namespace)) or ()
            return
        found: dict[str, list[Record]] = {}
        for plural in BINDING_PLURALS.values():
            for binding in reader.by_index(plural, "quota", name):
                shoots = reader.by_index(
                    SHOOT.plural, "binding", binding.key.removeprefix(f"{GROUP}/")
                )
                found.setdefault(split_object_key(binding.key)[1], []).extend(shoots)
        yield from found.items()

    async def _update(self, records: Sequence[Record], wanted: _Wanted) -> None:
        if failures := await self._updates.update(records, partial(self._propose, wanted)):
            raise next(iter(failures.values()))

    async def _propose(
        self, wanted: _Wanted, record: Record, shoot: Object
    ) -> tuple[Object | None, Commit[bool]]:
        now, quotas, evaluator = self._clock(), wanted.get(record.key, ()), self._evaluator
        change = DeadlineChange(
            record, shoot, quotas, evaluator.views, now=now, deadline=now + self._grace
        )
        return await propose_expiration(change, self._transactor, evaluator, self._fencing_token)


def _differs(shoot: Object, quotas: set[tuple[str, str]]) -> bool:
    is_terminating = "deletionTimestamp" in shoot["metadata"]
    return not is_terminating and deadlines_of(annotations_of(shoot)).keys() != quotas
