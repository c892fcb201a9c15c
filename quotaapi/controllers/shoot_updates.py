"""Updates many shoots with changes that quota admission computes, such as new charges.

These are not ordinary writes, but they also pass validating admission, before any lock is taken.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from prometheus_client import Counter

from admission.attributes import UpdateAttributes
from admission.interface import FencingToken
from admission.quota.evaluator import QuotaEvaluator
from admission.shoots.expiration_change import ExpirationChange
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot
from apis.meta.storage.transactor import Transactor
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry.guaranteed_update import Commit, RunPlugins, guaranteed_update
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.apiserver.registry.store_options import StoreOptions
from quotaapi.controllers.controller import FAILURES, UNREADABLE, WriteRunner, job_group

CONCURRENT_SHOOTS: Final = 64
"""Shoots that are written at the same time: about one transaction."""

_OPTIONS: Final = WriteOptions(field_manager="quotaapi")

Propose = Callable[[Record, Object], Awaitable[tuple[Object | None, Commit[bool]]]]
"""Takes a record and its object, which it must not change. Returns the shoot as it would be stored (None if no write
is expected), and a commit function that reports whether it wrote."""


async def propose_expiration(
    change: ExpirationChange,
    transactor: Transactor,
    evaluator: QuotaEvaluator,
    fencing_token: Callable[[], FencingToken],
) -> tuple[Object | None, Commit[bool]]:
    """Reads what a change of an expiration depends on, and returns what a `Propose` returns."""
    known: dict[str, Snapshot] = {}
    while missing := change.required_keys(known).missing:
        known |= await transactor.newest(missing)
    known |= await transactor.newest(change.required_keys(known).shared - known.keys())

    async def commit(newest: Record) -> bool | None:
        committed = await evaluator.admit_change(
            change, seen=Snapshot(newest.key, newest), fencing_token=fencing_token()
        )
        return None if change.outdated else committed is not None

    return change.propose(known), commit


class ShootUpdates:
    """Updates shoots as one user, and counts those that it writes."""

    def __init__(
        self, shoots: StoreOptions, user: UserInfo, run_write: WriteRunner, written: Counter
    ) -> None:
        self._shoots = shoots
        self._user = user
        self._run_write = run_write
        self._written = written

    async def update(self, records: Sequence[Record], propose: Propose) -> dict[str, Exception]:
        """Tries every shoot, whatever happens to the others. Returns the errors by key."""
        failures: dict[str, Exception] = {}

        async def attempt(key: str) -> None:
            try:
                if await self._run_write(self._update(key, propose)):
                    self._written.inc()
            except (*FAILURES, *UNREADABLE) as error:
                failures[key] = error.with_traceback(None)  # its frames hold the decoded shoot

        async with job_group() as jobs:
            async for some in in_parts(records, max_records=CONCURRENT_SHOOTS):
                await jobs.run(*(partial(attempt, record.key) for record in some))
        return failures

    async def _update(self, key: str, propose: Propose) -> bool | None:
        shoots, (namespace, name) = self._shoots, key.split("/")[-2:]

        async def admit(record: Record, run: RunPlugins) -> Commit[bool]:
            old = record.object()
            new, commit = await propose(record, old)
            if new is not None:
                attributes = UpdateAttributes(
                    shoots.resource, namespace, name, self._user, new, old, options=_OPTIONS
                )
                await run(shoots.validate, attributes)
            return commit

        return await guaranteed_update(shoots, namespace, name, admit)
