"""Finds the gaps that a bill overlaps: the periods in which a cluster wasn't metered.

Nobody knows which namespaces ran something during a gap, so the gap of an ordinary cluster is on every bill. The gap
of a Shoot is only on the bills that cover its namespace.

A quota with bindings only covers some of a namespace's Shoots, and a gap doesn't record which quotas applied to it.
So that quota's bill lists all gaps of the namespace, but without the names, which may belong to another sponsor.
"""

from collections.abc import Iterator, Mapping, Sequence, Set
from datetime import date
from typing import Final

from admission.enforcement.gaps import Gap, decode_gaps, merged
from admission.enforcement.heartbeats import overdue
from admission.quota.books import Books
from apis.garden.storage_keys import GAPS, HEARTBEATS, gaps_prefix, heartbeats_prefix
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.reports.accounts import included_accounts, visible_quotas
from quotaapi.quotaserver.reports.bill.query import BillQuery
from quotaapi.quotaserver.reports.scope import Access
from quotaapi.quotaserver.reports.sources import ReportSources

_MAX_WARNINGS: Final = 10


async def read_gaps(
    sources: ReportSources,
    query: BillQuery,
    last: date,
    books: Mapping[str, Books],
    billed: Set[str],
) -> list[Gap]:
    """Returns the gaps of a bill that ends on the day `last`, including ongoing ones. Raises Unavailable.

    `books` contains the current books of the bill's accounts. `billed` names the namespaces that the bill has
    spending for, some of which may have left its quota or label since.
    """
    # Read both without yielding, because a gap moves from a heartbeat to a record of gaps when it ends.
    if (namespaces := _covered_namespaces(query, books)) is None:
        heartbeats = sources.cached(HEARTBEATS)
        records = sources.cached(GAPS)
    else:
        owners = {"", *namespaces, *billed}
        heartbeats = [record for owner in owners for record in sources.cached(heartbeats_prefix(owner))]
        records = [record for owner in owners for record in sources.cached(gaps_prefix(owner))]
    gaps = [heartbeat.gap for heartbeat in overdue(heartbeats, query.now)]
    async for part in in_parts(records):
        gaps += (gap for record in part for gap in decode_gaps(record))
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


def gap_warnings(gaps: Sequence[Gap]) -> Iterator[str]:
    """Yields a warning for each of the latest gaps. Shoots come last, so that a tenant can't hide a cluster's gap."""
    ordered = sorted(gaps, key=lambda gap: (not gap.namespace, gap.end), reverse=True)
    yield from (gap.warning() for gap in ordered[:_MAX_WARNINGS])
    if len(gaps) > _MAX_WARNINGS:
        yield f"this bill has {len(gaps)} such gaps: to see the others, export it or choose a shorter period"
