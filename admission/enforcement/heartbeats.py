"""The stored time at which each meter was last known to work.

A meter that has died cannot report it, and neither can a server whose etcd is down. So nothing here waits for a
report of a failure. Each replica of the meter sends heartbeats that name the Meters whose watches work, and the server
stores the time of arrival for each. A meter is *silent* once that time is older than `TIMEOUT`. The next heartbeat
then stores the silence as a gap (see `gaps`), in the same transaction as the new time.

A heartbeat takes the same path as the meter's claims, and is stored next to them. So it is missing whenever they
may be wrong: the meter, the servers or etcd were down, or etcd was full. A restore or an import brings back an old
time along with the old claims, so the gap covers exactly what was lost.

The time has a hidden record of its own, because a field in the MeteredCluster would wake its watchers. Readers compare
it with their clock, so they notice a silence even while nothing can be written. The leader only copies the result
into the conditions (`quotaapi.controllers.meter_liveness`).
"""

from collections.abc import Iterable
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Final, NamedTuple, Self

from admission.enforcement.gaps import Gap
from apis.garden.storage_keys import heartbeat_key
from apis.garden.v1beta1.heartbeat import TIMEOUT_SECONDS
from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object

TIMEOUT: Final = timedelta(seconds=TIMEOUT_SECONDS)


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


class Heartbeat(NamedTuple):
    """A sender's latest heartbeat."""

    sender: Sender
    time: datetime

    @staticmethod
    def of_record(record: Record) -> "Heartbeat":
        return _decode(record.body)

    def encode(self) -> bytes:
        return codec.encode(self.sender._asdict() | {"time": format_rfc3339(self.time)})

    def is_overdue(self, now: datetime) -> bool:
        return now - self.time > TIMEOUT

    @property
    def gap(self) -> Gap:
        """The ongoing gap that has begun with this heartbeat, if the next one is overdue."""
        return Gap(self.sender.namespace, self.sender.cluster, self.time)


# Every AppliedQuota and report reads all heartbeats. This is enough for 500 clusters with 16 Meters.
@lru_cache(maxsize=8192)
def _decode(body: bytes) -> Heartbeat:
    fields = codec.decode_leniently(body)
    return Heartbeat(Sender(fields["meter"], fields["cluster"], fields["namespace"]), parse_rfc3339(fields["time"]))


def overdue(records: Iterable[Record], now: datetime) -> list[Heartbeat]:
    """Returns the last heartbeats of the senders that are silent."""
    return [last for last in map(Heartbeat.of_record, records) if last.is_overdue(now)]
