"""Computes the pages of a UsageReport from the watch cache.

For pagination, all lists in a report are treated as one sequence of items. A page ends after `limit` items,
or once it contains `MAX_AMOUNTS` amounts. If a bill is requested, it starts on the page where the lists end,
and may continue on further pages.

Pages aren't tied to a revision. Each shows the current state, starting where the previous page ended.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import aclosing
from dataclasses import replace
from datetime import datetime
from typing import Final

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.applied_quotas import AppliedQuotas, applied_spec
from admission.quota.charge_targets import usage_name
from admission.quota.dependencies import Dependencies
from admission.quota.spending import millis_of
from admission.quota.usage import decode, encode, rate_of, without_adjustments
from admission.quota.views import QuotaView
from apis.garden.storage_keys import (
    idle_spending_prefix,
    namespace_ledgers_prefix,
    namespace_of_ledger,
    object_key,
    resource_prefix,
    split_object_key,
)
from apis.garden.v1beta1.appliedquota import with_currency
from apis.garden.v1beta1.bill import GROUPS
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.register import APPLIED_QUOTA, BY_PLURAL, QUOTA, QUOTA_REQUEST, QUOTA_USAGE
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.usagereport import (
    APPLIED_QUOTAS,
    BILL,
    DESCENDANTS,
    KIND,
    LISTS,
    OWN_QUOTA,
    REFUSALS,
)
from apis.meta import errors
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from apis.meta.types.names import dns1123_label
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry import interpret
from quotaapi.quotaserver.computed import usage_items, usage_objects
from quotaapi.quotaserver.computed.biller import Biller
from quotaapi.quotaserver.computed.descendants import Descendants
from quotaapi.quotaserver.computed.ledger_indexes import selected_ledgers
from quotaapi.quotaserver.computed.object_groups import RankedGroups
from quotaapi.quotaserver.computed.refusal_reader import RefusalReader
from quotaapi.quotaserver.computed.reported_sums import reported_sums
from quotaapi.quotaserver.computed.usage_objects import Items, position_of
from quotaapi.quotaserver.computed.usage_query import Position, UsageQuery
from quotaapi.quotaserver.namespace_resolver import SelectionResolver
from storage.interface import Facts, ListOptions, Reader

MAX_AMOUNTS: Final = 50_000
"""The maximum number of amounts on a page, about 2 MB of JSON. Only items with very many metrics reach it."""

_AMOUNT_FIELDS: Final = ("charged", "running", "pending")

_NAMESPACES_PER_STEP: Final = 25
"""The number of namespaces to process before yielding to other tasks. This is a few milliseconds of work."""


@valueclass
class _Users:
    """A quota and the namespaces that use it. Both come from the same state of the watch cache.

    `links` maps each namespace to the records that say that the quota applies there. If the quota has a
    selector, that is the namespace's usage record (its *ledger*). Otherwise, they are the bindings, such as
    SecretBindings, that list the quota.
    """

    record: Record
    quota: QuotaView
    links: Mapping[str, Sequence[Record]]


class UsageReporter:
    """Computes pages of UsageReports, without their metadata. Its methods raise StatusError."""

    def __init__(
        self, biller: Biller, dependencies: Dependencies, resolver: SelectionResolver
    ) -> None:
        self._biller = biller
        self._reader: Reader = biller.reader
        self._views = biller.views
        self._refusal_reader = RefusalReader(biller)
        self._dependencies = dependencies
        self._resolver = resolver

    def now(self) -> datetime:
        return self._dependencies.clock()

    async def of_quota(self, namespace: str, name: str, query: UsageQuery) -> Object:
        """Returns a report on all namespaces that use a quota, or only on `query.namespace` if that is set."""
        try:
            quota = await self._reader.get(object_key(QUOTA.plural, namespace, name))
            if quota is None:
                raise errors.not_found(QUOTA, name)
            return await self._page(self._users(quota, query.namespace), query)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error

    async def of_applied_quota(self, name: str, query: UsageQuery) -> Object:
        """Returns a report on the usage of a single namespace, `query.namespace`.

        If the quota doesn't apply to the namespace, it is reported as not found. That way, the namespace's
        users can't find out which other quotas exist.
        """
        try:
            key = await self._applied_key(name, query.namespace)
            if key and (quota := await self._reader.get(key)) is not None:
                users = self._users(quota, query.namespace)
                if users.links or await self._selects(quota, query.namespace):
                    return await self._page(users, query)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error
        raise errors.not_found(APPLIED_QUOTA, name)

    async def _applied_key(self, name: str, namespace: str) -> str:
        """Converts an AppliedQuota's name to the storage key of its quota.

        Returns an empty string if the name doesn't refer to a quota.
        """
        quota_namespace, _, quota_name = name.partition(".")
        if not dns1123_label(quota_namespace):
            return object_key(QUOTA.plural, quota_namespace, quota_name) if quota_name else ""
        # A very long name begins with a digest and can't be parsed, so compare it with the names of the
        # namespace's quotas.
        keys = [quota.key for quota in (await self._resolver.expected(namespace)).quotas]
        for ledger in self._cached(namespace_ledgers_prefix(namespace)):
            keys += (quota.key for quota in self._views.selection(ledger).quotas)
        for plural in BINDING_PLURALS.values():
            for binding in self._cached(resource_prefix(plural, namespace)):
                keys += self._views.binding(binding).quota_keys
        return next((key for key in keys if usage_name(*split_object_key(key)[1:]) == name), "")

    def _cached(self, prefix: str) -> Sequence[Record]:
        if (records := self._reader.cached(prefix)) is None:
            raise Unavailable("the watch cache has not been loaded")
        return records

    async def _selects(self, quota: Record, namespace: str) -> bool:
        """Reports whether a quota selects a namespace, even if the server hasn't stored that fact yet."""
        expected = await self._resolver.expected(namespace)
        return any(selecting.key == quota.key for selecting in expected.quotas)

    def _users(self, record: Record, namespace: str) -> _Users:
        if not self._reader.synced:
            raise Unavailable("the watch cache has not been loaded")
        quota = self._views.quota(record)
        links: dict[str, list[Record]] = {}
        if quota.selects:
            for ledger in selected_ledgers(self._reader, self._views, quota, namespace):
                links[namespace_of_ledger(ledger.key)] = [ledger]
        else:
            for plural in BINDING_PLURALS.values():
                for binding in self._reader.by_index(
                    plural, "quota", f"{quota.namespace}/{quota.name}"
                ):
                    links.setdefault(split_object_key(binding.key)[1], []).append(binding)
        if namespace:
            links = {namespace: links[namespace]} if namespace in links else {}
        return _Users(record, quota, links)

    async def _page(self, users: _Users, query: UsageQuery) -> Object:
        grouped = []
        if GROUPS in query.include and query.start == GROUPS:
            grouped = await self._charged_in(users, users.links, query)
        groups = await usage_objects.groups(grouped, query)
        sources: Mapping[str, Callable[[_Users, UsageQuery, Position], Items]] = {
            GROUPS: lambda _users, _query, after: _listed(groups, after),
            "projects": self._namespace_items,
            APPLIED_QUOTAS: self._applied_quotas,
            "requests": self._requests,
            "bindings": self._bindings,
            DESCENDANTS: self._descendants,
            "objects": self._objects,
        }
        lists: dict[str, list[Object]] = {name: [] for name in LISTS if name in query.include}
        report = with_currency(_heading(users, query), self._dependencies.currency) | lists
        is_first_page = query.start == LISTS[0] and not query.after
        if is_first_page and DESCENDANTS in lists and users.quota.scope is Scope.SHARED:
            report |= self._sums(users.record, query)
        if is_first_page and OWN_QUOTA in query.include:
            report[OWN_QUOTA] = usage_items.quota_item(users.record)
        following = await _fill(
            lists, lambda name, after: sources[name](users, query, after), query
        )
        if GROUPS in lists and query.start == GROUPS:
            report |= groups.summary(following[1:] if following[:1] == (GROUPS,) else None)
        if following:
            return report | {"continue": "/".join(following)}
        report |= await self._refusals(users.quota, query)
        return report | await self._bill(users.quota, query)

    async def _refusals(self, quota: QuotaView, query: UsageQuery) -> Object:
        """Returns a dict with the report's `refusals` field. The dict is empty if the client didn't
        ask for refusals.

        If there is another page, the dict also contains the `continue` field.
        """
        if query.refusals is None:
            return {}
        name = f"{quota.namespace}/{quota.name}"
        asked = replace(query.refusals, namespace=query.namespace, quota=name, quota_uid=quota.uid)
        page = await self._refusal_reader.page(asked)
        following = {"continue": page.continue_token} if page.continue_token else {}
        return {REFUSALS: list(page.items), **following}

    async def _bill(self, quota: QuotaView, query: UsageQuery) -> Object:
        """Returns a dict with the report's `bill` field. The dict is empty if the client didn't ask
        for a bill.

        If the bill has another page, the dict also contains the `continue` field.
        """
        if query.bill is None:
            return {}
        name = f"{quota.namespace}/{quota.name}"
        asked = replace(query.bill, namespace=query.namespace, quota=name, quota_uid=quota.uid)
        page = await self._biller.page(asked)
        if not page.continue_token:
            return {BILL: page.fields}
        return {BILL: page.fields, "continue": f"{BILL}/{page.continue_token}"}

    async def _namespace_items(self, users: _Users, _query: UsageQuery, after: Position) -> Items:
        names = [name for name in sorted(users.links) if (name,) > after]
        for number, name in enumerate(names, 1):
            for item in self._namespace_item(users, name):
                yield (name,), item
            if number % _NAMESPACES_PER_STEP == 0:
                await asyncio.sleep(0)

    async def _applied_quotas(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        quota = users.record.object()
        spec = with_currency({"spec": applied_spec(quota)}, self._dependencies.currency)
        name = usage_name(users.quota.namespace, users.quota.name)
        async with aclosing(self._namespace_items(users, query, after)) as items:
            async for position, item in items:
                metadata = {"namespace": item["name"], "name": name}
                yield position, {"metadata": metadata, **spec, "status": item["applied"]}

    def _namespace_item(self, users: _Users, name: str) -> Iterator[Object]:
        """Yields the report item for a namespace, unless the quota has just stopped applying to it."""
        suffix = "/" + usage_name(users.quota.namespace, users.quota.name)
        prefixes = resource_prefix(QUOTA_USAGE.plural, name), idle_spending_prefix(name)
        ledgers = [
            record
            for prefix in prefixes
            for record in self._cached(prefix)
            if record.key.endswith(suffix)
        ]
        applied = AppliedQuotas(name, CHARGED_KINDS, self._views, self._dependencies)
        for record in (*users.links[name], *ledgers):
            applied.add(record)
        charge = (ledgers[0].header.charge or {}) if ledgers else {}
        for obj in applied.objects({users.record.key: users.record}):
            yield {
                "name": name,
                "charged": without_adjustments(charge),
                "rate": encode(rate_of(decode(charge))),
                "applied": obj["status"],
            }

    async def _requests(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        def is_for_quota(facts: Facts) -> bool:
            named = facts.fields["spec.quotaRef.namespace"], facts.fields["spec.quotaRef.name"]
            return named == (users.quota.namespace, users.quota.name)

        prefix = resource_prefix(QUOTA_REQUEST.plural, query.namespace)
        page = await self._reader.list(prefix, ListOptions(0, predicate=is_for_quota))
        async for position, record in _in_order(page.records, after):
            yield position, usage_items.request_item(record)

    async def _bindings(self, users: _Users, _query: UsageQuery, after: Position) -> Items:
        bindings = (
            []
            if users.quota.selects
            else [binding for links in users.links.values() for binding in links]
        )
        async for position, record in _in_order(bindings, after):
            yield position, usage_items.binding_item(record)

    async def _descendants(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        descendants = Descendants(self._reader, self._views, users.record, query.namespace)
        async for position, record in _in_order(descendants.records, after):
            yield position, descendants.item(record) | self._sums(record, query)

    def _sums(self, quota: Record, query: UsageQuery) -> Object:
        return {"sums": reported_sums(self._reader, self._views, quota, millis_of(query.now))}

    async def _objects(self, users: _Users, query: UsageQuery, after: Position) -> Items:
        # An unsorted page only needs to read namespaces until it is full.
        namespaces = sorted(name for name in users.links if query.sort_by or (name,) >= after[:1])
        for some in [namespaces] if query.sort_by else ([name] for name in namespaces):
            records = await self._charged_in(users, some, query)
            async with aclosing(usage_objects.objects(records, query, after)) as items:
                async for item in items:
                    yield item

    async def _charged_in(
        self, users: _Users, namespaces: Iterable[str], query: UsageQuery
    ) -> list[Record]:
        records: list[Record] = []
        for namespace in namespaces:
            records += self._charged(users, namespace, query.fields.exact("kind"))
            await asyncio.sleep(0)
        return records

    def _charged(self, users: _Users, namespace: str, kind: str | None) -> list[Record]:
        """Returns a namespace's objects that are charged to the quota. If `kind` is None, all kinds are included."""
        found: list[Record] = []
        for plural in CHARGED_KINDS:
            if kind not in (None, BY_PLURAL[plural].kind):
                continue
            if users.quota.selects:
                found += self._reader.cached(resource_prefix(plural, namespace)) or ()
                continue
            for binding in users.links[namespace]:
                path = "/".join(split_object_key(binding.key))
                found += self._reader.by_index(plural, "binding", path)
        return found


async def _fill(
    lists: Mapping[str, list[Object]], items_of: Callable[[str, Position], Items], query: UsageQuery
) -> Position:
    """Fills the lists of one page with items, until the page is full.

    Returns the place where the next page continues: the name of a list, followed by the position of the last
    item. The result is empty if there are no more items.
    """
    count = 0
    amounts = 0
    last: Position = ()
    remaining = () if query.start == BILL else LISTS[LISTS.index(query.start) :]
    for name in filter(lists.__contains__, remaining):
        after = query.after if name == query.start else ()
        async with aclosing(items_of(name, after)) as items:
            async for position, item in items:
                if count >= query.limit or amounts >= MAX_AMOUNTS:
                    return last
                lists[name].append(item)
                count += 1
                amounts += sum(len(item.get(field, ())) for field in _AMOUNT_FIELDS)
                last = (name, *position)
    return ()


async def _listed(groups: RankedGroups, after: Position) -> Items:
    for position, group in groups.after(after):
        yield position, group


def _heading(users: _Users, query: UsageQuery) -> Object:
    quota = users.quota
    return {
        "apiVersion": QUOTA.api_version,
        "kind": KIND,
        "quotaRef": {"namespace": quota.namespace, "name": quota.name},
        "scope": quota.scope.value,
        "selectsNamespaces": quota.selects,
        "spec": applied_spec(users.record.object()),
        "observedTime": format_rfc3339(query.now),
    }


async def _in_order(
    records: Sequence[Record], after: Position
) -> AsyncGenerator[tuple[Position, Record], None]:
    """Sorts the records by position, and yields those that come after the position `after`.

    Other tasks can run in between.
    """
    following = sorted(
        (record for record in records if position_of(record) > after), key=position_of
    )
    async for some in in_parts(following):
        for record in some:
            yield position_of(record), record
