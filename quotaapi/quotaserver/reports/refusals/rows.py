"""Reads one day's recorded refusals (`refusal_records`) from etcd, as far as a scope may see them.

A report for one quota has the refusals by that quota and its descendants. In the namespaces that the quota selected,
it also has the refusals by its ancestors. It names no other quota. What counts is how quotas and namespaces were
related at the time of the refusal.

Only a report for the whole cluster reads the records of all namespaces. For a quota, an index says which namespaces
to read, so one team's refusals don't slow down the reports of others.
"""

from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from datetime import date
from functools import reduce
from typing import Final, NamedTuple

from admission.quota.history.refusal_records import DayRefusals, QuotaIdentity, RecordedCause, Subject, Tally
from apis.garden.storage_keys import refusal_index_prefix, refusals_key
from apis.meta.storage.record import Record
from apis.meta.unstructured import text_at
from quotaapi.apiserver.pacing import pause
from quotaapi.quotaserver.reports.scope import ReportScope
from quotaapi.quotaserver.reports.sources import ReportSources
from storage.interface import Backend
from storage.paging import read_pages

_RECORDS_PER_READ: Final = 50


class Row(NamedTuple):
    """The count of similar refusals in one namespace on one day.

    `subject` only names the quotas that the client may see. `position` numbers the namespace's visible rows, and
    doesn't change as more are added. `recorded` has the stored rows that this one adds up, with all of their quotas.
    """

    namespace: str
    position: int
    subject: Subject
    tally: Tally
    recorded: Mapping[Subject, Tally]


async def read_rows(sources: ReportSources, scope: ReportScope, day: date) -> AsyncIterator[Row]:
    """Yields the rows of one day that are in the scope. Raises storage errors."""
    async for page in _record_pages(sources.backend, scope, day):
        for record in page:
            await pause()
            if scope.label and not await _has_label(sources, _namespace_of(record), *scope.label):
                continue
            # Merge the rows that differ only in details that the client may not see.
            rows: dict[Subject, dict[Subject, Tally]] = {}
            for subject, tally in DayRefusals.of_record(record).rows.items():
                if (visible := _visible(scope, subject)) is not None:
                    rows.setdefault(visible, {})[subject] = tally
            for position, (subject, recorded) in enumerate(rows.items()):
                yield Row(_namespace_of(record), position, subject, reduce(Tally.plus, recorded.values()), recorded)


async def _has_label(sources: ReportSources, name: str, key: str, value: str) -> bool:
    """Reports whether a namespace has a billing label now. Refusals don't record labels."""
    namespace = await sources.namespaces.namespace(name) if key in sources.billing_labels else None
    return text_at(namespace or {}, "metadata", "labels", key) == value


async def _record_pages(backend: Backend, scope: ReportScope, day: date) -> AsyncIterator[Sequence[Record]]:
    if scope.namespace:
        yield await _records_of(backend, day, [scope.namespace])
    elif scope.quota:
        index = refusal_index_prefix(day, scope.quota)
        async for entries in read_pages(backend, index, revision=0, max_keys=_RECORDS_PER_READ):
            yield await _records_of(backend, day, [_namespace_of(entry) for entry in entries])
    else:
        async for page in read_pages(backend, refusals_key(day), revision=0, max_keys=_RECORDS_PER_READ):
            yield page


async def _records_of(backend: Backend, day: date, namespaces: Sequence[str]) -> list[Record]:
    _, found = await backend.read([refusals_key(day, namespace) for namespace in namespaces])
    return [snapshot.record for snapshot in found.values() if snapshot.record is not None]


def _namespace_of(record: Record) -> str:
    return record.key.rpartition("/")[2]


def _visible(scope: ReportScope, subject: Subject) -> Subject | None:
    """Returns the subject with only the quotas that are in the scope, or None if the whole row is outside it."""
    if scope.namespace_uid and subject.namespace_uid not in ("", scope.namespace_uid):
        return None
    causes = tuple(
        RecordedCause(lineage, cause.metric, cause.reason)
        for cause in subject.causes
        if (lineage := _visible_lineage(scope, cause)) is not None
    )
    return replace(subject, causes=causes) if causes or not scope.quota else None


def _visible_lineage(scope: ReportScope, cause: RecordedCause) -> tuple[QuotaIdentity, ...] | None:
    """Returns the part of a cause's lineage that the scope may see, or None if the cause is hidden."""
    if not scope.quota:
        return cause.lineage
    for depth, quota in enumerate(cause.lineage):
        if _is_quota_of(scope, quota):
            return cause.lineage[depth:]
    if any(_is_quota_of(scope, quota) for quota in cause.descendants):
        return cause.lineage[-1:]
    return None


def _is_quota_of(scope: ReportScope, quota: QuotaIdentity) -> bool:
    return quota.name == scope.quota and scope.quota_uid in ("", quota.uid)
