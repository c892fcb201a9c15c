"""Reads where quotas are enforced, and the effects on workloads: recent refusals and upcoming evictions."""

from collections.abc import Iterable
from typing import Final

from apis.garden.v1beta1.wire.quota import RawAnyQuota
from apis.meta.values import Object
from quotaapi.console.client.calls import if_allowed, if_readable
from quotaapi.console.readers.evictions import MAX_PODS, Eviction, read_evictions
from quotaapi.console.readers.recent_refusals import RefusalSummary, summarize
from quotaapi.console.readers.refusals import Refusal, RefusalQuery, read_refusals
from quotaapi.console.web.models.detail_columns import eviction_columns, refusal_columns
from quotaapi.console.web.models.tables import Table, table
from quotaapi.console.web.visit import Visit

MAX_REFUSALS: Final = 1000


async def metered_clusters(visit: Visit) -> list[Object]:
    """Returns the MeteredClusters, or none if the user may not list them."""
    return list(await if_allowed(visit.items("meteredclusters")) or ())


async def refusals(visit: Visit, query: RefusalQuery) -> tuple[Table[Refusal] | None, RefusalSummary | None]:
    """Returns a table of the refusals in the last seven days, newest first, and a summary of the most urgent ones.

    The table is None if the user may not read refusals, and the summary is None if none of them is urgent.
    """
    found = await if_readable(read_refusals(visit, query, limit=MAX_REFUSALS + 1))
    if found is None:
        return None, None
    urgent = (summary for summary in summarize(found.rows, (), visit.clock()) if summary.is_urgent)
    cut_off = f"Only the latest {MAX_REFUSALS:,} rows are shown. To list all of them, run kubectl quota refusals."
    listed = table(
        "refusals",
        refusal_columns(visit.clock().date(), namespace=not query.namespace),
        found.rows[:MAX_REFUSALS],
        visit.query,
        order="-last",
        count=lambda refusal: refusal.count,
        cut_off=f"{cut_off} {found.partial_note}".strip() if len(found.rows) > MAX_REFUSALS else found.partial_note,
    )
    return listed, next(urgent, None)


async def evictions(visit: Visit, quotas: Iterable[RawAnyQuota], *, namespace: bool) -> Table[Eviction]:
    """Returns a table of the pods that the given Quotas or AppliedQuotas will evict, earliest first.

    The table has a namespace column if `namespace` is true.
    """
    found = await read_evictions(visit, quotas)
    cut_off = "" if found.complete else f"More pods will be evicted. Only {MAX_PODS} are shown for each quota."
    columns = eviction_columns(namespace=namespace)
    return table("evictions", columns, found.pods, visit.query, order="time", cut_off=cut_off)
