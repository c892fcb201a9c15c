"""Updates the charges of shoots when the prices in their CloudProfile have changed.

A watch reports changed profiles, whose shoots are then checked. All shoots are checked when this replica
becomes leader, for changes while there was no leader, and every few minutes. A check takes about 50
microseconds. A shoot is written only if its charge or its price list differs.

The writes go through quota admission, like those of clients. Shoots that share a ledger are written in
one transaction, which changes the ledgers by the difference. So at every revision each shoot is charged
by either the old or the new prices, and the ledgers match.

Validating admission sees an update that changes no field. A shoot that it refuses keeps its charge until a later
check.

Shoots that are created in the meantime are not missed. Their transactions are guarded by the profile's
revision, so they either have the new prices or are stored before the check.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from admission.interface import FencingToken
from admission.quota.evaluator import QuotaEvaluator
from admission.shoots.kind import Repricing, profile_key, repriced_header
from apis.garden.storage_keys import resource_prefix
from apis.meta import metrics
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot, TooLarge
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry.guaranteed_update import Commit
from quotaapi.apiserver.registry.store_options import StoreOptions
from quotaapi.controllers.controller import FAILURES, UNREADABLE, WriteRunner
from quotaapi.controllers.shoot_updates import ShootUpdates
from storage.interface import Facts, ListOptions

_log = logging.getLogger(__name__)

SWEEP_SECONDS: Final = 300.0
RETRY_SECONDS: Final = 5.0
USER: Final = UserInfo("system:quotaapi:repricing", ("system:authenticated",))

PROFILES: Final = resource_prefix("cloudprofiles")
SHOOTS: Final = resource_prefix("shoots")

_REPRICED = metrics.counter(
    "quotaapi_shoots_repriced_total", "Shoots charged again after a change of prices."
)


class RepricingController:
    """Keeps the charges of shoots in line with the prices in their profiles."""

    def __init__(
        self,
        shoots: StoreOptions,
        evaluator: QuotaEvaluator,
        *,
        fencing_token: Callable[[], FencingToken],
        run_write: WriteRunner,
        sweep_seconds: float = SWEEP_SECONDS,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._reader = shoots.reader
        self._transactor = shoots.transactor
        self._evaluator = evaluator
        self._fencing_token = fencing_token
        self._sweep_seconds = sweep_seconds
        self._sleep = sleep
        self._updates = ShootUpdates(shoots, USER, run_write, _REPRICED)

    async def run(self) -> None:
        """Watches the profiles. All shoots are checked again when the watch ends, and periodically."""
        while True:
            try:
                async with self._reader.watch(PROFILES, 0, None) as profiles:
                    await self.sweep(None)
                    async with asyncio.timeout(self._sweep_seconds):
                        while True:
                            events = await profiles.next(self._sweep_seconds)
                            changed = {event.record.key.rpartition("/")[2] for event in events}
                            if changed:
                                await self.sweep(changed)
            except TimeoutError:
                continue
            except (*FAILURES, *UNREADABLE) as error:
                _log.warning("repricing failed and will be retried: %s", error)
                await self._sleep(RETRY_SECONDS)

    async def sweep(self, profiles: set[str] | None) -> None:
        """Checks the shoots of these profiles, or all shoots, and reprices them where necessary.

        Raises StatusError, TransactionError, StorageError.
        """

        def selected(facts: Facts) -> bool:
            return profiles is None or not profiles.isdisjoint(facts.indexes.get("profile", ()))

        # The watch cache is recent enough: it already has the event that caused this sweep.
        options = ListOptions(resource_version=0, predicate=selected)
        page = await self._reader.list(SHOOTS, options)
        due: list[Record] = []
        async for some in in_parts(page.records):
            due += await self._due(some)
        failures = list((await self._updates.update(due, self._propose)).values())
        for failure in failures:
            if _is_transient(failure):
                raise failure
        if failures:
            _log.error("cannot reprice a shoot (one of %d): %s", len(failures), failures[0])

    async def _due(self, records: Sequence[Record]) -> list[Record]:
        """Returns the shoots whose charge or price list differs from their profile's."""
        shoots = [(record, record.object()) for record in records]
        profiles = await self._transactor.newest({profile_key(obj) for _, obj in shoots})
        return [
            record
            for record, obj in shoots
            if repriced_header(record, obj, profiles[profile_key(obj)].record) is not None
        ]

    async def _propose(self, _record: Record, shoot: Object) -> tuple[Object, Commit[bool]]:
        return shoot, partial(self._commit, shoot)

    async def _commit(self, shoot: Object, record: Record) -> bool:
        change = Repricing(record, shoot, self._evaluator.views)
        committed = await self._evaluator.admit_change(
            change,
            path=change.path,
            seen=Snapshot(record.key, record),
            fencing_token=self._fencing_token(),
        )
        return committed is not None


def _is_transient(failure: Exception) -> bool:
    """Reports whether to retry soon. Refusals, oversized shoots and wrong ledgers wait for the next sweep."""
    if isinstance(failure, StatusError):
        return failure.retry_after_seconds is not None
    return not isinstance(failure, (ValueError, TooLarge))
