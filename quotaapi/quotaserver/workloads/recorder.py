"""Follows the claims, adds up what their workloads spend, and stores the result in the background.

**Every replica counts everything.** It watches the claims in its own cache, so admission does no extra work. Each
replica can then report today's spending up to the moment, and nothing is lost as long as one of them survives. They
needn't coordinate, because their records can be merged (`records.py`).

**Time comes from the namespace's ledger,** which is written in the same transaction as the claim. So the workloads
agree with the bill even if the watch lags or the replicas' clocks differ, and a day ends when it ends in the books.

**Only changes cause writes.** A checkpoint includes the current rates, so a namespace in which nothing starts or stops
is only written at midnight. The others take turns, in rounds of a bounded size.

**If all replicas crash,** the changes since the last checkpoint are lost, and their cost appears in the bill's
remainder. A replica whose watch ends also starts again from the checkpoints, because etcd may have been restored.

The bill has to name workloads that are long gone, without letting tenants' names slow down admission or fill etcd.
The alternatives have these drawbacks:

* Keeping the names in the ledger would be exact, but every pod would rewrite them all.
* Adding up each replica's own requests fails because a pod can start on one replica and end on another. If the end
  were lost in a crash, the pod would spend forever.
* Counting only on the leader would make the other replicas' answers for today as old as the last checkpoint, and
  every failover would lose data.
* Sampling would have to read all running claims every few seconds to be accurate for short jobs.
"""

import asyncio
import logging
import math
from collections.abc import Callable, Collection, Sequence
from datetime import date, datetime
from itertools import batched
from typing import Final

from admission.parsed_records import ParsedRecords
from admission.quota.model.spending import day_of, millis_of
from admission.quota.model.view_cache import ViewCache
from apis.garden.storage_keys import (
    NAMESPACE_LEDGERS,
    namespace_ledger_key,
    resource_prefix,
    split_object_key,
    workloads_key,
)
from apis.garden.v1beta1.metering.meter import METER
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TransactionError, Unavailable
from apis.meta.storage.transactor import Transactor
from apis.meta.unstructured import list_at
from quotaapi.kube.controller_loop import Again, ControllerLoop
from quotaapi.quotaserver.workloads.checkpoints import load, store, time_of
from quotaapi.quotaserver.workloads.names import spending_of_claim
from quotaapi.quotaserver.workloads.records import DayWorkloads
from quotaapi.quotaserver.workloads.tally import Tally
from storage.interface import Event, ListOptions, Reader, StorageError, Subscription

_log = logging.getLogger(__name__)

PAUSE_SECONDS: Final = 10.0
ROUND_BYTES: Final = 320 * 1024
"""With these, a replica writes at most about 32 KiB per second."""

_CONCURRENT_WRITES: Final = 16
"""The number of namespaces that are stored at once. The storage layer merges their requests to etcd."""

_IDLE_SECONDS: Final = 1.0
_CATCH_UP_SECONDS: Final = 20.0
_LAST_ROUND_SECONDS: Final = 3.0
_CLAIMS: Final = resource_prefix(QUOTA_CLAIM.plural)
_METERS: Final = resource_prefix(METER.plural)
_EXPECTED: Final = (StorageError, TransactionError)


class WorkloadRecorder:
    """Records the workloads' spending. Its methods need `run` to be running, and raise storage errors."""

    def __init__(self, reader: Reader, transactor: Transactor, views: ViewCache, clock: Callable[[], datetime]) -> None:
        self._reader = reader
        self._transactor = transactor
        self._views = views
        self._clock = clock
        self._labels = ParsedRecords(lambda meter: list_at(meter, "spec", "labels"))
        self._tallies: dict[str, Tally] = {}
        self._changed: dict[str, None] = {}
        """The namespaces that need a checkpoint, in the order of their turns."""
        self._watch: Subscription | None = None
        self._progressed = asyncio.Event()
        self._storing = asyncio.Lock()

    async def run(self) -> None:
        """Counts and stores spending until it is cancelled."""
        jobs = {"its watch": self._follow, "its records": self._round}
        loop: ControllerLoop[str] = ControllerLoop(
            "workload-recorder",
            lambda job: jobs[job](),
            expected=_EXPECTED,
            workers=len(jobs),
            longest_retry_seconds=2.0,
        )
        loop.add("its watch")
        loop.add("its records", PAUSE_SECONDS)
        await loop.run()

    def label_keys(self) -> set[str]:
        """Returns the keys of the labels that are being recorded, which are those that any Meter lists."""
        return {key for meter in self._cached(_METERS) for key in self._labels.of_record(meter)}

    @property
    def namespace_count(self) -> int:
        """The number of namespaces whose workloads are being counted."""
        return len(self._tallies)

    def counted(self, day: date, namespaces: Collection[str], now: datetime) -> dict[str, DayWorkloads]:
        """Returns the namespaces' costs on a day up to `now`, as far as they are in memory. Call `catch_up` first."""
        now_millis = millis_of(now)
        return {
            namespace: counted
            for namespace in namespaces
            if namespace in self._tallies and (counted := self._tallies[namespace].on(day, now_millis))
        }

    async def catch_up(self, namespace: str = "") -> None:
        """Waits until all changes so far are counted, and moves one or all tallies to the time of their ledgers."""
        await self._reader.current_version()
        # The ledgers are read before the wait, so that no tally moves past an event that it hasn't counted.
        names = [namespace] if namespace else list(self._tallies)
        states = {name: await self._ledger_state(name) for name in names}
        version = (await self._reader.list(_METERS, ListOptions(0))).resource_version
        try:
            async with asyncio.timeout(_CATCH_UP_SECONDS):
                while self._watch is None or self._watch.progress < version:
                    self._progressed.clear()
                    await self._progressed.wait()
        except TimeoutError:
            raise Unavailable("the spending of workloads is still being loaded") from None
        for name, (at, uid) in states.items():
            tally = self._tallies.get(name)
            if tally is not None and at >= tally.at and tally.advance(at, uid):
                self._changed[name] = None
                await asyncio.sleep(0)

    async def flush(self, max_bytes: float = math.inf) -> None:
        """Stores the namespaces that have changed, and stops after about `max_bytes`."""
        if self._tallies:
            await self.catch_up()
            await self._store_changed(max_bytes)

    async def close(self) -> None:
        """Stores as much as a short time allows, before the server stops. It doesn't raise storage errors."""
        try:
            async with asyncio.timeout(_LAST_ROUND_SECONDS):
                await self.flush()
        except (StorageError, TransactionError, TimeoutError) as error:
            _log.warning("cannot store the latest spending of workloads: %r", error)

    async def _round(self) -> Again:
        await self.flush(ROUND_BYTES)
        return PAUSE_SECONDS

    async def _follow(self) -> Again:
        """Counts the claims' changes until the Meters list other labels, and then asks to be started again."""
        if not self._reader.synced:
            return _IDLE_SECONDS / 10
        try:
            async with self._reader.watch(_CLAIMS, 0, None) as watch:
                # Nothing may be awaited before these reads, so that they show the state at which the watch starts.
                label_keys = self.label_keys()
                claims = self._cached(_CLAIMS)
                ledgers = self._cached(NAMESPACE_LEDGERS)
                async with self._storing:
                    self._tallies = await load(self._transactor, claims, ledgers, label_keys)
                    self._changed = dict.fromkeys(self._tallies)
                del claims, ledgers  # They would keep old records in memory.
                self._watch = watch
                while self.label_keys() == label_keys:
                    self._progressed.set()
                    for event in await watch.next(_IDLE_SECONDS):
                        await self._count(event, label_keys)
        finally:
            self._watch = None
        await self._store_changed(math.inf)
        return 0

    async def _count(self, event: Event, label_keys: Collection[str]) -> None:
        before = spending_of_claim(event.previous_record, label_keys)
        after = None if event.facts is None else spending_of_claim(event.record, label_keys)
        if before == after:
            return
        namespace = split_object_key(event.record.key)[1]
        at, uid = await self._ledger_state(namespace, event.record.mod_revision)
        if namespace not in self._tallies:
            self._tallies[namespace] = Tally(uid, at)
        tally = self._tallies[namespace]
        tally.advance(at, uid)
        if after:
            tally.add_rate(after.names, after.rate)
        if before:
            tally.add_rate(before.names, -before.rate)
        self._changed[namespace] = None

    async def _ledger_state(self, namespace: str, revision: int = 0) -> tuple[int, str]:
        """Returns the time and the namespace's uid in the cached ledger.

        If the ledger is gone or older than `revision`, as when only a claim's labels have changed, the time is now.
        """
        ledger = await self._reader.get(namespace_ledger_key(namespace), resource_version=0)
        if ledger is None:
            return millis_of(self._clock()), ""
        at = time_of(ledger) if ledger.mod_revision >= revision else millis_of(self._clock())
        return at, self._views.selection(ledger).uid

    async def _store_changed(self, max_bytes: float) -> None:
        async with self._storing:
            for namespaces in batched(list(self._changed), _CONCURRENT_WRITES, strict=False):
                writes = map(self._store_namespace, namespaces)
                for outcome in await asyncio.gather(*writes, return_exceptions=True):
                    if isinstance(outcome, BaseException):
                        raise outcome
                    max_bytes -= outcome
                if max_bytes <= 0:
                    return

    async def _store_namespace(self, namespace: str) -> int:
        """Stores a namespace's ended days and then its checkpoint. Returns the number of bytes written."""
        tally = self._tallies[namespace]
        del self._changed[namespace]
        written_bytes = 0
        try:
            for day, counted in (*tally.ended.items(), (day_of(tally.at), tally.checkpoint())):
                written_bytes += await store(self._transactor, workloads_key(day, namespace), counted)
                if counted.at is None:
                    tally.ended.pop(day, None)
        except BaseException:
            self._changed[namespace] = None
            raise
        if tally.is_empty and namespace not in self._changed:
            del self._tallies[namespace]
        return written_bytes

    def _cached(self, prefix: str) -> Sequence[Record]:
        if (records := self._reader.cached(prefix)) is None:
            raise Unavailable("the watch cache has not been loaded")
        return records
