"""Reads the recorded refusals (`admission.quota.refusal_records`) from etcd, and filters them for the client.

The rules are the same as for bills. If a user only has permission in one namespace, they see nothing about an
earlier namespace that had the same name. A list for one quota names only that quota and its descendants. A
quota counts as a descendant if it was one at the time of the refusal.

Days are read one at a time, from newest to oldest. A list for one namespace reads one key per day. Any other
list scans the records of all namespaces that had refusals on that day.
"""

import hashlib
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import date, timedelta
from typing import Final, NamedTuple

from admission.quota.refusal_records import DayRefusals, RecordedCause, Subject, Tally
from apis.garden.storage_keys import refusals_key
from apis.garden.v1beta1.bill import BY_NAMESPACE, BY_TEAM
from apis.garden.v1beta1.common import Action
from apis.garden.v1beta1.refusal import KEPT_DAYS
from apis.meta.encoding import codec
from apis.meta.storage.record import Record
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object, valueclass
from quotaapi.quotaserver.computed.bill_query import ParsedBillQuery
from quotaapi.quotaserver.computed.biller import Biller
from quotaapi.quotaserver.computed.refusal_query import RefusalQuery
from quotaapi.quotaserver.computed.teams import Teams
from storage.paging import read_pages

_RECORDS_PER_READ: Final = 50
"""The number of records to read at once. Decoding them blocks other tasks for up to about ten milliseconds."""

_NO_CAUSE: Final = {"quota": "", "metric": "", "reason": ""}


@valueclass
class RefusalPage:
    """A page of Refusals, without `apiVersion` and `kind`. `continue_token` is empty on the last page."""

    items: Sequence[Object]
    continue_token: str = ""


class _Row(NamedTuple):
    """The count of similar refusals in one namespace on one day.

    `subject` says what was refused and why. It only names the quotas that the client is allowed to see.
    """

    namespace: str
    subject: Subject
    tally: Tally


@dataclass(frozen=True, slots=True)
class RefusalReader:
    """Reads pages of refusals. Its methods raise storage errors and StatusError."""

    biller: Biller

    async def page(self, query: RefusalQuery) -> RefusalPage:
        """Returns a page of the refusals that match the query. The caller must have checked the user's permission."""
        if query.team or query.group_by == BY_TEAM:
            query = replace(query, teams=await self._teams(query))
        if query.group_by:
            return RefusalPage(await self._sums(query))
        items: list[Object] = []
        for day in _days(query):
            if len(items) >= query.limit:
                return RefusalPage(items, day.isoformat())
            rows = [row async for row in self._rows(query, day)]
            rows.sort(key=lambda row: row.tally.last_time, reverse=True)
            items += (_item(day, row) for row in rows)
        return RefusalPage(items)

    async def page_within_namespace(self, query: RefusalQuery) -> RefusalPage:
        """Returns a page of refusals for a user who only has permission in `query.namespace`."""
        namespace = await self.biller.namespaces.live_namespace(query.namespace)
        if namespace is None:
            return RefusalPage(())
        created = text_at(namespace, "metadata", "creationTimestamp")
        first = max(query.first, parse_rfc3339(created).date()) if created else query.first
        uid = text_at(namespace, "metadata", "uid")
        return await self.page(replace(query, first=first, namespace_uid=uid))

    async def _teams(self, query: RefusalQuery) -> Teams:
        """Groups the namespaces that the query covers into teams, in the same way as a bill does."""
        bill = ParsedBillQuery(
            now=query.now,
            first=query.first,
            last=query.last,
            group_by=BY_TEAM,
            namespace=query.namespace,
            quota=query.quota,
            quota_uid=query.quota_uid,
        )
        return await self.biller.teams(bill)

    async def _sums(self, query: RefusalQuery) -> list[Object]:
        sums: dict[tuple[str, Action], Tally] = {}
        for day in _days(query):
            async for row in self._rows(query, day):
                for group in _groups(query, row):
                    key = (group, row.subject.action)
                    sums[key] = row.tally.plus(sums.get(key))
        return [_sum_item(query, *key, sums[key]) for key in sorted(sums)]

    async def _rows(self, query: RefusalQuery, day: date) -> AsyncIterator[_Row]:
        prefix = refusals_key(day)
        # A team is either a quota, named `namespace/name`, or a single namespace.
        only_namespace = query.namespace or ("" if "/" in query.team else query.team)
        async for record in self._records(prefix, only_namespace):
            # Most records belong to other teams, and searching a record is much faster than decoding it.
            if query.quota.encode() not in record.body:
                continue
            # Merge rows that differ only in details that the list may not show.
            rows: dict[Subject, Tally] = {}
            for subject, tally in DayRefusals.of_record(record).rows.items():
                if (visible := _visible(query, subject)) is not None:
                    rows[visible] = tally.plus(rows.get(visible))
            for subject, tally in rows.items():
                row = _Row(record.key.removeprefix(prefix), subject, tally)
                if not query.team or query.team == _team_of(query, row):
                    yield row

    async def _records(self, prefix: str, namespace: str) -> AsyncIterator[Record]:
        backend = self.biller.backend
        if namespace:
            _, snapshots = await backend.read([prefix + namespace])
            if (stored := snapshots[prefix + namespace].record) is not None:
                yield stored
            return
        async for page in read_pages(backend, prefix, revision=0, max_keys=_RECORDS_PER_READ):
            for record in page:
                yield record


def _days(query: RefusalQuery) -> list[date]:
    """Returns the days in the query's range, newest first. A day is left out if it is no longer retained."""
    today = query.now.date()
    kept = (today - timedelta(age) for age in range(KEPT_DAYS + 1))
    return [day for day in kept if query.first <= day <= query.last]


def _visible(query: RefusalQuery, subject: Subject) -> Subject | None:
    """Returns the description of a refusal, naming only the quotas that the client is allowed to see.

    Returns None if the refusal doesn't belong in the list at all.
    """
    if query.namespace_uid and subject.namespace_uid not in ("", query.namespace_uid):
        return None
    if not query.quota:
        return subject
    causes = tuple(
        replace(cause, lineage=cause.lineage[depth:])
        for cause in subject.causes
        for depth, quota in enumerate(cause.lineage)
        if quota.name == query.quota and query.quota_uid in ("", quota.uid)
    )
    return replace(subject, causes=causes) if causes else None


def _groups(query: RefusalQuery, row: _Row) -> set[str]:
    if query.group_by == BY_NAMESPACE:
        return {row.namespace}
    if query.group_by == BY_TEAM:
        return {_team_of(query, row)}
    return set(_quotas_of(row))


def _team_of(query: RefusalQuery, row: _Row) -> str:
    return query.teams.of_day(row.namespace, _quotas_of(row))


def _quotas_of(row: _Row) -> list[str]:
    """Returns the names of the quotas that caused a refusal, and of their ancestors."""
    return [quota.name for cause in row.subject.causes for quota in cause.lineage]


def _item(day: date, row: _Row) -> Object:
    first, *others = list(_cause_fields(row.subject.causes)) or [_NO_CAUSE]
    return {
        "metadata": {"name": f"{day}.{_digest(row.subject.encode())}", "namespace": row.namespace},
        "date": day.isoformat(),
        "workload": row.subject.workload,
        **first,
        **({"alsoExceeded": others} if others else {}),
        **_tally_fields(row.subject.action, row.tally),
    }


def _cause_fields(causes: Sequence[RecordedCause]) -> Iterator[Object]:
    for cause in causes:
        yield {"quota": cause.lineage[-1].name, "metric": cause.metric, "reason": cause.reason}


def _sum_item(query: RefusalQuery, group: str, action: Action, tally: Tally) -> Object:
    metadata = {"name": f"sum.{_digest([group, action.value])}"}
    if query.group_by == BY_NAMESPACE:
        return {"metadata": metadata | {"namespace": group}, **_tally_fields(action, tally)}
    if query.namespace:
        metadata["namespace"] = query.namespace
    field = "team" if query.group_by == BY_TEAM else "quota"
    return {"metadata": metadata, field: group, **_tally_fields(action, tally)}


def _tally_fields(action: Action, tally: Tally) -> Object:
    return {
        "action": action.value,
        "count": tally.requests,
        "lastTime": format_rfc3339(tally.last_time),
    }


def _digest(identity: object) -> str:
    """Returns a hash that makes an item's name unique. The hash doesn't change as the item's count grows."""
    return hashlib.sha256(codec.encode(identity)).hexdigest()[:8]
