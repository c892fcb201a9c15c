"""Finds the quotas and accounts that a usage report or a list of requests covers, in the watch cache.

An *account* is a namespace, or the part of it that uses a quota through bindings. `reports/accounts.py` decides which
ones a report includes, by the same rules as for a bill. All groupings start from these accounts, so no grouping can
reveal more than another.

A report for a namespace or a quota looks up its records by key or by index, and doesn't scan those of other teams.
"""

from collections.abc import AsyncIterator, Container, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from admission.quota.model.books import Owners, OwningQuota
from admission.quota.model.charge_targets import usage_name
from admission.quota.model.usage import Usage, decode
from admission.quota.model.views import QuotaView
from apis.garden.storage_keys import namespace_ledgers_prefix, namespace_of_ledger, resource_prefix, split_object_key
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.quotas.quota import PARENT_INDEX, QUOTA
from apis.garden.v1beta1.quotas.quota_fields import MAX_DEPTH, Scope
from apis.garden.v1beta1.register import QUOTA_USAGE
from apis.garden.v1beta1.reports.groupings import BY_QUOTA
from apis.meta.storage.record import Record
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.pacing import pause
from quotaapi.quotaserver.ledger_indexes import selected_ledgers
from quotaapi.quotaserver.reports.accounts import IncludedAccount, included_accounts, is_about_quotas
from quotaapi.quotaserver.reports.scope import Access, ReportScope, hides_ledgers
from quotaapi.quotaserver.reports.sources import ReportSources


@dataclass(slots=True)
class Coverage:
    """The accounts in a report, and the Quotas that it may show, keyed by `namespace/name`.

    `charges` maps each account to its usage. `links` maps it to the records that make quotas apply to it, which are
    either the namespace's ledger or its bindings.
    """

    accounts: list[IncludedAccount] = field(default_factory=list)
    quotas: dict[str, Record] = field(default_factory=dict)
    charges: dict[str, Usage] = field(default_factory=dict)
    links: dict[str, Sequence[Record]] = field(default_factory=dict)


class _Account(NamedTuple):
    name: str
    owners: Owners
    charge: Usage
    links: Sequence[Record]


async def read_coverage(
    sources: ReportSources, scope: ReportScope, group_by: str, only: Container[str] | None = None
) -> Coverage:
    """Returns what a report covers. It may skip the namespaces that aren't in `only`. Raises storage errors."""
    if hides_ledgers(sources, scope):
        return Coverage()
    records = await _quota_records(sources, scope)
    quotas = {_name_of(record): sources.views.quota(record) async for some in in_parts(records) for record in some}
    if scope.quota and scope.quota not in quotas:
        return Coverage()
    # A namespace's users must not learn of quotas that don't apply to them.
    only_applying = scope.access is Access.NAMESPACE or (not scope.quota and bool(scope.namespace or scope.label))
    found = [account async for account in _namespace_accounts(sources, scope, quotas, only)]
    if only_applying or is_about_quotas(scope, group_by):
        found += [account async for account in _bound_accounts(sources, scope, quotas)]
    owners = {account.name: account.owners for account in found}
    idle = {account.name for account in found if not account.charge}
    accounts = [
        included
        for included in included_accounts(scope, group_by, owners, idle)
        if included.quotas or included.account not in idle
    ]
    shown = set(quotas)
    if only_applying:
        applying = included_accounts(scope, BY_QUOTA, owners)
        shown = {quota.name for included in applying for quota in included.quotas}
    return Coverage(
        accounts=accounts,
        quotas={_name_of(record): record for record in records if _name_of(record) in shown},
        charges={account.name: account.charge for account in found},
        links={account.name: account.links for account in found},
    )


def children_of(sources: ReportSources, quota: Record) -> Sequence[Record]:
    """Returns the child quotas of a Quota."""
    if sources.views.quota(quota).scope is not Scope.SHARED:
        return ()
    return sources.reader.by_index(QUOTA.plural, PARENT_INDEX, _name_of(quota))


def bindings_by_namespace(sources: ReportSources, quota: QuotaView, namespace: str = "") -> dict[str, list[Record]]:
    """Returns the bindings that list a quota, in one namespace or in all."""
    found: dict[str, list[Record]] = {}
    for plural in BINDING_PLURALS.values():
        for binding in sources.indexed(plural, "quota", str(quota.ref), namespace):
            found.setdefault(split_object_key(binding.key)[1], []).append(binding)
    return found


async def _quota_records(sources: ReportSources, scope: ReportScope) -> Sequence[Record]:
    if scope.quota and scope.access is not Access.NAMESPACE:
        return await _tree(sources, scope)
    if not scope.namespace:
        return sources.cached(resource_prefix(QUOTA.plural))
    keys: set[str] = set()
    for ledger in sources.cached(namespace_ledgers_prefix(scope.namespace)):
        keys.update(quota.key for quota in sources.views.selection(ledger).quotas)
    for plural in BINDING_PLURALS.values():
        for binding in sources.cached(resource_prefix(plural, scope.namespace)):
            keys.update(sources.views.binding(binding).quota_keys)
    return [record for key in keys if (record := await sources.reader.get(key, resource_version=0)) is not None]


async def _tree(sources: ReportSources, scope: ReportScope) -> list[Record]:
    """Returns the scope's quota and its descendants. Each appears once, even if the parents form a cycle."""
    root = await sources.reader.get(QuotaRef.parse(scope.quota).key)
    if root is None or scope.quota_uid not in ("", sources.views.quota(root).uid):
        return []
    found = {root.key: root}
    level = [root]
    for _ in range(1, MAX_DEPTH):
        level = [child for parent in level for child in children_of(sources, parent) if child.key not in found]
        found |= {child.key: child for child in level}
    return list(found.values())


async def _namespace_accounts(
    sources: ReportSources, scope: ReportScope, quotas: Mapping[str, QuotaView], only: Container[str] | None
) -> AsyncIterator[_Account]:
    """Yields the accounts of the namespaces that the report may need. Their owners only name the given quotas."""
    uids = {quota.uid for quota in quotas.values()}
    async for ledgers in in_parts(_namespace_ledgers(sources, scope, quotas)):
        for ledger in ledgers:
            if only is not None and namespace_of_ledger(ledger.key) not in only:
                continue
            stored = sources.views.selection(ledger).owners
            owners = Owners(tuple(quota for quota in stored.quotas if quota.uid in uids), stored.labels)
            yield _Account(namespace_of_ledger(ledger.key), owners, decode(ledger.header.charge), [ledger])


async def _bound_accounts(
    sources: ReportSources, scope: ReportScope, quotas: Mapping[str, QuotaView]
) -> AsyncIterator[_Account]:
    """Yields the accounts of those of the quotas that have bindings."""
    for name, quota in quotas.items():
        if quota.selects:
            continue
        owners = Owners((OwningQuota(name, quota.uid),))
        usages = sources.indexed(QUOTA_USAGE.plural, "quota", name, scope.namespace)
        charges = {split_object_key(usage.key)[1]: usage.header.charge for usage in usages}
        for namespace, bindings in bindings_by_namespace(sources, quota, scope.namespace).items():
            account = f"{namespace}/{usage_name(quota.namespace, quota.name)}"
            yield _Account(account, owners, decode(charges.get(namespace)), bindings)
        await pause()


def _namespace_ledgers(sources: ReportSources, scope: ReportScope, quotas: Mapping[str, QuotaView]) -> Sequence[Record]:
    if scope.namespace or not scope.quota:
        return sources.cached(namespace_ledgers_prefix(scope.namespace))
    root = quotas[scope.quota]
    if root.selects:
        return list(selected_ledgers(sources.reader, sources.views, root))
    # These ledgers only contribute the billing labels.
    namespaces = bindings_by_namespace(sources, root)
    return [ledger for name in namespaces for ledger in sources.cached(namespace_ledgers_prefix(name))]


def _name_of(quota: Record) -> str:
    return quota.key.removeprefix(resource_prefix(QUOTA.plural))
