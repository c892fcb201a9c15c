"""Writes a Quota or QuotaUsage when time alone has changed the state of its budget.

The moment follows from the stored ledger: that at which a metric reaches `warnAtPercent` or runs out, or the month
ends. Each costs one write, which also changes the condition NearLimit and so causes its event. Between such moments
nothing is written. A new leader computes the same moments, and finds those that have passed without one.

The moments are compared with the clock once a second. Unlike a timer, that follows a clock that is stepped.
"""

import logging
from collections.abc import Callable, Iterator
from datetime import datetime
from functools import partial
from typing import Final

from admission.interface import FencingToken
from admission.quota.budget_status import outdated_at
from admission.quota.evaluator import QuotaEvaluator
from admission.quota.spending import millis_of
from admission.quota.write_rules.budget_refresh import BudgetRefresh
from apis.garden.storage_keys import object_key, resource_prefix
from apis.garden.v1beta1.budget_use import ANY_BUDGET, BUDGET_INDEX
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from apis.meta.storage.record import Record
from apis.meta.values import valueclass
from quotaapi.apiserver.offload import in_parts
from quotaapi.controllers.controller import FAILURES, UNREADABLE, WriteRunner, job_group, repeat
from storage.interface import Reader

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 1.0
CONCURRENT_LEDGERS: Final = 32


@valueclass
class _Due:
    """The time in Unix milliseconds, if any, at which a ledger needs a write, unless it or its quota changes."""

    revisions: tuple[int, int]
    quota_key: str
    at: int | None


def budget_ledgers(reader: Reader, state: str) -> Iterator[Record]:
    """Yields the cached Quotas and QuotaUsages that have the value `state` in `BUDGET_INDEX`."""
    for resource in (QUOTA, QUOTA_USAGE):
        yield from reader.by_index(resource.plural, BUDGET_INDEX, state)


def quota_key_of(ledger: Record) -> str:
    """Returns the key of a QuotaUsage's quota, or a Quota's own."""
    obj = ledger.object()
    return ledger.key if obj["kind"] == QUOTA.kind else object_key(QUOTA.plural, *quota_of(obj))


class BudgetRefreshController:
    """Rewrites the ledgers whose `status.budget` is outdated."""

    def __init__(
        self,
        reader: Reader,
        evaluator: QuotaEvaluator,
        *,
        fencing_token: Callable[[], FencingToken],
        run_write: WriteRunner,
        clock: Callable[[], datetime],
    ) -> None:
        self._reader = reader
        self._evaluator = evaluator
        self._fencing_token = fencing_token
        self._run_write = run_write
        self._clock = clock
        self._due: dict[str, _Due] = {}

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "refresh the status of budgets")

    async def round(self) -> None:
        """Writes the ledgers that are due. Only those that have changed since the last round are decoded."""
        await self._schedule()
        now = millis_of(self._clock())
        keys = [key for key, due in self._due.items() if due.at is not None and due.at <= now]
        async with job_group() as jobs:
            for first in range(0, len(keys), CONCURRENT_LEDGERS):
                some_keys = keys[first : first + CONCURRENT_LEDGERS]
                await jobs.run(*(partial(self._refresh, key) for key in some_keys))

    async def _schedule(self) -> None:
        ledgers = list(budget_ledgers(self._reader, ANY_BUDGET))
        cached = self._reader.cached(resource_prefix(QUOTA.plural)) if ledgers else None
        quotas = {quota.key: quota for quota in cached or ()}
        before, self._due, changed = self._due, {}, []
        for ledger in ledgers:
            due = before.get(ledger.key)
            quota = quotas.get(due.quota_key) if due else None
            if due and quota and due.revisions == (ledger.mod_revision, quota.mod_revision):
                self._due[ledger.key] = due
            else:
                changed.append(ledger)
        async for some in in_parts(changed):
            for ledger in some:
                try:
                    if (quota := quotas.get(quota_key_of(ledger))) is not None:
                        at = outdated_at(self._evaluator.views.quota(quota), ledger.header)
                        revisions = ledger.mod_revision, quota.mod_revision
                        self._due[ledger.key] = _Due(revisions, quota.key, at)
                except UNREADABLE as error:
                    _log.warning("cannot read the budget of %s: %s", ledger.key, error)

    async def _refresh(self, key: str) -> None:
        change = BudgetRefresh(key, self._due[key].quota_key)
        try:
            token = self._fencing_token()
            await self._run_write(
                self._evaluator.admit_change(change, seen=None, fencing_token=token)
            )
        except (*FAILURES, *UNREADABLE) as error:
            _log.warning("cannot refresh the budget of %s, retrying: %s", key, error)
