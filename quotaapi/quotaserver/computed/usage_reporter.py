"""Computes the pages of a UsageReport, from the watch cache and from the history in etcd.

The lists of a report are one sequence of items, and a page is a part of it. A page ends after `limit` items,
or once it has `MAX_AMOUNTS` amounts of history, so its size and its time are bounded whatever the range of days.
Pages hold no revision: each shows the present state from where the previous one ended.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import aclosing
from datetime import datetime
from typing import Final

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.applied_quotas import AppliedQuotas, applied_spec
from admission.quota.books import Span
from admission.quota.charge_targets import usage_name
from admission.quota.dependencies import Dependencies
from admission.quota.spending import millis_of
from admission.quota.usage import decode, encode, rate_of, without_adjustments
from admission.quota.view_cache import ViewCache
from admission.quota.views import QuotaView
from apis.garden.storage_keys import (
    namespace_ledgers_prefix,
    namespace_of_ledger,
    object_key,
    resource_prefix,
    split_object_key,
)
from apis.garden.v1beta1.appliedquota import with_currency
from apis.garden.v1beta1.register import APPLIED_QUOTA, BY_PLURAL, QUOTA, QUOTA_REQUEST
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.usagereport import DESCENDANTS, GROUPS, HISTORY, KIND, LISTS
from apis.meta import errors
from apis.meta.storage.record import Record
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry import interpret
from quotaapi.quotaserver.computed import usage_items, usage_objects
from quotaapi.quotaserver.computed.descendants import Descendants
from quotaapi.quotaserver.computed.history_reader import CachedLedger, HistoryReader
from quotaapi.quotaserver.computed.usage_objects import Items, position_of
from quotaapi.quotaserver.computed.usage_query import Position, UsageQuery
from quotaapi.quotaserver.namespace_resolver import SelectionResolver
from storage.interface import Backend, Facts, ListOptions, Reader

MAX_AMOUNTS: Final = 50_000
"""About 2 MB of JSON. A year of one project with seven metrics has 2,555."""

_CONCURRENT_READS: Final = 8


@valueclass
class _Users:
    """The users of a quota in one state of the watch cache, by project.

    `links` has the records by which the quota applies: the bindings that name it or, if it has a selector,
    the ledger of the namespace.
    """

    record: Record
    quota: QuotaView
    links: Mapping[str, Sequence[Record]]
    ledgers: Mapping[str, CachedLedger]


class UsageReporter:
    """Computes pages of UsageReports, without their metadata. Its methods raise StatusError.

    A page ends once `max_amounts` amounts of history have been read for it.
    """

    def __init__(
        self,
        reader: Reader,
        backend: Backend,
        dependencies: Dependencies,
        resolver: SelectionResolver,
        *,
        max_amounts: int = MAX_AMOUNTS,
    ) -> None:
        self._reader = reader
        self._history = HistoryReader(reader, backend)
        self._dependencies = dependencies
        self._resolver = resolver
        self._max_amounts = max_amounts
        self._views = ViewCache()

    def now(self) -> datetime:
        return self._dependencies.clock()

    async def of_quota(self, namespace: str, name: str, query: UsageQuery) -> Object:
        """Reports on all projects of a quota, or on `query.project`."""
        try:
            quota = await self._reader.get(object_key(QUOTA.plural, namespace, name))
            if quota is None:
                raise errors.not_found(QUOTA, name)
            return await self._page(await self._users(quota, query.project), query)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error

    async def of_applied_quota(self, name: str, query: UsageQuery) -> Object:
        """Reports on `query.project` alone, also if the quota no longer applies to it.

        A quota that does not apply and that the project has never used is not found, so that members cannot probe
        for quotas.
        """
        try:
            quotas = await self._reader.list(resource_prefix(QUOTA.plural), ListOptions())
            for quota in quotas.records:
                if usage_name(*split_object_key(quota.key)[1:]) == name:
                    users = await self._users(quota, query.project)
                    if users.links or users.ledgers or await self._selects(quota, query.project):
                        return await self._page(users, query)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error
        raise errors.not_found(APPLIED_QUOTA, name)

    async def _selects(self, quota: Record, project: str) -> bool:
        """Reports whether a quota selects a namespace, even if no ledger says so yet."""
        return any(
            each.key == quota.key for each in (await self._resolver.expected(project)).quotas
        )

    async def _users(self, record: Record, project: str) -> _Users:
        quota, links = self._views.quota(record), dict[str, list[Record]]()
        ledgers = await self._history.projects(quota.namespace, quota.name)
        if quota.selects:
            for ledger in self._reader.cached(namespace_ledgers_prefix(project)) or ():
                if any(each.uid == quota.uid for each in self._views.selection(ledger).quotas):
                    links[namespace_of_ledger(ledger.key)] = [ledger]
        else:
            for plural in BINDING_PLURALS.values():
                for each in self._reader.by_index(
                    plural, "quota", f"{quota.namespace}/{quota.name}"
                ):
                    links.setdefault(split_object_key(each.key)[1], []).append(each)
        if project:
            links = {project: links[project]} if project in links else {}
            ledgers = {project: ledgers[project]} if project in ledgers else {}
        return _Users(record, quota, links, ledgers)

    async def _page(self, users: _Users, query: UsageQuery) -> Object:
        sources: Mapping[str, Callable[[_Users, UsageQuery, Position], Items]] = {
            GROUPS: self._groups,
            "projects": self._projects,
            "requests": self._requests,
            "bindings": self._bindings,
            DESCENDANTS: self._descendants,
            "objects": self._objects,
        }
        lists: dict[str, list[Object]] = {name: [] for name in LISTS if name in query.include}
        report = with_currency(_heading(users, query), self._dependencies.currency) | lists
        count, amounts, token = 0, 0, ""
        for name in filter(lists.__contains__, LISTS[LISTS.index(query.start) :]):
            after = query.after if name == query.start else ()
            async with aclosing(sources[name](users, query, after)) as items:
                async for position, item, read in items:
                    if count >= query.limit or amounts >= self._max_amounts:
                        return report | {"continue": token}
                    if item is not None:
                        lists[name].append(item)
                        count += 1
                    amounts += read
                    token = "/".join((name, *position))
        return report

    async def _projects(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        names = [name for name in sorted({*users.links, *users.ledgers}) if (name,) > after]
        for start in range(0, len(names), _CONCURRENT_READS):
            some = names[start : start + _CONCURRENT_READS]
            read = await asyncio.gather(*(self._spans(users.ledgers.get(n), query) for n in some))
            for name, (spans, amounts) in zip(some, read, strict=True):
                yield (name,), self._project(users, name, spans, query), amounts

    async def _spans(
        self, ledger: CachedLedger | None, query: UsageQuery
    ) -> tuple[list[Span], int]:
        """Returns the history of a project, and the number of amounts in it before `metrics` was applied."""
        if ledger is None:
            return [], 0
        days = await self._history.days(ledger, query.first, query.last, millis_of(query.now))
        return usage_items.spans_of(days, query.metrics), sum(map(len, days.values()))

    def _project(
        self, users: _Users, name: str, spans: list[Span], query: UsageQuery
    ) -> Object | None:
        if name not in users.links and not spans:
            return None
        applied = AppliedQuotas(name, CHARGED_KINDS, self._views, self._dependencies)
        ledger = users.ledgers[name].record if name in users.ledgers else None
        for record in filter(None, (*users.links.get(name, ()), ledger)):
            applied.add(record)
        item: Object = {"name": name, "charged": {}, "rate": {}}
        item["spent"] = usage_items.total_of(spans)
        for obj in applied.objects({users.record.key: users.record}):
            item["applied"] = obj["status"]
            charge = (ledger.header.charge or {}) if ledger else {}
            item |= {
                "charged": without_adjustments(charge),
                "rate": encode(rate_of(decode(charge))),
            }
        if HISTORY in query.include:
            item[HISTORY] = usage_items.history_of(spans)
        return item

    async def _requests(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        def is_for_quota(facts: Facts) -> bool:
            named = facts.fields["spec.quotaRef.namespace"], facts.fields["spec.quotaRef.name"]
            return named == (users.quota.namespace, users.quota.name)

        prefix = resource_prefix(QUOTA_REQUEST.plural, query.project)
        page = await self._reader.list(prefix, ListOptions(0, predicate=is_for_quota))
        async for position, record in _in_order(page.records, after):
            yield position, usage_items.request_item(record), 0

    async def _bindings(self, users: _Users, _query: UsageQuery, after: Position) -> Items:
        bindings = [] if users.quota.selects else [b for each in users.links.values() for b in each]
        async for position, record in _in_order(bindings, after):
            yield position, usage_items.binding_item(record), 0

    async def _descendants(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        descendants = Descendants(self._reader, self._views, users.record, query.project)
        async for position, record in _in_order(descendants.records, after):
            yield position, descendants.item(record), 0

    async def _objects(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        # An unsorted page needs only the projects that it comes to.
        projects = sorted(name for name in users.links if query.sort_by or (name,) >= after[:1])
        for some in [projects] if query.sort_by else ([name] for name in projects):
            records = await self._charged_in(users, some, query)
            async with aclosing(usage_objects.objects(records, query, after)) as items:
                async for item in items:
                    yield item

    async def _groups(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        records = await self._charged_in(users, users.links, query)
        async with aclosing(usage_objects.groups(records, query, after)) as items:
            async for item in items:
                yield item

    async def _charged_in(
        self, users: _Users, projects: Iterable[str], query: UsageQuery
    ) -> list[Record]:
        records: list[Record] = []
        for project in projects:
            records += self._charged(users, project, query.fields.exact("kind"))
            await asyncio.sleep(0)
        return records

    def _charged(self, users: _Users, project: str, kind: str | None) -> list[Record]:
        """Returns the objects of a project that are charged on the quota; of any kind if that is None."""
        found: list[Record] = []
        for plural in CHARGED_KINDS:
            if kind not in (None, BY_PLURAL[plural].kind):
                continue
            if users.quota.selects:
                found += self._reader.cached(resource_prefix(plural, project)) or ()
                continue
            for binding in users.links[project]:
                path = "/".join(split_object_key(binding.key))
                found += self._reader.by_index(plural, "binding", path)
        return found


def _heading(users: _Users, query: UsageQuery) -> Object:
    quota = users.quota
    return {
        "apiVersion": QUOTA.api_version,
        "kind": KIND,
        "quotaRef": {"namespace": quota.namespace, "name": quota.name},
        "scope": quota.scope.value,
        "selectsNamespaces": quota.selects,
        "spec": applied_spec(users.record.object()),
        "asOf": format_rfc3339(query.now),
        "from": query.first.isoformat(),
        "to": query.last.isoformat(),
    }


async def _in_order(
    records: Sequence[Record], after: Position
) -> AsyncGenerator[tuple[Position, Record], None]:
    """Yields the records that follow a position, and lets other tasks run in between."""
    following = sorted((each for each in records if position_of(each) > after), key=position_of)
    async for some in in_parts(following):
        for record in some:
            yield position_of(record), record
