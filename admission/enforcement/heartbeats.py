"""The stored time up to which each Meter's claims are known to have followed their objects.

A meter that has died cannot report it, and neither can a server whose etcd is down. So nothing here waits for a
report of a failure. Each replica of the meter sends heartbeats, and each heartbeat moves that time to the present,
except in the namespaces that it names as *delayed*. A time that is older than `TIMEOUT` is an ongoing gap (see `gaps`).
The heartbeat that moves it again stores the gap, in the same transaction. That one rule covers every cause:

* Without heartbeats, the time stands still for all namespaces, because nobody knows which ones the cluster now has.
* If writes fail, are refused or wait in a backlog, it stands still for their namespaces.
* If a replica cannot watch a Meter's objects, it names all namespaces that the Meter selects.
* If a Meter or a MeteredCluster is deleted, the record is *retired*. It is picked up again if they come back, even
  if the cluster then has another name. A different cluster that takes the name starts afresh.

For a restricted member, "all namespaces" only means those that it may charge. They are stored with the time, so that
neither a later restriction nor the deletion of the MeteredCluster changes which bills list a gap.

Each replica does all the work, so a namespace only stays delayed while all replicas say so. They needn't remember
anything across a restart, and their clocks don't matter.

A meter is *silent* if no replica has been able to watch the objects for `TIMEOUT`. Only that affects the conditions.

A heartbeat takes the same path as the meter's claims, and is stored next to them. So it is missing if
the meter, the servers or etcd were down, or etcd was full. A restore or an import brings back an old
time along with the old claims, so the gap covers exactly what was lost.

The time has a hidden record of its own, because a field in the MeteredCluster would wake its watchers. Readers compare
it with their clock, so they notice a silence even while nothing can be written. The leader only copies the result
into the conditions (`quotaapi.controllers.metering.meter_liveness`).

The alternatives have these drawbacks:

* Withholding heartbeats while a claim is refused would put one team's trouble on every team's bill.
* A meter that reported finished gaps would lose them in a restart, and one broken replica would report gaps while the
  other does the work.
* A warning that depends on the cluster's status would disappear with its cause, although the bill stays wrong.
* Accepting all claims of a Shoot, so that none is ever refused, would let a few projects exhaust the servers' memory.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from functools import lru_cache
from types import MappingProxyType
from typing import Final, NamedTuple, Self

from admission.enforcement.gaps import Gap
from apis.garden.storage_keys import heartbeat_key, retired_heartbeat_key
from apis.garden.v1beta1.metering.heartbeat import ALL_NAMESPACES, TIMEOUT_SECONDS
from apis.garden.v1beta1.metering.silence import STOP_AFTER
from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object

TIMEOUT: Final = timedelta(seconds=TIMEOUT_SECONDS)

_MAX_BACKDATING_SECONDS: Final = 60
"""Covers the time that it takes to notice a dead watch, but lets another replica end the delay before it is a gap."""


class Sender(NamedTuple):
    """Identifies one entry in a MeteredCluster's status. `namespace` is that of the cluster's Shoot, or empty."""

    meter: str
    cluster: str
    namespace: str = ""

    @classmethod
    def of_entry(cls, cluster: Object, entry: Object) -> Self:
        return cls(entry["name"], cluster["metadata"]["name"], text_at(cluster, "spec", "shootRef", "namespace"))

    @property
    def key(self) -> str:
        return heartbeat_key(self.meter, self.cluster, self.namespace)

    @property
    def retired_key(self) -> str:
        return retired_heartbeat_key(self.key)


class Progress(NamedTuple):
    """What one heartbeat says about one Meter. `delays` maps namespaces, or `ALL_NAMESPACES`, to seconds."""

    is_watching: bool = True
    delays: Mapping[str, int] = MappingProxyType({})


class Heartbeat(NamedTuple):
    """The combined heartbeats of a sender's replicas.

    `time` is that of the last one from a replica that was watching the objects, and `heard` is that of the last one
    from any replica. `delayed` maps namespaces, or `ALL_NAMESPACES`, to the time at which their delay began.

    `restriction` has the sorted namespaces of a restricted member, and is otherwise empty.
    """

    sender: Sender
    time: datetime
    heard: datetime
    delayed: Mapping[str, datetime] = MappingProxyType({})
    restriction: tuple[str, ...] = ()
    cluster_uid: str = ""

    @staticmethod
    def of_record(record: Record) -> Heartbeat:
        return _decode(record.body)

    def encode(self) -> bytes:
        fields = self.sender._asdict() | {"time": format_rfc3339(self.time)}
        if self.heard != self.time:
            fields["heard"] = format_rfc3339(self.heard)
        if self.delayed:
            fields["delayed"] = {name: format_rfc3339(since) for name, since in self.delayed.items()}
        if self.restriction:
            fields["restriction"] = list(self.restriction)
        if self.cluster_uid:
            fields["clusterUID"] = self.cluster_uid
        return codec.encode(fields)

    @property
    def spending_ends(self) -> datetime:
        """The time at which the sender's pods or ResourceClaims stop spending, unless it is heard again."""
        return self.heard + STOP_AFTER

    def is_from(self, cluster_uid: str) -> bool:
        """Reports whether the cluster with this uid may have sent the heartbeat. Not every record has a uid."""
        return self.cluster_uid in ("", cluster_uid)

    def is_overdue(self, now: datetime) -> bool:
        return now - self.time > TIMEOUT

    def gaps(self, now: datetime) -> list[Gap]:
        """Returns the ongoing gaps, with a separate one for each delayed namespace."""
        meter, cluster, namespace = self.sender
        return [
            Gap(
                namespace,
                cluster,
                since,
                meters=(meter,),
                affected_namespaces=self.restriction if name == ALL_NAMESPACES else (name,),
            )
            for name, since in {ALL_NAMESPACES: self.heard, **self.delayed}.items()
            if now - since > TIMEOUT
        ]

    def after(self, progress: Progress, now: datetime) -> Heartbeat:
        """Returns the record after another heartbeat. The caller must store the gaps that it no longer has."""
        delays = progress.delays
        if self.restriction and delays.keys() - self.restriction:
            # This can't go on that namespace's bill, but the total must not look complete either.
            delays = {ALL_NAMESPACES: max(delays.values())}
        delayed = dict(self.delayed) if ALL_NAMESPACES in delays else {}
        for name, seconds in delays.items():
            since = self.delayed.get(name) or self.delayed.get(ALL_NAMESPACES) or self._start_of_delay(seconds, now)
            delayed[name] = min(since, now)
        return self._replace(time=now if progress.is_watching else min(self.time, now), heard=now, delayed=delayed)

    def _start_of_delay(self, seconds: int, now: datetime) -> datetime:
        if now - self.heard > TIMEOUT:
            return now  # The time until now is already a gap.
        if seconds > TIMEOUT_SECONDS:
            return self.heard  # It has been reported before, so another replica has done the work since.
        return min(self.heard, now - timedelta(seconds=min(seconds, _MAX_BACKDATING_SECONDS)))


# Every AppliedQuota and report reads all heartbeats. This is enough for 500 clusters with 16 Meters.
@lru_cache(maxsize=8192)
def _decode(body: bytes) -> Heartbeat:
    fields = codec.decode_leniently(body)
    return Heartbeat(
        Sender(fields["meter"], fields["cluster"], fields["namespace"]),
        parse_rfc3339(fields["time"]),
        parse_rfc3339(fields.get("heard", fields["time"])),
        {name: parse_rfc3339(since) for name, since in fields.get("delayed", {}).items()},
        tuple(fields.get("restriction", ())),
        fields.get("clusterUID", ""),
    )


def overdue(records: Iterable[Record], now: datetime) -> list[Heartbeat]:
    """Returns the last heartbeats of the senders that are silent."""
    cutoff = now - TIMEOUT
    return [last for record in records if (last := _decode(record.body)).time < cutoff]
