"""Reads the recorded refusals for the plugin and the web UI. `report_scopes` explains which of them a user gets.

A user who may only read some quotas and their own namespace gets several responses, which are merged. The
responses can overlap, so adding them up would count some refusals twice. Instead, a workload's refusals on
one day are taken from just one response: the one that knows the most about them.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime
from typing import Final, cast

from apis.garden.v1beta1.common.amounts import readable
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.common.metric_nouns import metric_title
from apis.garden.v1beta1.common.quota_ref import QuotaRef, referenced_name
from apis.garden.v1beta1.quotas.refusal_causes import QUOTA_EXCEEDED, RESOURCE_OMITTED, TOO_MANY_QUOTAS
from apis.garden.v1beta1.reports.groupings import BY_QUOTA
from apis.garden.v1beta1.reports.parameters import MAX_LIMIT
from apis.garden.v1beta1.reports.refusal import REFUSAL
from apis.garden.v1beta1.wire.refusal import RawExceeded, RawRefusal
from apis.meta.types.times import parse_rfc3339
from quotaapi.console.client.calls import if_allowed
from quotaapi.console.model.periods import DayRange
from quotaapi.console.model.report_values import partial_note, scope_words
from quotaapi.console.readers.quota_reader import Asker
from quotaapi.console.readers.report_scopes import (
    Answer,
    ReportRequest,
    read_allowed_parts,
    read_report,
    read_topmost_quotas,
)

OTHER_WORKLOADS: Final = "(other workloads)"
"""The label for the row that combines all refusals that aren't listed under their own workload."""


@dataclass(frozen=True, slots=True)
class RefusalQuery:
    """The parameters of a request for refusals.

    Without a `period`, it covers the last seven days by the server's clock.

    `quota`, `namespace` and `action` are optional filters. The `quota` filter includes the refusals by the quota's
    descendants, and those by its ancestors in its namespaces.
    """

    period: DayRange | None = None
    quota: QuotaRef | None = None
    namespace: str = ""
    action: Action | None = None


@dataclass(frozen=True, slots=True)
class Exceeded:
    """A limit or a budget that was exceeded.

    `quota` has the form `namespace/name`, and is empty for the maximum number of a namespace's claims or quotas.
    `metric` is empty in the row that combines the refusals of several workloads. `max_requested` is the largest amount
    that one request asked for, ready for display, or "" if the server reports none. `is_omitted` is true if the
    pods didn't specify the metric, so that a higher limit wouldn't help.
    """

    quota: str
    metric: str
    is_budget: bool
    max_requested: str = ""
    is_omitted: bool = False

    @property
    def title(self) -> str:
        """Text such as "GPU limit", "Cost budget" or "Pods must specify requests.cpu"."""
        if self.is_omitted:
            return f"Pods must specify {self.metric}"
        return metric_title(self.metric, before="budget" if self.is_budget else "limit")

    @property
    def source(self) -> str:
        """The quota's name, or else a description of the maximum that the namespace has exceeded."""
        if self.quota:
            return self.quota
        if self.metric == TOO_MANY_QUOTAS.name:
            return "Too many quotas select the namespace"
        return "Too many objects in the namespace"


@dataclass(frozen=True, slots=True)
class Refusal:
    """One workload's refused API requests on one day.

    * `action` is Warn if the requests weren't actually refused, but were admitted with a warning.
    * `workload` is empty in a combined row. That row covers all workloads that have no row of their own.
    * `exceeded` contains the limits and budgets that were exceeded, and is never empty.
    * `is_resolved` is true if the server says that all of those would now admit the requests.
    * `listed_under` is the quota (`namespace/name`) whose report had this row, or empty for any other report.
    * `body` is the item as the server returned it.
    """

    namespace: str
    date: date
    workload: str
    exceeded: tuple[Exceeded, ...]
    action: Action
    count: int
    last_time: datetime
    is_resolved: bool
    listed_under: str
    body: RawRefusal

    @property
    def quota(self) -> str:
        """The first quota that was exceeded, as `namespace/name`."""
        return self.exceeded[0].quota

    @property
    def metric(self) -> str:
        """The first metric that was exceeded."""
        return self.exceeded[0].metric


@dataclass(frozen=True, slots=True)
class RefusalCount:
    """The number of API requests that were refused, and the number that were admitted with a warning."""

    denied: int = 0
    warned: int = 0

    @property
    def total(self) -> int:
        return self.denied + self.warned


@dataclass(frozen=True, slots=True)
class Refusals:
    """The answer to a query. If the user may see only some of the refusals, `partial_note` says which."""

    rows: list[Refusal]
    partial_note: str


async def read_refusals(asker: Asker, query: RefusalQuery, *, limit: int = 0) -> Refusals:
    """Returns the refusals that the user may see, newest first. A `limit` of 0 returns all of them.

    Raises Forbidden if the user may not see any, and KubeError for other failures.
    """
    return _merged(query, await _answers(asker, _request(query, limit=limit)), limit)


async def read_managed_refusals(asker: Asker, query: RefusalQuery, *, with_teams: bool) -> Refusals | None:
    """Returns the refusals in the query's namespace, and under the quotas that `read_topmost_quotas` finds.

    Returns None if the user may read neither. Raises KubeError.
    """
    request = _request(query)
    answers = await read_topmost_quotas(asker, replace(request, namespace=""), with_teams=with_teams)
    if own := await if_allowed(read_report(asker, request)):
        answers.insert(0, own)
    return _merged(query, answers) if answers else None


async def read_quota_refusals(asker: Asker, query: RefusalQuery, quotas: Iterable[QuotaRef], *, limit: int) -> Refusals:
    """Like `read_refusals`, but only returns what is in the reports of these quotas."""
    requests = (_request(replace(query, quota=quota), limit=limit) for quota in quotas)
    return _merged(query, [await read_report(asker, request) for request in requests], limit)


def _merged(query: RefusalQuery, answers: Sequence[Answer], limit: int = 0) -> Refusals:
    rows = sorted(_joined(answers), key=lambda refusal: refusal.last_time, reverse=True)
    return Refusals(rows[: limit or None], partial_note(_coverage(query), list(map(_coverage, answers))))


def _coverage(scope: RefusalQuery | Answer) -> str:
    return scope_words(str(scope.quota or ""), scope.namespace)


async def count_by_quota(asker: Asker, query: RefusalQuery) -> dict[str, RefusalCount]:
    """Returns the number of refusals by each quota (`namespace/name`) and its descendants, as summed by the server.

    Raises Forbidden if the user may not see any refusals, and KubeError for other failures.
    """
    counts = Counter[tuple[str, str]]()
    for answer in await _answers(asker, _request(query, group_by=BY_QUOTA)):
        # If several responses name a quota, the one with the highest count includes the others.
        counts |= Counter({(_quota_of(item), item["action"]): item["count"] for item in _items(answer)})
    return {quota: RefusalCount(counts[quota, Action.DENY], counts[quota, Action.WARN]) for quota, _ in counts if quota}


def parse_refusal(item: RawRefusal, listed_under: str = "") -> Refusal:
    causes: list[RawRefusal | RawExceeded] = [item, *item.get("alsoExceeded", ())]
    return Refusal(
        namespace=item["metadata"]["namespace"],
        date=date.fromisoformat(item["date"]),
        workload=item["workload"],
        exceeded=tuple(map(_exceeded, causes)),
        action=Action(item["action"]),
        count=item["count"],
        last_time=parse_rfc3339(item["lastTime"]),
        is_resolved=item.get("resolved", False),
        listed_under=listed_under,
        body=item,
    )


def _exceeded(cause: RawRefusal | RawExceeded) -> Exceeded:
    metric = cause.get("metric", "")
    reason = cause.get("reason", QUOTA_EXCEEDED)
    is_budget = reason not in (QUOTA_EXCEEDED, RESOURCE_OMITTED)
    requested = readable(metric, cause.get("maxRequested", ""))
    return Exceeded(_quota_of(cause), metric, is_budget, requested, is_omitted=reason == RESOURCE_OMITTED)


def _quota_of(cause: RawRefusal | RawExceeded) -> str:
    return referenced_name(cause.get("quotaRef"))


def _common_fields(item: RawRefusal) -> tuple[str, ...]:
    """Returns the fields that are the same in every response that counts a request."""
    return item["metadata"]["namespace"], item["date"], item["workload"], item["action"]


def _joined(answers: Iterable[Answer]) -> list[Refusal]:
    """Merges responses that may overlap, without counting any refusal twice."""
    best: dict[tuple[str, ...], list[Refusal]] = {}
    for answer in answers:
        groups: dict[tuple[str, ...], list[Refusal]] = {}
        for item in _items(answer):
            groups.setdefault(_common_fields(item), []).append(parse_refusal(item, str(answer.quota or "")))
        for fields, rows in groups.items():
            if fields not in best or _completeness(rows) > _completeness(best[fields]):
                best[fields] = rows
    return [row for rows in best.values() for row in rows]


def _completeness(rows: Sequence[Refusal]) -> tuple[datetime, int, int]:
    """Ranks one response's rows for a workload. The latest request matters most, because it may still be urgent."""
    latest = max(row.last_time for row in rows)
    return latest, sum(row.count for row in rows), sum(len(row.exceeded) for row in rows)


def _request(query: RefusalQuery, *, group_by: str = "", limit: int = 0) -> ReportRequest:
    parameters = {
        **(query.period.parameters if query.period else {}),
        "action": query.action.value if query.action else "",
        "groupBy": group_by,
        "limit": str(limit or MAX_LIMIT),
    }
    return ReportRequest(REFUSAL.plural, REFUSAL.plural, parameters, query.quota, query.namespace, all_pages=not limit)


async def _answers(asker: Asker, request: ReportRequest) -> list[Answer]:
    return await read_allowed_parts(asker, request, lambda listing: bool(listing.items))


def _items(answer: Answer) -> list[RawRefusal]:
    return cast("list[RawRefusal]", answer.listing.items)
