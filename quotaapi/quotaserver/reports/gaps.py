"""Finds the gaps that concern a report's namespaces, and words the warnings about them."""

from collections.abc import Iterable, Iterator, Sequence, Set
from datetime import datetime
from functools import cache
from typing import Final

from admission.enforcement.gaps import Gap, decode_gaps
from admission.enforcement.heartbeats import Heartbeat
from apis.garden.storage_keys import GAPS, HEARTBEATS, RETIRED_HEARTBEATS, object_key, resource_prefix
from apis.garden.v1beta1.metering.meter import METER
from apis.garden.v1beta1.metering.meteredcluster import METERED_CLUSTER
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.reports.sources import ReportSources

_MAX_WARNINGS: Final = 10


async def find_gaps(
    sources: ReportSources, namespaces: Set[str] | None, now: datetime, *, only_ongoing: bool = False
) -> list[Gap]:
    """Returns the gaps that concern these namespaces, without the names of any others. Raises Unavailable.

    If `namespaces` is None, it returns all gaps. They are not merged yet.
    """
    gaps = [] if only_ongoing else await sources.restore_gaps()
    # Read these without yielding, because a gap moves from one record to another when it ends.
    heartbeats = sources.cached(HEARTBEATS)
    retired = sources.cached(RETIRED_HEARTBEATS)
    ended = () if only_ongoing else sources.cached(GAPS)
    async for part in in_parts([*heartbeats, *await _expected_again(sources, retired)]):
        gaps += _within(namespaces, (gap for record in part for gap in Heartbeat.of_record(record).gaps(now)))
    async for part in in_parts(ended):
        gaps += _within(namespaces, (gap for record in part for gap in decode_gaps(record)))
    return gaps


async def _expected_again(sources: ReportSources, retired: Sequence[Record]) -> list[Record]:
    """Returns the retired heartbeats whose Meter or MeteredCluster has been created again, but doesn't work yet."""
    prefixes = (resource_prefix(kind.plural) for kind in (METER, METERED_CLUSTER))
    existing = {record.key: record for prefix in prefixes for record in sources.cached(prefix)}

    @cache
    def created(key: str) -> datetime:
        return parse_rfc3339(existing[key].object()["metadata"]["creationTimestamp"])

    @cache
    def cluster_uid(key: str) -> str:
        return text_at(existing[key].object(), "status", "clusterUID")

    def is_expected(record: Record) -> bool:
        last = Heartbeat.of_record(record)
        meter = object_key(METER.plural, "", last.sender.meter)
        cluster = object_key(METERED_CLUSTER.plural, "", last.sender.cluster)
        if meter not in existing or cluster not in existing:
            return False
        return last.is_from(cluster_uid(cluster)) and max(created(meter), created(cluster)) > last.heard

    return [record async for part in in_parts(retired) for record in part if is_expected(record)]


def _within(namespaces: Set[str] | None, gaps: Iterable[Gap]) -> Iterator[Gap]:
    for gap in gaps:
        if namespaces is None or gap.namespace in namespaces or gap.is_general:
            yield gap
        elif visible := tuple(name for name in gap.affected_namespaces if name in namespaces):
            yield gap._replace(affected_namespaces=visible)


def gap_warnings(gaps: Sequence[Gap]) -> Iterator[str]:
    """Yields a warning for each of the latest gaps. Those of all namespaces come first, so no tenant can hide them."""
    ordered = sorted(gaps, key=lambda gap: (gap.is_general, gap.end), reverse=True)
    yield from (gap.warning() for gap in ordered[:_MAX_WARNINGS])
    if len(gaps) > _MAX_WARNINGS:
        yield f"there are {len(gaps)} such gaps: to see the others, export the bill"
