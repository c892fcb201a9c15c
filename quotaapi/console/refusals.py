"""Reads the recorded refusals for the plugin and the web UI, through whichever endpoint the user is allowed
to use.

Like the bill (see `bills.py`), refusals are served for the whole cluster, for one namespace and for one
quota. A query tries these endpoints from the widest to the narrowest.

A user who may only read some quotas and their own namespace gets several responses, which are merged. The
responses can overlap, so adding them up would count some refusals twice. Instead, each namespace's refusals
are taken from just one response: the one with the highest count for that namespace.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime
from typing import Final, cast

from apis.garden.v1beta1.bill import BY_TEAM
from apis.garden.v1beta1.common import Action
from apis.garden.v1beta1.refusal import REFUSAL
from apis.garden.v1beta1.refusal_causes import QUOTA_EXCEEDED
from apis.garden.v1beta1.wire.refusal import RawExceeded, RawRefusal
from apis.meta.types.times import parse_rfc3339
from quotaapi.console.bills import read_topmost_quotas
from quotaapi.console.calls import if_allowed, path_of
from quotaapi.console.periods import DayRange
from quotaapi.console.reader import Asker, QuotaKey
from quotaapi.console.reads import RefusalsRead
from quotaapi.console.usage_reports import usage_path
from quotaapi.kube.errors import Forbidden

OTHER_WORKLOADS: Final = "(other workloads)"
"""The label for the row that combines all refusals that aren't listed under their own workload."""


@dataclass(frozen=True, slots=True)
class RefusalQuery:
    """The parameters of a request for refusals. Without a `period`, it covers the last seven days by the
    server's clock.

    `quota`, `namespace` and `team` are optional filters. The `quota` filter includes the quota's descendants.

    The server decides which namespaces form a team, and the result depends on the other two filters. So take
    `team` from a bill that was read with the same `quota` and `namespace`.
    """

    period: DayRange | None = None
    quota: QuotaKey | None = None
    namespace: str = ""
    team: str = ""


@dataclass(frozen=True, slots=True)
class Exceeded:
    """A limit or a budget that was exceeded.

    `quota` has the form `namespace/name`. `metric` is empty in the row that combines the refusals of several
    workloads.
    """

    quota: str
    metric: str
    is_budget: bool


@dataclass(frozen=True, slots=True)
class Refusal:
    """One workload's refused API requests on one day.

    * `action` is Warn if the requests weren't actually refused, but were admitted with a warning.
    * `workload` is empty in a combined row. That row covers all workloads that have no row of their own.
    * `exceeded` contains the limits and budgets that were exceeded, and is never empty.
    * `body` is the item as the server returned it.
    """

    namespace: str
    date: date
    workload: str
    exceeded: tuple[Exceeded, ...]
    action: Action
    count: int
    last_time: datetime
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


async def read_refusals(asker: Asker, query: RefusalQuery, *, limit: int = 0) -> list[Refusal]:
    """Returns the refusals that the user may see, newest first. A `limit` of 0 returns all of them.

    Raises Forbidden if the user may not see any, and KubeError for other failures.
    """
    answers = await _answers(asker, query, {"limit": str(limit)} if limit else {})
    return _newest_first(answers)[: limit or None]


async def count_by_team(asker: Asker, query: RefusalQuery) -> dict[str, RefusalCount]:
    """Returns the number of refusals of each team that has any, as summed by the server.

    The teams depend on the query's quota and namespace, so partial responses can't be merged. If the user may
    not read all refusals of the query's quota, only those in their home namespace are counted, unless the
    query names a team. Raises Forbidden if they may not read those either, and KubeError for other failures.
    """
    counts: dict[str, RefusalCount] = {}
    for item in await _first_allowed(asker, query, {"groupBy": BY_TEAM}, home=asker.home):
        team = item["team"]
        field = "warned" if item["action"] == Action.WARN else "denied"
        counts[team] = replace(counts.get(team, RefusalCount()), **{field: item["count"]})
    return counts


def parse_refusal(item: RawRefusal) -> Refusal:
    causes: list[RawRefusal | RawExceeded] = [item, *item.get("alsoExceeded", ())]
    exceeded = tuple(
        Exceeded(cause["quota"], cause["metric"], cause["reason"] not in ("", QUOTA_EXCEEDED))
        for cause in causes
    )
    return Refusal(
        namespace=item["metadata"]["namespace"],
        date=date.fromisoformat(item["date"]),
        workload=item["workload"],
        exceeded=exceeded,
        action=Action(item["action"]),
        count=item["count"],
        last_time=parse_rfc3339(item["lastTime"]),
        body=item,
    )


def _namespace_of(item: RawRefusal) -> str:
    return item.get("metadata", {}).get("namespace", "")


def _newest_first(answers: Iterable[Sequence[RawRefusal]]) -> list[Refusal]:
    items = _joined(answers)
    return sorted(map(parse_refusal, items), key=lambda refusal: refusal.last_time, reverse=True)


def _joined(answers: Iterable[Sequence[RawRefusal]]) -> list[RawRefusal]:
    """Merges responses that may overlap, without counting any refusal twice.

    Each namespace's refusals are taken from just one response: the one with the highest count for that
    namespace.
    """
    best: dict[str, list[RawRefusal]] = {}
    for answer in answers:
        groups: dict[str, list[RawRefusal]] = {}
        for item in answer:
            groups.setdefault(_namespace_of(item), []).append(item)
        for namespace, items in groups.items():
            best[namespace] = max(best.get(namespace, []), items, key=_requests)
    return [item for items in best.values() for item in items]


def _requests(items: Sequence[RawRefusal]) -> int:
    return sum(item["count"] for item in items)


async def _answers(
    asker: Asker, query: RefusalQuery, extra: Mapping[str, str]
) -> list[list[RawRefusal]]:
    """Returns the server's responses to a query for refusals.

    Normally there is one response. If the user may not make that query, they get partial responses instead.
    These cover their own quotas and their own namespace. Raises Forbidden if they may not read those either.
    """
    try:
        return [await _first_allowed(asker, query, extra, home=asker.home)]
    except Forbidden:
        if query.quota or query.team:
            raise
        answers = await _answers_of_own_quotas(asker, query, extra)
        if asker.home and not query.namespace:
            at_home = replace(query, namespace=asker.home)
            if (
                own := await if_allowed(_first_allowed(asker, at_home, extra, home=""))
            ) is not None:
                answers.append(own)
        if not answers:
            raise
        return answers


async def _answers_of_own_quotas(
    asker: Asker, query: RefusalQuery, extra: Mapping[str, str]
) -> list[list[RawRefusal]]:
    return await read_topmost_quotas(
        asker, lambda quota: _first_allowed(asker, replace(query, quota=quota), extra, home="")
    )


async def _first_allowed(
    asker: Asker, query: RefusalQuery, extra: Mapping[str, str], *, home: str
) -> list[RawRefusal]:
    """Tries each endpoint that can answer the query, and returns the first list of refusals that the user is
    allowed to read.

    If the query is for a whole quota and names no team, the last attempt asks only for that quota's refusals in the namespace
    `home`. Pass an empty `home` to skip that attempt.

    Raises Forbidden if all attempts are forbidden. If the query names a quota or a namespace, the error is
    about that quota or namespace.
    """
    errors = []
    common = {**(query.period.parameters if query.period else {}), "team": query.team}
    for path, scope in _places(query, home):
        given = tuple(
            (name, value) for name, value in {**common, **scope, **extra}.items() if value
        )
        try:
            listing = await asker.fetch(RefusalsRead(asker.visitor, path, given))
            return cast("list[RawRefusal]", listing.items)
        except Forbidden as error:
            errors.append(error)
    # The first error is about all namespaces, and the second about the quota or namespace that was asked for.
    raise errors[1] if len(errors) > 1 else errors[0]


def _places(query: RefusalQuery, home: str) -> Iterator[tuple[str, dict[str, str]]]:
    """Yields the URL path of each endpoint that can answer the query, with the query parameters specific to it."""
    quota = "/".join(query.quota or ())
    yield path_of(REFUSAL.plural), {"quota": quota, "namespace": query.namespace}
    if query.quota:
        yield usage_path(*query.quota), {"include": REFUSAL.plural, "project": query.namespace}
    # A user who names a quota gets the refusals in their own namespace. That won't do for a query about a
    # team, because the server would form other teams from that one namespace and find nothing.
    if namespace := query.namespace or (home if query.quota and not query.team else ""):
        yield path_of(REFUSAL.plural, namespace), {"quota": quota}
