"""Computes the pages of a UsageReport from the watch cache.

`reports/coverage.py` finds what it covers, `namespace_rows.py` or `object_rows.py` adds that up, and `page.py` sorts
the rows. Pages aren't tied to a revision. Each shows the current state, starting where the previous page ended.
"""

from admission.enforcement.condition import unbilled_warnings
from admission.enforcement.gaps import merged
from apis.garden.v1beta1.reports.groupings import BY_QUOTA, Groupings
from quotaapi.quotaserver.reports.coverage import Coverage, read_coverage
from quotaapi.quotaserver.reports.gaps import find_gaps, gap_warnings
from quotaapi.quotaserver.reports.heading import heading, limits_of, warnings
from quotaapi.quotaserver.reports.scope import ReportScope
from quotaapi.quotaserver.reports.serving import ReportPage, ReportRequest
from quotaapi.quotaserver.reports.sources import ReportSources
from quotaapi.quotaserver.reports.usage.namespace_rows import add_namespace_rows
from quotaapi.quotaserver.reports.usage.object_rows import add_object_rows, possible_namespaces
from quotaapi.quotaserver.reports.usage.page import UsagePage
from quotaapi.quotaserver.reports.usage.query import usage_query


async def read_usage(sources: ReportSources, request: ReportRequest) -> ReportPage:
    """Computes one page of a UsageReport. Raises StatusError and storage errors."""
    query = usage_query(request)
    coverage = await read_coverage(sources, query.scope, query.group_by, await possible_namespaces(sources, query))
    page = UsagePage(query)
    add_rows = add_object_rows if Groupings.OBJECTS.has(query.group_by) else add_namespace_rows
    await add_rows(page, sources, query, coverage)
    quotas = [sources.views.quota(record) for record in coverage.quotas.values()]
    metrics = {name.lstrip("+-") for name in page.total.charge}
    if query.group_by == BY_QUOTA:
        metrics.update(limit.metric for quota in quotas for limit in limits_of(quota))
    report = {
        **heading(sources, request, "current", metrics, quotas),
        "groupBy": query.group_by,
        "warnings": [
            *await warnings(sources, request, query.group_by, request.now.date()),
            *await _unmetered(sources, query.scope, coverage),
        ],
        **await page.fields(),
    }
    return ReportPage([report], page.token())


async def _unmetered(sources: ReportSources, scope: ReportScope, coverage: Coverage) -> list[str]:
    """Returns warnings about ongoing gaps, and the namespaces that are missing from a cluster-wide report."""
    metering = await sources.metered.metering(cached=True)
    namespaces = {account.namespace for account in coverage.accounts}
    if scope.namespace and not scope.quota:
        namespaces.add(scope.namespace)
    gaps = await find_gaps(sources, None if scope == ReportScope() else namespaces, metering.now, only_ongoing=True)
    found = list(gap_warnings(merged(gaps)))
    if scope == ReportScope():
        found += unbilled_warnings(sources.metered.known_namespaces(), sources.billing_labels, metering)
    return found
