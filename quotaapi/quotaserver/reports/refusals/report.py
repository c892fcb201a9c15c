"""Computes a page of Refusals: either the recorded rows, newest first, or their sums.

Days are read one at a time, until the page is full. A `continue` token is the sort key of the previous page's last
item, so no item is returned twice. A row that is counted again in the meantime moves to the first page.
"""

import re
from collections.abc import AsyncIterator, Sequence
from datetime import UTC, date, datetime, timedelta
from typing import Final

from admission.quota.history.refusal_records import Tally
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.reports.groupings import BY_QUOTA, Groupings
from apis.garden.v1beta1.reports.refusal import DEFAULT_DAYS, KEPT_DAYS
from apis.meta.values import valueclass
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.pacing import pause
from quotaapi.quotaserver.reports.parameters import (
    day_range,
    grouping_parameter,
    invalid,
    invalid_token,
    limit_parameter,
)
from quotaapi.quotaserver.reports.refusals.items import row_item, sum_item
from quotaapi.quotaserver.reports.refusals.resolution import CurrentQuotas
from quotaapi.quotaserver.reports.refusals.rows import Row, read_rows
from quotaapi.quotaserver.reports.scope import ReportScope
from quotaapi.quotaserver.reports.serving import ReportPage, ReportRequest
from quotaapi.quotaserver.reports.sources import ReportSources

_ROW_TOKEN: Final = re.compile(r"([0-9]{1,11})\.([-a-z0-9]+)\.([0-9]{1,3})")


@valueclass
class _RefusalQuery:
    """A parsed request. `days` are the days to read, newest first. An empty `action` matches both."""

    scope: ReportScope
    days: Sequence[date]
    action: str
    group_by: str
    limit: int
    token: str


async def read_refusals(sources: ReportSources, request: ReportRequest) -> ReportPage:
    """Returns a page of Refusals. Raises a 400 error for invalid parameters, and storage errors."""
    asked = _parse(request)
    return await (_sums if asked.group_by else _newest_rows)(sources, asked)


def _parse(request: ReportRequest) -> _RefusalQuery:
    given = request.parameters
    group_by = grouping_parameter(given, Groupings.REFUSALS)
    action = query.first(given, "action")
    if action and action not in list(Action):
        raise invalid("action", action, "Deny or Warn")
    today = request.now.date()
    first, last = day_range(given, today, _default_first)
    kept = (today - timedelta(age) for age in range(KEPT_DAYS + 1))
    days = [day for day in kept if max(first, request.scope.since) <= day <= last]
    return _RefusalQuery(request.scope, days, action, group_by, limit_parameter(given), query.first(given, "continue"))


def _default_first(last: date) -> date:
    return date.fromordinal(max(1, last.toordinal() - DEFAULT_DAYS + 1))


def _rows(sources: ReportSources, asked: _RefusalQuery, day: date) -> AsyncIterator[Row]:
    return (row async for row in read_rows(sources, asked.scope, day) if asked.action in ("", row.subject.action))


async def _newest_rows(sources: ReportSources, asked: _RefusalQuery) -> ReportPage:
    days = asked.days
    after = None
    if asked.token:
        if (token := _ROW_TOKEN.fullmatch(asked.token)) is None:
            raise invalid_token(asked.token)
        seconds = int(token[1])
        after = (-seconds, token[2], int(token[3]))
        days = [day for day in days if day <= datetime.fromtimestamp(seconds, UTC).date()]
    found: list[tuple[date, Row]] = []
    following = ""
    for day in days:
        rows = [row async for row in _rows(sources, asked, day)]
        rows.sort(key=_newest_first)
        found += ((day, row) for row in rows if after is None or _newest_first(row) > after)
        if len(found) > asked.limit:
            _, last = found[asked.limit - 1]
            following = f"{_seconds(last)}.{last.namespace}.{last.position}"
            break
    quotas = CurrentQuotas(sources)
    items = []
    for day, row in found[: asked.limit]:
        await pause()
        items.append(row_item(day, row, is_resolved=quotas.is_resolved(row)))
    return ReportPage(items, following)


def _seconds(row: Row) -> int:
    return int(row.tally.last_time.timestamp())


def _newest_first(row: Row) -> tuple[int, str, int]:
    return -_seconds(row), row.namespace, row.position


def _counting_quotas(scope: ReportScope, row: Row) -> set[str]:
    """Returns the quotas whose sums include a row: the exceeded ones and their ancestors, or "" if it names none.

    A quota's report has no sums for the quotas above it, because it only has a part of their refusals.
    """
    lineages = [[quota.name for quota in cause.lineage] for cause in row.subject.causes]
    if scope.quota:
        return {name for lineage in lineages if scope.quota in lineage for name in lineage}
    return {name for lineage in lineages for name in lineage} or {""}


async def _sums(sources: ReportSources, asked: _RefusalQuery) -> ReportPage:
    last_group, _, last_action = asked.token.rpartition(".")
    if asked.token and last_action not in list(Action):
        raise invalid_token(asked.token)
    by_quota = asked.group_by == BY_QUOTA
    sums: dict[tuple[str, Action], Tally] = {}
    for day in asked.days:
        async for row in _rows(sources, asked, day):
            groups = _counting_quotas(asked.scope, row) if by_quota else {row.namespace}
            for group in groups:
                key = (group, row.subject.action)
                sums[key] = row.tally.without_amounts().plus(sums.get(key))
    keys = sorted(key for key in sums if key > (last_group, last_action))
    items = []
    for group, action in keys[: asked.limit]:
        namespace, quota = (asked.scope.namespace, group) if by_quota else (group, "")
        items.append(sum_item(namespace, quota, action, sums[group, action]))
    return ReportPage(items, ".".join(keys[asked.limit - 1]) if keys[asked.limit :] else "")
