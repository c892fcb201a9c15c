"""Looks up the names that shell completion offers."""

from collections.abc import Sequence

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.quotas.budget import budget_metrics
from apis.garden.v1beta1.reports.groupings import Groupings
from apis.meta.unstructured import dict_at, own_namespace
from apis.meta.values import ReadOnlyObject
from quotaapi.console.client.calls import if_allowed
from quotaapi.console.model.periods import DayRange
from quotaapi.console.plugin.scope import chosen_quotas
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers import quota_reader
from quotaapi.console.readers.bills import BillQuery, read_bill
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage
from quotaapi.console.text.names import full_name, metric_word


async def names(session: Session, metavar: str) -> list[str]:
    """Returns the completions for a command-line argument, which is identified by its metavar. Raises KubeError."""
    if metavar == "NAMESPACE":
        found = await session.read_if_possible("/api/v1/namespaces") or {"items": ()}
        return [namespace["metadata"]["name"] for namespace in found["items"]]
    if metavar == "CLUSTER":
        return _spellings(await session.list("shoots"), session.namespace)
    if metavar in ("GROUP", "GROUPING"):
        return await (_usage_groupings if metavar == "GROUP" else _bill_groupings)(session)
    quotas = await chosen_quotas(session)
    if metavar == "REQUEST":
        from quotaapi.console.plugin.quota_requests.requests import read_requests  # Slow to import, and rarely needed.

        return _spellings(await read_requests(session, quotas) or (), session.namespace)
    applied = await quota_reader.listed_applied(session, session.namespace) or ()
    if metavar == "NAMESPACE/NAME":
        return [*map(full_name, quotas or ()), *(str(quota_of(quota)) for quota in applied)]
    specs = [quota["spec"] for quota in (*(quotas or ()), *applied)]
    metrics = (name for spec in specs for name in (*dict_at(spec, "metrics"), *budget_metrics(spec)))
    return [metric_word(name) + ("=" if "=" in metavar else "") for name in metrics]


async def _bill_groupings(session: Session) -> list[str]:
    today = session.clock().date()
    query = BillQuery(DayRange(today, today), namespace=session.namespace)
    bill = await if_allowed(read_bill(session, query))
    billing_labels = bill.billing_labels if bill else ()
    return Groupings.BILL.choices(billing_labels, bill.object_labels if bill else ())


async def _usage_groupings(session: Session) -> list[str]:
    usage = await if_allowed(read_usage(session, UsageQuery(namespace=session.namespace, limit=1)))
    return Groupings.USAGE.choices(usage.billing_labels if usage else (), ())


def _spellings(objects: Sequence[ReadOnlyObject], here: str) -> list[str]:
    return [obj["metadata"]["name"] if own_namespace(obj) == here else full_name(obj) for obj in objects]
