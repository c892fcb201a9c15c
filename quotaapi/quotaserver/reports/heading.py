"""Builds the fields that a UsageReport and a Bill both have."""

from collections.abc import Iterable
from datetime import UTC, date, datetime

from admission.enforcement.meter_checks import named_clusters
from admission.enforcement.metering import Metering, MeterState, is_in_grace_period
from admission.quota.model.usage import QuotaLimit
from admission.quota.model.views import QuotaView
from apis.garden.storage_keys import namespace_ledgers_prefix
from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.common.metric_names import COST, is_fixed_name
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.reports.groupings import BY_NAMESPACE, LABEL_PREFIX
from apis.garden.v1beta1.reports.parameters import Unit, unit_of
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.apiserver.pacing import pause
from quotaapi.quotaserver.reports.accounts import included_accounts
from quotaapi.quotaserver.reports.scope import Access, ReportScope
from quotaapi.quotaserver.reports.serving import ReportRequest
from quotaapi.quotaserver.reports.sources import ReportSources


def heading(
    sources: ReportSources, request: ReportRequest, name: str, metrics: Iterable[str], quotas: Iterable[QuotaView]
) -> Object:
    """Returns a report's metadata, and the fields that explain its amounts.

    The report is called `name`, unless it is a subresource, which is named after its quota. `quotas` are the quotas
    that apply to the report's namespaces.
    """
    scope = request.scope
    namespace = scope.namespace if scope.access is Access.NAMESPACE else ""
    if scope.access is Access.QUOTA:
        namespace, name = QuotaRef.parse(scope.quota)
    sizes = _declared_sizes(scope, quotas)
    ordered = sorted(metrics, key=lambda metric: (metric != COST, metric))
    currency = sources.dependencies.currency
    return {
        "metadata": {"name": name, "namespace": namespace} if namespace else {"name": name},
        "observedTime": format_rfc3339(request.now),
        **({"currency": currency} if currency else {}),
        "units": {metric: str(Unit.BYTES if metric in sizes else unit_of(metric)) for metric in ordered},
        "billingLabels": list(sources.billing_labels),
    }


async def warnings(sources: ReportSources, request: ReportRequest, group_by: str, last_day: date) -> list[str]:
    """Returns warnings about unrecorded labels, unmetered namespaces, and Meters that became unready by `last_day`."""
    keys = {request.scope.label[0]} if request.scope.label else set()
    if group_by.startswith(LABEL_PREFIX):
        keys.add(group_by.removeprefix(LABEL_PREFIX))
    known = ", ".join(sources.billing_labels) or "none"
    found = [
        f"{key} is not a billing label, so it is not being recorded. The billing labels are: {known}. "
        "An administrator can add others with the server's flag --billing-labels"
        for key in sorted(keys.difference(sources.billing_labels))
    ]
    metering = await sources.metered.metering(cached=True)
    found += await _unmetered_in_members(sources, request.scope, metering)
    return found + [
        f"the Meter {meter.name} has not been ready since {format_rfc3339(since)}, so usage and spending "
        f"from then on may be wrong: an administrator can run `kubectl describe meter {meter.name}` for details"
        for meter in metering.meters.values()
        if (reported := _unready_since(meter, metering, request.scope)) is not None
        and not is_in_grace_period(reported, request.now)
        and (since := min(reported, request.now)).astimezone(UTC).date() <= last_day
    ]


async def _unmetered_in_members(sources: ReportSources, scope: ReportScope, metering: Metering) -> list[str]:
    """Returns warnings about the members' unmetered namespaces. Nobody knows since when, so past bills get them too."""
    meter = next(iter(metering.meters.values()), None)  # A member's findings are the same for every Meter.
    if meter is None:
        return []
    key = QuotaRef.parse(scope.quota).key if scope.quota and scope.access is not Access.NAMESPACE else ""

    def concerned(clusters: set[str]) -> set[str]:
        return metering.able_to_charge(key, [scope.namespace], meter, clusters) if key or scope.namespace else clusters

    covered = []
    for namespace in meter.unmetered:
        has_quotas_labels = bool(key) and namespace.quota == scope.quota and scope.namespace in ("", namespace.name)
        if _covers(sources, scope, namespace.name) or (has_quotas_labels and concerned({namespace.cluster})):
            covered.append(namespace)
        await pause()
    names = some_names(sorted({namespace.name for namespace in covered}))
    problems = {
        f"objects that belong to {names} are not metered": {namespace.cluster for namespace in covered},
        "more namespaces bypass their quotas than can be listed": concerned(meter.with_unlisted_findings),
    }
    return [
        f"in {named_clusters(clusters)}, {problem}, so usage and spending may be too low: "
        f"an administrator can run `kubectl describe meteredcluster {min(clusters)}` for details"
        for problem, clusters in problems.items()
        if clusters
    ]


def _covers(sources: ReportSources, scope: ReportScope, namespace: str) -> bool:
    """Reports whether a report would include a namespace's usage today, even if the namespace has never had any."""
    if not (scope.quota or scope.label):
        return scope.namespace in ("", namespace)
    ledgers = sources.cached(namespace_ledgers_prefix(namespace)) if namespace else ()
    owners = {namespace: sources.views.selection(ledgers[0]).owners} if ledgers else {}
    return any(included_accounts(scope, BY_NAMESPACE, owners))


def _unready_since(meter: MeterState, metering: Metering, scope: ReportScope) -> datetime | None:
    """Returns when a Meter became unready, ignoring the namespaces and members that the report doesn't cover."""
    key = ""
    uncounted = [name for name in meter.uncounted if scope.namespace in ("", name)]
    if scope.quota and scope.access is not Access.NAMESPACE:
        key = QuotaRef.parse(scope.quota).key
        uncounted = [name for name in uncounted if name in metering.uncounted_by_quota.get(key, ())]
    if uncounted:
        return meter.unready_since
    if meter.down and (key or scope.namespace):
        clusters = metering.able_to_charge(key, [scope.namespace], meter, meter.down.keys())
        return min((meter.down[cluster] for cluster in clusters), default=None)
    return meter.down_since


def limits_of(quota: QuotaView) -> tuple[QuotaLimit[int], ...]:
    """Returns a quota's limits, followed by the amounts of its budget."""
    return (*quota.limits, *(quota.budget.limits if quota.budget else ()))


def _declared_sizes(scope: ReportScope, quotas: Iterable[QuotaView]) -> set[str]:
    """Returns the custom metrics, such as example.com/disk, that should be displayed as sizes in bytes.

    A metric counts as a size if a quota's limit for it has a binary suffix, such as Gi.

    Clients divide sizes by 2^30, so a metric that is mistaken for a size looks like zero in every row of the
    report. A department admin could cause that for other departments, by putting such a suffix into a child
    quota. So a report for several namespaces only considers the top-level quotas, and the quota by which the
    report is filtered.
    """
    return {
        limit.metric
        for quota in quotas
        if scope.namespace or scope.quota == str(quota.ref) or (quota.selects and quota.parent is None)
        for limit in limits_of(quota)
        if limit.format == "BinarySI" and not is_fixed_name(limit.metric)
    }
