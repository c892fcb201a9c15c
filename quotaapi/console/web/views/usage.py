"""The detail views for a quota and for a namespace."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import cast

from admission.meter_pricing.charged_metrics import meter_for
from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS, secret_of
from apis.garden.v1beta1.metering.meter import PODS
from apis.garden.v1beta1.quotas.budget import limited_metrics
from apis.garden.v1beta1.quotas.enforcement import enforcement_of, is_partly_enforced
from apis.garden.v1beta1.quotas.quota import selector_of
from apis.garden.v1beta1.quotas.quota_fields import Scope
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.garden.v1beta1.wire.quota import RawAppliedQuota, RawQuota
from apis.meta.unstructured import is_terminating, own_namespace
from apis.meta.values import Object
from quotaapi.console.model.charged import ChargedObject
from quotaapi.console.model.fullness import Fullness, in_use, of_namespace, of_quota
from quotaapi.console.model.headroom import Headroom, active_grants, grants_of, headroom_by_binding, quota_to_request
from quotaapi.console.model.limits import AppliedBudget, applied_budgets, is_shared, tightest_budgets
from quotaapi.console.readers import object_reader, quota_reader
from quotaapi.console.readers.division import read_trees
from quotaapi.console.readers.object_reader import ChargedObjects
from quotaapi.console.readers.refusals import RefusalQuery
from quotaapi.console.readers.usage_reports import UsageQuery
from quotaapi.console.text.display import missing_quotas
from quotaapi.console.text.names import full_name
from quotaapi.console.web.models.columns import charged_columns, first_order, largest_by
from quotaapi.console.web.models.detail_columns import namespace_columns
from quotaapi.console.web.models.object_columns import BINDING_COLUMNS
from quotaapi.console.web.models.paging import LONG_PAGE
from quotaapi.console.web.models.tables import Table, table
from quotaapi.console.web.readers import (
    breakdowns,
    budget_charts,
    charts,
    consumers,
    enforcement,
    listings,
    present_usage,
)
from quotaapi.console.web.readers.quota_namespaces import QuotaNamespaces, read_namespaces, read_selection
from quotaapi.console.web.visit import Screen, Visit
from quotaapi.kube.errors import Forbidden


async def quota_detail(visit: Visit) -> Screen:
    """Shows one quota, with its usage, its namespaces, its child quotas and its quota requests."""
    quota = await _readable_quota(visit)
    now = visit.clock()
    found = await read_namespaces(visit, quota)
    selects = selector_of(quota) is not None
    bindings = None if selects else await quota_reader.bindings_for(visit, quota)
    enforced = enforcement_of(quota, is_bound=None if bindings is None else bool(bindings))
    requests = await quota_reader.requests_for(visit, [quota])
    fullness = of_quota(quota, found.applied, now, visit.currency)
    scope = UsageQuery(quota=QuotaRef.to(quota), sort_by=largest_by(visit.query, "objects"))
    charged = await object_reader.charged(visit, scope) if found.usage and not found.is_large else None
    selected, unknown_labels = await read_selection(visit, quota, found)
    trees = await read_trees(visit, [quota])
    refusals, urgent = await enforcement.refusals(visit, RefusalQuery(quota=QuotaRef.to(quota)))
    return Screen(
        "quota",
        found=found,
        selected=selected,
        unknown_labels=unknown_labels,
        metered_clusters=await enforcement.metered_clusters(visit) if selects else (),
        meters=await _meters_of(visit, quota) if selects else None,
        trees=[(tree, await visit.may("divide", "quotas", *tree.root.key)) for tree in trees],
        may_divide=await _may_divide(visit, quota),
        quota=fullness,
        is_partly_enforced=bindings != [] and is_partly_enforced(quota),
        enforced=enforced or {"status": "Unknown", "message": ""},
        in_use=found.usage.total if found.usage and is_shared(quota) else None,
        budget_charts=await budget_charts.of_budgets(visit, fullness.budgets),
        refusals=refusals,
        urgent=urgent,
        evictions=await enforcement.evictions(visit, [quota], namespace=True),
        history=await charts.of_quota(visit, quota, only_total=found.is_large),
        namespaces=None if found.applied is None else _namespaces(visit, fullness, found),
        objects=_table(visit, "objects", charged, show_namespace=True) if charged else None,
        bindings=None
        if bindings is None
        else table("bindings", BINDING_COLUMNS, bindings, visit.query, order="namespace"),
        binding_names=Counter(map(full_name, bindings or ())),
        grants=active_grants(requests or ()),
        requests=None if requests is None else listings.table_of_requests(visit, requests),
        requestable=await listings.requestable_quotas(visit),
        may_edit=await visit.may("patch", "quotas", visit.namespace, visit.name),
        may_delete=await visit.may("delete", "quotas", visit.namespace, visit.name),
        may_bind=not selects and await visit.may("create", "secretbindings"),
    )


async def _readable_quota(visit: Visit) -> RawQuota:
    """Returns the Quota that the URL names. A department admin gets their department's from its usage report."""
    try:
        return cast("RawQuota", await visit.named("quotas"))
    except Forbidden:
        if quota := await quota_reader.quota_in_report(visit, QuotaRef(visit.namespace, visit.name)):
            return quota
        raise


async def _may_divide(visit: Visit, quota: RawQuota) -> bool:
    """Returns whether the user may create child quotas under `quota`."""
    is_divisible = quota["spec"]["scope"] == Scope.SHARED
    return is_divisible and await visit.may("divide", "quotas", *QuotaRef.to(quota))


async def _meters_of(visit: Visit, quota: RawQuota) -> list[RawMeter] | None:
    """Returns the Meters that measure a quota's metrics, or None if the user may not list Meters.

    It assumes that each Meter is named after the resource that it counts. For example, for `requests.cpu` it
    looks for a Meter called `pods`.
    """
    meters = await quota_reader.listed_meters(visit)
    needed = {PODS if metric == COST else meter_for(metric) for metric in limited_metrics(quota["spec"])}
    return meters and [meter for meter in meters if meter["metadata"]["name"] in needed]


def _namespaces(visit: Visit, quota: Fullness, found: QuotaNamespaces) -> Table[Fullness]:
    """Returns the table of the namespaces under a quota, with the highest usage first.

    If each has its own limits, the idle ones are listed too. They may be idle because their budget is spent.
    """
    shared = is_shared(quota.source)
    applied = found.applied or ()
    rows = [of_namespace(usage, visit.clock()) for usage in (in_use(applied) if shared else applied)]
    by_name = {row.name: row for row in found.usage.rows} if found.usage else {}
    columns = namespace_columns(quota, by_name, shared=shared)
    rows.sort(key=Fullness.urgency)
    return table("namespaces", columns, rows, visit.query, cut_off=found.cut_off, page_size=LONG_PAGE)


async def namespace_detail(visit: Visit, namespace: str = "") -> Screen:
    """Shows one namespace, with its remaining quota, its workloads and its quota requests.

    `namespace` defaults to the namespace in the URL.
    """
    namespace = namespace or visit.namespace
    seen = await quota_reader.quotas_of_namespace(visit, namespace)
    applied = seen.applied
    complete = seen.complete
    bindings = await quota_reader.bindings(visit, namespace)
    requests = await quota_reader.requests(visit, namespace)
    quota_namespaces = {quota_of(quota).namespace for quota in applied}
    headrooms = headroom_by_binding(applied, bindings if complete else ())
    present = await present_usage.of_namespace(visit, namespace) if applied else None
    refusals, urgent = await enforcement.refusals(visit, RefusalQuery(namespace=namespace))
    return Screen(
        "namespace",
        namespace=namespace,
        quotas=applied,
        in_use=present.total if present else None,
        budget_charts=await budget_charts.of_namespace(visit, _budgets(visit, headrooms)),
        refusals=refusals,
        urgent=urgent,
        evictions=await enforcement.evictions(visit, applied, namespace=False),
        observed=await _observed(visit, namespace, applied) if complete and not bindings else None,
        history=await charts.of_namespace(visit, namespace, applied, bindings),
        headroom_by_binding=[(headroom, grants_of(headroom, requests)) for headroom in headrooms],
        to_request=quota_to_request(headrooms),
        has_several_accounts=sum(bool(headroom.bindings) and not headroom.closed for headroom in headrooms) > 1,
        bindings=bindings,
        complete=complete,
        missing=missing_quotas(bindings, applied) if complete else [],
        readable=[name for name in quota_namespaces if await visit.may("list", "quotas", name)],
        team_links=await breakdowns.team_links(visit, namespace),
        endable=await _endable_accounts(visit, bindings),
        requests=listings.table_of_requests(visit, requests),
        may_ask=await visit.may("create", "quotarequests", namespace),
        may_review=await visit.may("create", "quotareviews", namespace),
        may_create_quotas=await visit.may("create", "quotas", namespace),
        **await _object_tables(visit, namespace),
    )


async def _object_tables(visit: Visit, namespace: str) -> dict[str, Table[ChargedObject]]:
    """Returns the tables of a namespace's clusters and of its claims."""
    scope = UsageQuery(namespace=namespace, sort_by=largest_by(visit.query, "clusters"))
    clusters = await object_reader.charged(visit, scope, [object_reader.CLUSTERS])
    scope = UsageQuery(namespace=namespace, sort_by=largest_by(visit.query, "claims"))
    claims = await object_reader.findable(visit, visit.query.get("claims", ""), scope, object_reader.CLAIMS)
    return {"clusters": _table(visit, "clusters", clusters), "claims": _table(visit, "claims", claims)}


def _budgets(visit: Visit, headrooms: Sequence[Headroom]) -> Iterable[AppliedBudget]:
    """Returns the tightest budgets of each cloud account, without repetitions."""
    tightest = (tightest_budgets(applied_budgets(headroom.quotas, visit.clock())) for headroom in headrooms)
    return {(budget.quota_name, budget.metric): budget for budgets in tightest for budget in budgets}.values()


async def _observed(visit: Visit, namespace: str, applied: Sequence[RawAppliedQuota]) -> consumers.Summary | None:
    """Returns a usage summary for a namespace that has no limits or budgets.

    The view shows it in place of the remaining quota. Returns None if the namespace does have limits or
    budgets, or if there is nothing to show.
    """
    if any(limited_metrics(quota["spec"]) for quota in applied):
        return None
    summary = await consumers.summary(visit, namespace)
    return summary if summary and (applied or summary.bill.rows or summary.has_usage) else None


def _table(visit: Visit, key: str, found: ChargedObjects, *, show_namespace: bool = False) -> Table[ChargedObject]:
    columns = charged_columns(found.objects, visit.currency, show_namespace=show_namespace)
    return table(key, columns, found.objects, visit.query, order=first_order(found), cut_off=found.cut_off)


async def _endable_accounts(visit: Visit, bindings: Sequence[Object]) -> list[str]:
    """Returns the cloud accounts for which the user may end this namespace's access.

    Ending the access deletes all of the namespace's bindings to the account, so the user needs permission to
    delete them.
    """
    allowed: dict[str, bool] = {}
    for binding in bindings:
        if not is_terminating(binding):
            account = "/".join(secret_of(binding))
            may = await visit.may("delete", BINDING_PLURALS[binding["kind"]], own_namespace(binding))
            allowed[account] = may and allowed.get(account, True)
    return sorted(account for account, may in allowed.items() if may)
