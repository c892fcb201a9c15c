"""Makes all QuotaUsages show the present limits of their quota.

The transaction that changes a quota has room for only some of them (`admission.quota.write_rules.quota_change`).
No decision rests on what the others show meanwhile. A new leader checks every quota once.
"""

import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from admission.interface import FencingToken
from admission.quota.evaluator import QuotaEvaluator
from admission.quota.quota_ledgers import shows_limits
from admission.quota.views import QuotaView, quota_view
from admission.quota.write_rules.quota_change import UsageRefresh
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from apis.meta.storage.record import Record
from quotaapi.apiserver.offload import in_parts
from quotaapi.controllers.controller import FAILURES, UNREADABLE, WriteRunner, job_group, repeat
from storage.interface import Reader

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 1.0
CONCURRENT_USAGES: Final = 32


class UsageRefreshController:
    """Rewrites the QuotaUsages that show outdated limits."""

    def __init__(
        self,
        reader: Reader,
        evaluator: QuotaEvaluator,
        *,
        fencing_token: Callable[[], FencingToken],
        run_write: WriteRunner,
    ) -> None:
        self._reader = reader
        self._evaluator = evaluator
        self._fencing_token = fencing_token
        self._run_write = run_write
        self._checked: dict[str, tuple[int, tuple[str, int]]] = {}
        """The quotas whose QuotaUsages are up to date: key -> (revision, (uid, generation))."""

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "refresh QuotaUsages")

    async def round(self) -> None:
        """Checks the quotas that have changed, and those for which a write has failed."""
        quotas = self._reader.cached(resource_prefix(QUOTA.plural)) or ()
        self._checked = {q.key: self._checked[q.key] for q in quotas if q.key in self._checked}
        changed = [q for q in quotas if self._checked.get(q.key, (0,))[0] != q.mod_revision]
        async for some in in_parts(changed):
            for record in some:
                try:
                    await self._check(record)
                except UNREADABLE as error:
                    _log.warning("cannot check the QuotaUsages of %s: %s", record.key, error)

    async def _check(self, record: Record) -> None:
        quota = record.object()
        spec = quota["metadata"]["uid"], quota["metadata"]["generation"]
        _, checked_spec = self._checked.pop(record.key, (0, None))
        if spec == checked_spec or await self._refresh(quota_view(record.key, quota)):
            self._checked[record.key] = record.mod_revision, spec

    async def _refresh(self, quota: QuotaView) -> bool:
        """Rewrites the outdated QuotaUsages of a quota, and returns whether all writes have succeeded."""
        failures: list[str] = []

        async def write(key: str) -> None:
            change = UsageRefresh(key, quota.key)
            try:
                token = self._fencing_token()
                await self._run_write(
                    self._evaluator.admit_change(change, seen=None, fencing_token=token)
                )
            except (*FAILURES, *UNREADABLE) as error:
                failures.append(str(error))

        usages = self._reader.by_index(
            QUOTA_USAGE.plural, "quota", f"{quota.namespace}/{quota.name}"
        )
        async with job_group() as jobs:
            async for some in in_parts(usages, max_records=CONCURRENT_USAGES):
                if outdated := [usage.key for usage in some if not shows_limits(usage, quota)]:
                    await jobs.run(*(partial(write, key) for key in outdated))
        if failures:
            _log.warning(
                "cannot refresh the QuotaUsages of %s, retrying: %s", quota.key, failures[0]
            )
        return not failures
