"""Stores heartbeats and the gaps between them. `admission.enforcement.heartbeats` explains the design."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from typing import Final

from prometheus_client import Metric

from admission.enforcement.gaps import decode_gaps, encode_gaps, with_gap
from admission.enforcement.heartbeats import Heartbeat, Sender
from admission.interface import FencingToken
from apis.garden.storage_keys import gaps_key, heartbeats_prefix
from apis.garden.v1beta1.meteredcluster import HEARTBEAT_COLUMN, METERED_CLUSTER, entries_of
from apis.meta import metrics
from apis.meta.clock import Clock
from apis.meta.resource import Resource
from apis.meta.storage.transaction import (
    Delete,
    Put,
    Snapshot,
    Transaction,
    TransactionConflict,
    Unavailable,
    Write,
)
from apis.meta.storage.transactor import Transactor
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from storage.interface import Reader

_MIN_INTERVAL: Final = timedelta(seconds=10)
"""A heartbeat that follows the stored one sooner than this isn't stored, so no sender can cause many writes."""

_ATTEMPTS: Final = 5

_AGE: Final = metrics.sampled(
    "quotaapi_heartbeat_age_seconds",
    "Time since the last heartbeat that a cluster's meter has sent for a Meter. Shoots are left out.",
    ("meter", "metered_cluster"),
)

_Stored = Mapping[str, Snapshot]


class HeartbeatStore:
    """Writes the records of heartbeats and gaps. Its methods must not be cancelled, and raise TransactionError.

    A controller passes its `fencing_token`, so that it only writes while this replica is the leader.
    """

    def __init__(
        self,
        transactor: Transactor,
        clock: Clock,
        fencing_token: Callable[[], FencingToken] | None = None,
    ) -> None:
        self._transactor = transactor
        self._clock = clock
        self._fencing_token = fencing_token

    async def renew(self, *senders: Sender) -> None:
        """Stores the current time for one or more senders of the same cluster. That ends the gaps of silent ones."""

        def writes(stored: _Stored) -> Iterator[Write]:
            now = self._clock()
            records = [stored[sender.key].record for sender in senders]
            previous = [Heartbeat.of_record(record) for record in records if record]
            yield from _end_gaps(stored, previous, now)
            # A stored time in the future is replaced, because it would hide the next outage.
            recent = {last.sender for last in previous if abs(now - last.time) < _MIN_INTERVAL}
            yield from (Put(sender.key, Heartbeat(sender, now).encode()) for sender in senders if sender not in recent)

        await self._update((_gaps_key(senders[0]), *(sender.key for sender in senders)), writes)

    async def forget(self, sender: Sender) -> None:
        """Stops expecting heartbeats from a sender. If it was silent, that ends its gap."""

        def writes(stored: _Stored) -> Iterator[Write]:
            if record := stored[sender.key].record:
                yield from _end_gaps(stored, [Heartbeat.of_record(record)], self._clock())
                yield Delete(sender.key)

        await self._update((_gaps_key(sender), sender.key), writes)

    async def prune(self, key: str, first_kept: date) -> None:
        """Removes the gaps that ended before the day `first_kept` from one record."""

        def writes(stored: _Stored) -> Iterator[Write]:
            gaps = decode_gaps(stored[key].record)
            kept = [gap for gap in gaps if gap.end.date() >= first_kept]
            if kept != gaps:
                yield Put(key, encode_gaps(kept)) if kept else Delete(key)

        await self._update((key,), writes)

    async def _update(self, keys: Sequence[str], decide: Callable[[_Stored], Iterator[Write]]) -> None:
        """Commits the writes that `decide` yields. The first key is that of the gaps, and its lock covers the rest."""
        async with self._transactor.lock_object(keys[0]):
            for _ in range(_ATTEMPTS):
                stored = await self._transactor.newest(keys)
                if not (writes := list(decide(stored))):
                    return
                guards = {write.key: stored[write.key].mod_revision for write in writes}
                if self._fencing_token is not None:
                    token = self._fencing_token()
                    guards[token.key] = token.mod_revision
                with suppress(TransactionConflict):
                    await self._transactor.commit(Transaction(guards, writes))
                    return
        raise Unavailable(f"other servers keep changing {keys[-1]}")


def _gaps_key(sender: Sender) -> str:
    return gaps_key(sender.cluster, sender.namespace)


def _end_gaps(stored: _Stored, previous: Sequence[Heartbeat], now: datetime) -> Iterator[Write]:
    if silent := [last for last in previous if last.is_overdue(now)]:
        key = _gaps_key(silent[0].sender)
        gaps = decode_gaps(stored[key].record)
        for last in silent:
            gaps = with_gap(gaps, last.gap._replace(end=now))
        yield Put(key, encode_gaps(gaps))


def cluster_table(transactor: Transactor) -> Resource:
    """Returns the declaration from which Tables of MeteredClusters are rendered, with their last heartbeats."""

    def last_heartbeat(cluster: Object, _header: object) -> str | None:
        snapshots = (transactor.known(Sender.of_entry(cluster, entry).key) for entry in entries_of(cluster))
        times = [Heartbeat.of_record(snapshot.record).time for snapshot in snapshots if snapshot and snapshot.record]
        return format_rfc3339(max(times)) if times else None

    filled = replace(HEARTBEAT_COLUMN, cell=last_heartbeat)
    columns = (filled if column is HEARTBEAT_COLUMN else column for column in METERED_CLUSTER.columns)
    return replace(METERED_CLUSTER, columns=tuple(columns))


@dataclass(frozen=True, slots=True, eq=False)
class HeartbeatCollector:
    """Reports the age of the ordinary clusters' heartbeats to Prometheus."""

    reader: Reader
    clock: Clock

    def collect(self) -> Iterator[Metric]:
        now = self.clock()
        heartbeats = map(Heartbeat.of_record, self.reader.cached(heartbeats_prefix()) or ())
        yield _AGE.by({(sender.meter, sender.cluster): (now - time).total_seconds() for sender, time in heartbeats})
