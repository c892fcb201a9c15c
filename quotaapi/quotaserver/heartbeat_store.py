"""Stores heartbeats and the gaps between them. `admission.enforcement.heartbeats` explains the design."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from functools import partial
from typing import Final

from prometheus_client import Metric

from admission.enforcement.gaps import Gap, decode_gaps, encode_gaps, union_of_names, with_gaps
from admission.enforcement.heartbeats import Heartbeat, Progress, Sender
from admission.interface import FencingToken
from apis.garden.storage_keys import RETIRED_HEARTBEATS, gaps_key, heartbeats_prefix
from apis.garden.v1beta1.metering.meteredcluster import restriction_of
from apis.meta import metrics
from apis.meta.clock import Clock
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Delete, Put, Snapshot, Transaction, TransactionConflict, Unavailable, Write
from apis.meta.storage.transactor import Transactor
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.quotaserver.fleet import namespaces_of_cluster
from storage.interface import Reader

_MIN_INTERVAL: Final = timedelta(seconds=10)
"""A heartbeat that follows the stored one sooner than this is only stored if it ends a delay."""

_ATTEMPTS: Final = 5

_AGE: Final = metrics.sampled(
    "quotaapi_heartbeat_age_seconds",
    "Time since the last heartbeat that a cluster's meter has sent for a Meter. Shoots are left out.",
    ("meter", "metered_cluster"),
)
_DELAY: Final = metrics.sampled(
    "quotaapi_claim_delay_seconds",
    "Longest time for which a Meter's claims in a namespace had been out of date at the cluster's last heartbeat. "
    "Shoots are left out.",
    ("meter", "metered_cluster"),
)

_Stored = Mapping[str, Snapshot]


@dataclass(frozen=True, slots=True)
class _Renewal:
    """A sender's record before and after a heartbeat."""

    last: Heartbeat
    new: Heartbeat
    ends_retirement: bool = False

    def writes(self) -> Iterator[Write]:
        if self.ends_retirement:
            yield Delete(self.new.sender.retired_key)
        yield Put(self.new.sender.key, self.new.encode())

    def ended_gaps(self, now: datetime) -> set[Gap]:
        last = self.last
        if last.restriction != self.new.restriction:  # It may have changed at any time since the last heartbeat.
            last = last._replace(restriction=union_of_names(last.restriction, self.new.restriction))
        return set(last.gaps(now)).difference(self.new.gaps(now))


class HeartbeatStore:
    """Writes the records of heartbeats and gaps. Its methods must not be cancelled, and raise TransactionError.

    A controller passes its `fencing_token`, so that it only writes while this replica is the leader.
    """

    def __init__(
        self,
        transactor: Transactor,
        reader: Reader,
        clock: Clock,
        fencing_token: Callable[[], FencingToken] | None = None,
    ) -> None:
        self._transactor = transactor
        self._reader = reader
        self._clock = clock
        self._fencing_token = fencing_token

    async def renew(self, cluster: Object, reported: Mapping[Sender, Progress]) -> None:
        """Stores a heartbeat for one or more senders of a MeteredCluster, and the gaps that it ends."""
        uid = text_at(cluster, "status", "clusterUID")
        restriction = tuple(sorted(restriction_of(cluster, partial(namespaces_of_cluster, self._reader))))

        def writes(stored: _Stored) -> Iterator[Write]:
            now = self._clock()
            ended: set[Gap] = set()
            for sender, progress in reported.items():
                received = Heartbeat(sender, time=now, heard=now, restriction=restriction, cluster_uid=uid)
                if renewal := self._renewal(stored, received, progress):
                    yield from renewal.writes()
                    ended |= renewal.ended_gaps(now)
            yield from _end_gaps(stored, list(ended), now)

        await self._update(_keys(*reported), writes)

    def _renewal(self, stored: _Stored, received: Heartbeat, progress: Progress) -> _Renewal | None:
        """Combines a heartbeat with its sender's last one. Returns None if there is nothing to store."""
        sender = received.sender
        uid = received.cluster_uid
        now = received.heard
        current = _heartbeat_in(stored[sender.key])
        retired = _heartbeat_in(stored[sender.retired_key])

        def after(last: Heartbeat) -> Heartbeat:
            return last._replace(restriction=received.restriction, cluster_uid=uid).after(progress, now)

        # Another cluster's retired heartbeat is left alone, because that cluster may come back under a new name.
        if retired and retired.is_from(uid):
            last = current or retired
            new = after(last)._replace(time=now)  # The sender wasn't expected to watch until now.
            return _Renewal(last, new, ends_retirement=True)
        if current:
            new = after(current)
            return None if _is_repetition(current, new) else _Renewal(current, new)
        if not progress.is_watching:
            return None  # Metering hasn't begun yet.
        # This is the sender's first heartbeat. If its cluster had another name, the time in between can be a gap.
        heard = max((former.heard for former in self._before_renaming(sender, uid)), default=now)
        last = received._replace(heard=heard)
        return _Renewal(last, after(last))

    def _before_renaming(self, sender: Sender, uid: str) -> list[Heartbeat]:
        """Returns the retired heartbeats that the cluster with this uid has sent for the same Meter."""
        retired = map(Heartbeat.of_record, self._reader.cached(RETIRED_HEARTBEATS) or ())
        own = (last for last in retired if uid and last.cluster_uid == uid)
        return [last for last in own if last.sender._replace(cluster=sender.cluster) == sender]

    async def retire(self, sender: Sender) -> None:
        """Stops expecting heartbeats from a sender, and ends its gaps. If it comes back, its absence becomes a gap."""

        def writes(stored: _Stored) -> Iterator[Write]:
            if record := stored[sender.key].record:
                yield from self._remove(stored, record)
                yield Put(sender.retired_key, record.body)

        await self._update(_keys(sender), writes)

    async def forget(self, sender: Sender) -> None:
        """Like `retire`, but for a cluster in which nothing runs, so that its absence is no gap."""
        cached = await self._reader.get(sender.key, resource_version=0)
        renamed = self._before_renaming(sender, Heartbeat.of_record(cached).cluster_uid) if cached else ()
        # Otherwise, the next heartbeat would look like the first one under a new name.
        former_keys = [last.sender.retired_key for last in renamed]

        def writes(stored: _Stored) -> Iterator[Write]:
            if record := stored[sender.key].record:
                yield from self._remove(stored, record)
                yield from (Delete(key) for key in former_keys if stored[key].record)

        await self._update([*_keys(sender), *former_keys], writes)

    def _remove(self, stored: _Stored, record: Record) -> Iterator[Write]:
        now = self._clock()
        yield from _end_gaps(stored, Heartbeat.of_record(record).gaps(now), now)
        yield Delete(record.key)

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


def _keys(*senders: Sender) -> list[str]:
    own = (key for sender in senders for key in (sender.retired_key, sender.key))
    return [gaps_key(senders[0].cluster, senders[0].namespace), *own]


def _heartbeat_in(stored: Snapshot) -> Heartbeat | None:
    return Heartbeat.of_record(stored.record) if stored.record else None


def _is_repetition(last: Heartbeat, new: Heartbeat) -> bool:
    # A stored time in the future is replaced, because it would hide the next outage.
    is_recent = max(abs(new.time - last.time), abs(new.heard - last.heard)) < _MIN_INTERVAL
    return is_recent and last.delayed.keys() <= new.delayed.keys()


def _end_gaps(stored: _Stored, ongoing: Sequence[Gap], now: datetime) -> Iterator[Write]:
    if ongoing:
        key = gaps_key(ongoing[0].cluster, ongoing[0].namespace)
        ended = (gap._replace(end=now) for gap in ongoing)
        yield Put(key, encode_gaps(with_gaps(decode_gaps(stored[key].record), *ended)))


@dataclass(frozen=True, slots=True, eq=False)
class HeartbeatCollector:
    """Reports the age of the ordinary clusters' heartbeats, and the delays that they name, to Prometheus."""

    reader: Reader
    clock: Clock

    def collect(self) -> Iterator[Metric]:
        now = self.clock()
        stored = map(Heartbeat.of_record, self.reader.cached(heartbeats_prefix()) or ())
        heartbeats = {(last.sender.meter, last.sender.cluster): last for last in stored}
        yield _AGE.by({labels: (now - last.time).total_seconds() for labels, last in heartbeats.items()})
        yield _DELAY.by({labels: _longest_delay(last).total_seconds() for labels, last in heartbeats.items()})


def _longest_delay(last: Heartbeat) -> timedelta:
    return last.heard - min(last.delayed.values(), default=last.heard)
