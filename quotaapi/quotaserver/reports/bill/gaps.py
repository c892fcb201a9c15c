"""Finds the gaps that a bill overlaps.

A quota with bindings only covers some of a namespace's Shoots, and a gap doesn't record which quotas applied to it.
So that quota's bill lists all gaps of the namespace, but without the names, which may belong to another sponsor.
"""

from collections.abc import Mapping, Set
from datetime import date

from admission.enforcement.gaps import Gap, merged
from admission.quota.model.books import Books
from quotaapi.quotaserver.reports.accounts import included_accounts, visible_quotas
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.gaps import find_gaps
from quotaapi.quotaserver.reports.scope import Access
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
    return [gap for gap in merged(gaps) if gap.overlaps(first, min(last, query.now.date()))]


def _covered_namespaces(query: BillQuery, books: Mapping[str, Books]) -> set[str] | None:
    """Returns the namespaces that are now in a bill's scope, or None if it covers all of them."""
    scope = query.scope
    if scope.quota or scope.label:
        owners = {account: of_account.owners for account, of_account in books.items()}
        return {account.namespace for account in included_accounts(scope, query.group_by, owners)}
    return {scope.namespace} if scope.namespace else None
