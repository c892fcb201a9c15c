"""The detail views for a quota and for a namespace."""

from collections.abc import Sequence
from typing import cast

from apis.garden.v1beta1.budget import limited_metrics
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.meter_status import ready_condition
from apis.garden.v1beta1.quota import parent_of, selector_of
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS, secret_of
from apis.garden.v1beta1.wire.quota import RawAppliedQuota, RawQuota
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console import object_reader, reader
from quotaapi.console.bill_values import Bill
from quotaapi.console.charged import ChargedObject
from quotaapi.console.display import missing_quotas
from quotaapi.console.division import read_trees
from quotaapi.console.fullness import Fullness, in_use, of_namespace, of_quota
from quotaapi.console.headroom import (
    active_grants,
    grants_of,
    headroom_by_binding,
    quota_to_request,
)
from quotaapi.console.limits import applied_budgets, is_shared, tightest_budgets
from quotaapi.console.names import namespace_and_name
from quotaapi.console.object_reader import ChargedObjects
from quotaapi.console.refusals import RefusalQuery
from quotaapi.console.web.models.columns import charged_columns, first_order, largest_by
from quotaapi.console.web.models.detail_columns import namespace_columns
from quotaapi.console.web.models.object_columns import BINDING_COLUMNS
from quotaapi.console.web.models.selections import Namespaces, selected, unknown_labels
from quotaapi.console.web.models.tables import Table, table
from quotaapi.console.web.readers import (
    budget_charts,
    charts,
    consumers,
    enforcement,
    listings,
    pickers,
    present_usage,
)
from quotaapi.console.web.views import quotas
from quotaapi.console.web.visit import Screen, Visit


async def quota_detail(visit: Visit) -> Screen:
    """Shows one quota, with its usage, its namespaces, its child quotas and its quota requests."""
    quota = cast("RawQuota", await visit.named("quotas"))
    now = visit.clock()
    usages = (await reader.namespaces_of(visit, [quota])).get(namespace_and_name(quota))
    selects = selector_of(quota) is not None
    bindings = None if selects else await reader.bindings_for(visit, quota)
    requests = await reader.requests_for(visit, [quota])
    reportable = await visit.may("get", "quotas/usage", visit.namespace, visit.name)
    fullness = of_quota(quota, usages, now, visit.currency)
    present = await present_usage.of_quota(visit, namespace_and_name(quota))
    charged = await object_reader.charged(
        visit,
        quotas=[quota] if reportable else [],
        largest_by=largest_by(visit.query, "objects"),
    )
    namespaces = await pickers.namespaces(visit) if selects else None
    trees = await read_trees(visit, [quota])
    return Screen(
        "quota",
        selected=_selected(quota, namespaces, usages),
        unknown_labels=list(unknown_labels(selector_of(quota) or {}, namespaces))
        if namespaces
        else [],
        meters=await quotas.meters_of(visit, quota) if selects else None,
        trees=[await quotas.shown(visit, tree) for tree in trees],
        in_use_by_quota=await present_usage.of_trees(visit, trees),
        may_divide=await quotas.may_divide(visit, quota),
        quota=fullness,
        in_use=present.in_use_total if present and is_shared(quota) else None,
        budget_charts=await budget_charts.of_budgets(visit, fullness.budgets),
        refusals=await enforcement.refusals(visit, RefusalQuery(quota=namespace_and_name(quota))),
        evictions=await enforcement.evictions(visit, [quota], namespace=True),
        history=await charts.of_quota(visit, quota),
        namespaces=None if usages is None else _namespaces(visit, fullness, usages, present),
        objects=_table(visit, "objects", charged, show_namespace=True) if reportable else None,
        bindings=None
        if bindings is None
        else table("bindings", BINDING_COLUMNS, bindings, visit.query, order="namespace"),
        grants=active_grants(requests or ()),
        requests=None if requests is None else listings.table_of_requests(visit, requests),
        may_edit=await visit.may("patch", "quotas", visit.namespace, visit.name),
        may_delete=await visit.may("delete", "quotas", visit.namespace, visit.name),
        may_bind=not selects and await visit.may("create", "secretbindings"),
    )


def _namespaces(
    visit: Visit, quota: Fullness, applied: Sequence[RawAppliedQuota], present: Bill | None
) -> Table[Fullness]:
    """Returns the table of the namespaces that use a quota, with the highest usage first."""
    rows = [of_namespace(usage, visit.clock()) for usage in in_use(applied)]
    by_name = {row.name: row for row in present.in_use} if present else {}
    columns = namespace_columns(quota, by_name, shared=is_shared(quota.source))
    return table("namespaces", columns, sorted(rows, key=Fullness.urgency), visit.query)


async def namespace_detail(visit: Visit, namespace: str = "") -> Screen:
    """Shows one namespace, with its remaining quota, its workloads and its quota requests.

    `namespace` defaults to the namespace in the URL.
    """
    namespace = namespace or visit.namespace
    seen = await reader.quotas_of_namespace(visit, namespace)
    applied = seen.applied
    complete = seen.complete
    bindings = await reader.bindings(visit, namespace)
    requests = await reader.requests(visit, namespace)
    clusters = await object_reader.charged(
        visit,
        [object_reader.CLUSTERS],
        namespace=namespace,
        largest_by=largest_by(visit.query, "clusters"),
    )
    words = visit.query.get("claims", "")
    claims = await object_reader.findable(
        visit,
        words,
        object_reader.CLAIMS,
        namespace=namespace,
        largest_by=largest_by(visit.query, "claims"),
    )
    quota_namespaces = {quota_of(quota)[0] for quota in applied}
    budgets = tightest_budgets(applied_budgets(applied, visit.clock()))
    present = await present_usage.of_namespace(visit, namespace) if applied else None
    return Screen(
        "namespace",
        namespace=namespace,
        quotas=applied,
        in_use=present.in_use_total if present else None,
        budget_charts=await budget_charts.of_budgets(visit, budgets, namespace),
        refusals=await enforcement.refusals(visit, RefusalQuery(namespace=namespace)),
        evictions=await enforcement.evictions(visit, applied, namespace=False),
        observed=await _observed(visit, namespace, applied) if complete and not bindings else None,
        history=await charts.of_namespace(visit, namespace, applied),
        headroom_by_binding=[
            (headroom, grants_of(headroom, requests))
            for headroom in headroom_by_binding(applied, bindings if complete else ())
        ],
        to_request=quota_to_request(headroom_by_binding(applied, bindings if complete else ())),
        bindings=bindings,
        complete=complete,
        missing=missing_quotas(bindings, applied) if complete else [],
        readable=[name for name in quota_namespaces if await visit.may("list", "quotas", name)],
        endable=await _endable_accounts(visit, bindings),
        clusters=_table(visit, "clusters", clusters),
        claims=_table(visit, "claims", claims),
        requests=listings.table_of_requests(visit, requests),
        may_ask=await visit.may("create", "quotarequests", namespace),
        may_review=await visit.may("create", "quotareviews", namespace),
        may_create_quotas=await visit.may("create", "quotas", namespace),
    )


async def _observed(
    visit: Visit, namespace: str, applied: Sequence[RawAppliedQuota]
) -> consumers.Summary | None:
    """Returns a usage summary for a namespace that has no limits or budgets.

    The view shows it in place of the remaining quota. Returns None if the namespace does have limits or
    budgets, or if there is nothing to show.
    """
    if any(limited_metrics(quota["spec"]) for quota in applied):
        return None
    bills = await consumers.this_month(visit, namespace)
    if not applied and not any(bill.rows or bill.in_use for bill in bills):
        return None
    return await consumers.summary(visit, bills)


def _selected(
    quota: RawQuota, namespaces: Namespaces | None, usages: Sequence[RawAppliedQuota] | None
) -> list[str] | None:
    """Returns the namespaces that a quota selects, or None if they are not known."""
    # A child's own selector may match namespaces that its ancestors leave out.
    if namespaces is not None and not parent_of(quota):
        return selected(selector_of(quota) or {}, namespaces)
    # Until the quota is Ready, its AppliedQuotas may still reflect an earlier selector.
    is_ready = ready_condition(quota.get("status")).get("status") == "True"
    return sorted(map(own_namespace, usages)) if is_ready and usages is not None else None


def _table(
    visit: Visit, key: str, found: ChargedObjects, *, show_namespace: bool = False
) -> Table[ChargedObject]:
    columns = charged_columns(found.objects, visit.currency, show_namespace=show_namespace)
    return table(
        key, columns, found.objects, visit.query, order=first_order(found), cut_off=found.cut_off
    )


async def _endable_accounts(visit: Visit, bindings: Sequence[Object]) -> list[str]:
    """Returns the cloud accounts for which the user may end this namespace's access.

    Ending the access deletes all of the namespace's bindings to the account, so the user needs permission to
    delete them.
    """
    allowed: dict[str, bool] = {}
    for binding in bindings:
        if "deletionTimestamp" not in binding["metadata"]:
            account = "/".join(secret_of(binding))
            may = await visit.may(
                "delete", BINDING_PLURALS[binding["kind"]], own_namespace(binding)
            )
            allowed[account] = may and allowed.get(account, True)
    return sorted(account for account, may in allowed.items() if may)
