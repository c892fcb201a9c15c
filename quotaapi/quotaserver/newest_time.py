"""Finds the newest time in the store. A starting server uses it to choose between two clocks that disagree."""

from collections.abc import Iterator
from datetime import datetime

from admission.enforcement.heartbeats import Heartbeat
from admission.quota.model.spending import moment_of
from apis.garden.storage_keys import HEARTBEATS, NAMESPACE_LEDGERS, resource_prefix
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta.types.times import parse_rfc3339
from storage.interface import Reader


def newest_time(reader: Reader) -> datetime | None:
    """Returns the time of the latest heartbeat, charge or new quota in the watch cache, or None if there is none."""
    return max(_times(reader), default=None)


def _times(reader: Reader) -> Iterator[datetime]:
    for record in reader.cached(HEARTBEATS) or ():
        yield Heartbeat.of_record(record).heard
    for record in reader.cached(NAMESPACE_LEDGERS) or ():
        if books := record.header.books:
            yield moment_of(books["at"])
    for record in reader.cached(resource_prefix(QUOTA.plural)) or ():
        yield parse_rfc3339(record.object()["metadata"]["creationTimestamp"])
