"""Finds the gaps that a bill overlaps.

A quota with bindings only covers some of a namespace's Shoots, and a gap doesn't record which quotas applied to it.
So that quota's bill lists all gaps of the namespace, but without the names, which may belong to another sponsor.

A namespace's bill leaves out the gaps that had ended when the namespace was created. But spending is recorded by name,
so the bill can include that of an earlier namespace, which the gap did affect. Such a namespace has either passed its
ledger on, or left days in the history, because a ledger is only removed once its days have ended.
"""

from collections.abc import Mapping, Set
from contextlib import aclosing
from datetime import date, timedelta

from admission.enforcement.gaps import Gap, merged
from admission.quota.history.spending_history import KEPT_DAYS
from admission.quota.model.books import Books
from apis.garden.storage_keys import namespace_ledgers_prefix
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from quotaapi.quotaserver.reports.accounts import included_accounts, visible_quotas
from quotaapi.quotaserver.reports.bill.days_reader import DaysReader
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.gaps import find_gaps
from quotaapi.quotaserver.reports.scope import Access, ReportScope
from quotaapi.quotaserver.reports.sources import ReportSources


async def read_gaps(
    sources: ReportSources, query: BillQuery, last: date, books: Mapping[str, Books], billed: Set[str]
) -> list[Gap]:
    """Returns the gaps of a bill that ends on the day `last`, including ongoing ones. Raises Unavailable.

    `books` contains the current books of the bill's accounts. `billed` names the namespaces that the bill has
    spending for, some of which may have left its quota or label since.
    """
    namespaces = _covered_namespaces(query, books)
    gaps = await find_gaps(sources, None if namespaces is None else namespaces.union(billed), query.now)
    if query.scope.access is Access.QUOTA:
        # The account of a whole namespace has that namespace's name.
        accounts = {account for account, of_account in books.items() if visible_quotas(query.scope, of_account.owners)}
        gaps = [gap._replace(cluster="") if gap.namespace and gap.namespace not in accounts else gap for gap in gaps]
    first = max(query.first, query.scope.since)
    gaps = [gap for gap in merged(gaps) if gap.overlaps(first, min(last, query.now.date()))]
    # A quota's bill must not reveal the age of a namespace that the quota doesn't cover.
    if gaps and namespaces == {query.scope.namespace}:
        return await _since_creation(sources, query, gaps)
    return gaps


async def _since_creation(sources: ReportSources, query: BillQuery, gaps: list[Gap]) -> list[Gap]:
    """Leaves out the gaps from before the bill's namespace was created, unless its name was in use earlier."""
    namespace = await sources.namespaces.namespace(query.scope.namespace)
    if not (timestamp := text_at(namespace, "metadata", "creationTimestamp")):
        return gaps
    created = parse_rfc3339(timestamp)
    relevant = [gap for gap in gaps if gap.end > created or not gap.is_general]
    if len(relevant) == len(gaps):
        return gaps
    uid = text_at(namespace, "metadata", "uid")
    return gaps if await _has_predecessor(sources, query, uid, created.date()) else relevant


async def _has_predecessor(sources: ReportSources, query: BillQuery, uid: str, created: date) -> bool:
    """Reports whether another namespace had the name of the bill's namespace, which has this uid and creation date."""
    name = query.scope.namespace
    ledgers = sources.cached(namespace_ledgers_prefix(name))
    if any(selection.is_reused or selection.uid != uid for selection in map(sources.views.selection, ledgers)):
        return True
    today = query.now.date()
    first = today - timedelta(KEPT_DAYS)
    last = min(created - timedelta(1), today)
    reader = DaysReader(sources, BillQuery(ReportScope(namespace=name), query.now, first, last))
    async with aclosing(reader.days(await reader.books(ledgers), first, last)) as dates:
        async for _, days in dates:
            if days:
                return True
    return False


def _covered_namespaces(query: BillQuery, books: Mapping[str, Books]) -> set[str] | None:
    """Returns the namespaces that are now in a bill's scope, or None if it covers all of them."""
    scope = query.scope
    if scope.quota or scope.label:
        owners = {account: of_account.owners for account, of_account in books.items()}
        return {account.namespace for account in included_accounts(scope, query.group_by, owners)}
    return {scope.namespace} if scope.namespace else None
