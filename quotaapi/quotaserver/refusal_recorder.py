"""Counts the requests that exceed a limit or a budget, and stores the counts in the background.

A refusal must stay cheap, or one team's retries would slow down everybody else. So admission only adds to a
tally in memory. A background task adds each tally to the namespace's stored record
(`admission.quota.history.refusal_records`). It sends one transaction at a time, and pauses after each round. The
number of writes therefore doesn't grow with the number of refusals. A round also ends after `ROUND_BYTES`,
because tenants can make their records large, and etcd keeps every version for minutes.

Every replica does this for its own requests. A transaction only succeeds if the record hasn't changed since
it was read, so replicas don't lose each other's counts. A tally that could not be stored is kept for the next
round. If the outcome of a write is unknown, its tally is dropped, because no request may be counted twice. A
crash loses the tallies in memory.
"""

import asyncio
import logging
import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from itertools import batched
from typing import Final

from prometheus_client import Metric

from admission.attributes import Attributes
from admission.quota.history.refusal_records import DayRefusals, Excess
from apis.garden.storage_keys import object_key, refusal_index_key, refusals_key, resource_prefix
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.metering.claim_owners import resource_of
from apis.garden.v1beta1.metering.meter import METER, WARN
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Put, Transaction, TransactionConflict, Unavailable
from apis.meta.storage.transactor import Transactor
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.quotaserver.workloads.names import within_namespace, workload_of
from storage.interface import Reader

_log = logging.getLogger(__name__)

PAUSE_SECONDS: Final = 2.0
"""The pause after each round of writes."""

ROUND_BYTES: Final = 256 * 1024
"""A round ends once it has written this much. The namespaces that it hasn't reached come first in the next one."""

MAX_PENDING_RECORDS: Final = 2000
"""The maximum number of namespaces whose refusals wait in memory to be stored.

This bounds the memory use while nothing can be stored, for example because etcd is full.
"""

_ATTEMPTS: Final = 3
"""How often a round tries to write a record before it gives up because of conflicts with other replicas."""

_REFUSALS = metrics.sampled(
    "quotaapi_quota_refusals_total",
    "Number of API requests that exceeded a limit or a budget of a quota, excluding dry runs. "
    "`action` is `Deny` if they were refused, and `Warn` if they were admitted with a warning. "
    "Each replica counts its own, so aggregate with `sum by`.",
    ("quota_namespace", "quota", "action"),
)
_DROPPED = metrics.counter(
    "quotaapi_refusals_dropped_total",
    "Number of refusals that may be missing from the resource `refusals`, because they could not be stored.",
)


class RefusalRecorder:
    """Records the refusals of this replica. Nothing is stored unless `run` is running."""

    def __init__(self, reader: Reader, transactor: Transactor, clock: Callable[[], datetime]) -> None:
        self._reader = reader
        self._transactor = transactor
        self._clock = clock
        self._pending: dict[str, DayRefusals] = {}
        self._by_quota = Counter[tuple[str, Action]]()
        self._has_work = asyncio.Event()
        self._closed = asyncio.Event()

    def record(self, attributes: Attributes, excess: Excess) -> None:
        """Counts a request that quota admission has refused, or admitted with a warning. This never blocks."""
        is_admitted = not excess.refused or self._meter_only_warns(attributes)
        subject = excess.subject(_workload(attributes), is_admitted=is_admitted)
        quotas = {cause.lineage[-1].name for cause in subject.causes if cause.lineage}
        self._by_quota.update((quota, subject.action) for quota in quotas)
        now = self._clock().astimezone(UTC)
        refusals = DayRefusals()
        refusals.add(subject, excess.tally(subject, now))
        self._keep(refusals_key(now.date(), attributes.namespace), refusals)

    def _meter_only_warns(self, attributes: Attributes) -> bool:
        """Reports whether the object is a claim whose Meter has the action `Warn`.

        In that case, the meter admits the original request even though the server refuses the claim.
        """
        ref = _object_ref(attributes)
        if not (attributes.obj and ref.get("cluster")):
            return False
        meter = self._transactor.known(object_key(METER.plural, "", resource_of(attributes.obj)))
        if meter is None or meter.record is None:
            return False
        return text_at(meter.record.object(), "spec", "action") == WARN

    def _keep(self, key: str, refusals: DayRefusals) -> None:
        if key in self._pending:
            self._pending[key].merge(refusals)
        elif len(self._pending) < MAX_PENDING_RECORDS:
            self._pending[key] = refusals
        else:
            _count_dropped(refusals)
        self._has_work.set()

    async def run(self) -> None:
        """Stores the counted refusals in the background. After `close` is called, it stores the rest and returns."""
        while not self._closed.is_set():
            await self._has_work.wait()
            await self.flush(ROUND_BYTES)
            with suppress(TimeoutError):
                await asyncio.wait_for(self._closed.wait(), PAUSE_SECONDS)
        await self.flush()

    def close(self) -> None:
        self._closed.set()
        self._has_work.set()

    async def flush(self, max_bytes: float = math.inf) -> None:
        """Tries once to store the refusals that are in memory, and stops when it has written `max_bytes`."""
        self._has_work.clear()
        self._forget_deleted_quotas()
        written_bytes = 0
        for key in list(self._pending):
            if written_bytes >= max_bytes:
                self._has_work.set()
                return
            refusals = self._pending.pop(key, None)
            if refusals is None:
                continue
            try:
                if size := await self._store(key, refusals):
                    written_bytes += size
                else:
                    self._keep(key, refusals)
            except Unavailable:
                self._keep(key, refusals)
                return
            except Exception as error:  # noqa: BLE001 - statistics must not stop the server
                _log.warning("cannot store the refusals under %s: %r", key, error)
                _count_dropped(refusals)

    async def _store(self, key: str, refusals: DayRefusals) -> int:
        """Adds refusals to their stored record. Returns its size in bytes, or 0 if every attempt conflicted."""
        for _ in range(_ATTEMPTS):
            stored = (await self._transactor.newest([key]))[key]
            merged = DayRefusals.of_record(stored.record)
            indexed = merged.quotas()
            merged.merge(refusals)
            with suppress(TransactionConflict):
                await self._index(key, merged.quotas() - indexed)
                write = Put(key, merged.encode())
                await self._transactor.commit(Transaction({key: stored.mod_revision}, [write]))
                return len(write.body)
        return 0

    async def _index(self, key: str, quotas: set[str]) -> None:
        """Stores the index entries that lead from these quotas to a record.

        They may not all fit into the record's transaction, so they are stored first. An entry without a record
        does no harm, whereas a missing entry would hide refusals.
        """
        entries = [refusal_index_key(key, quota) for quota in sorted(quotas)]
        for part in batched(entries, self._transactor.max_operations, strict=False):
            stored = await self._transactor.newest(part)
            if missing := [entry for entry in stored if stored[entry].record is None]:
                writes = [Put(entry, b"{}") for entry in missing]
                await self._transactor.commit(Transaction(dict.fromkeys(missing, 0), writes))

    def _forget_deleted_quotas(self) -> None:
        for quota, action in list(self._by_quota):
            known = self._transactor.known(resource_prefix(QUOTA.plural) + quota)
            if known is not None and known.record is None:
                del self._by_quota[quota, action]

    def metrics(self) -> Iterator[Metric]:
        """Returns the refusal counters of all cached quotas. The iterator may be consumed in another thread."""
        quotas = self._reader.cached(resource_prefix(QUOTA.plural)) or ()
        return _counters(quotas, dict(self._by_quota))


def _counters(quotas: Sequence[Record], counts: Mapping[tuple[str, Action], int]) -> Iterator[Metric]:
    """Yields the refusal counters of the given quotas.

    Counters that are zero are included. Otherwise a series would start at 1, and Prometheus' `increase` would
    miss the first refusal.
    """
    names = [QuotaRef.of_key(record.key) for record in quotas]
    yield _REFUSALS.by(
        {(*name, action.value): counts.get((str(name), action), 0) for name in names for action in Action}
    )


def _count_dropped(refusals: DayRefusals) -> None:
    _DROPPED.inc(sum(tally.requests for tally in refusals.rows.values()))


def _object_ref(attributes: Attributes) -> Object:
    is_claim = attributes.resource.plural == QUOTA_CLAIM.plural
    return dict(dict_at(attributes.obj, "spec", "objectRef")) if is_claim else {}


def _workload(attributes: Attributes) -> str:
    """Returns the workload under which to count a refusal, such as `Deployment/web`.

    An object that doesn't stand for another one is counted under its own kind and name.
    """
    if workload := workload_of(_object_ref(attributes)):
        return within_namespace(workload, attributes.namespace, dict_at(attributes.obj, "spec"))
    return f"{attributes.resource.kind}/{attributes.name}"
