"""Works out what a change to a QuotaRequest, or a Correction, will make of a quota's ledger."""

from dataclasses import replace
from datetime import datetime

from admission.attributes import Attributes
from admission.quota.model.grants import grant_of
from admission.quota.model.spending import Spending, millis_of, spending_of
from admission.quota.model.views import QuotaView
from apis.garden.v1beta1.quotas.period import Period
from apis.garden.v1beta1.quotas.quotadecision import ALL_GRANTS
from apis.meta.storage.record import Grants, Header
from apis.meta.types.quantity import nano_hours_of, nanos_of
from apis.meta.types.units import to_nano_millis
from apis.meta.unstructured import dict_at, list_at
from apis.meta.values import Object


def ends_all_grants(attributes: Attributes) -> bool:
    """Reports whether a dry run asks what happens if the namespace's other grants on the quota end too."""
    options = attributes.options
    return options is not None and ALL_GRANTS in options.to_object(attributes.operation)


def grants_after(attributes: Attributes, grants: Grants) -> Grants:
    """Returns the grants of a ledger after a change to a QuotaRequest. `grants` are those before it."""
    own = f"{attributes.namespace}/"
    name = own + attributes.name
    ending = {other for other in grants if other.startswith(own)} if ends_all_grants(attributes) else {name}
    others = {other: grant for other, grant in grants.items() if other not in ending}
    return others | {name: grant} if (grant := grant_of(attributes.obj)) else others


def lowers_budget(attributes: Attributes) -> bool:
    """Reports whether a change to a QuotaRequest may take back some budget."""
    before, after = (dict_at(grant_of(request), "budget") for request in (attributes.old, attributes.obj))
    is_lower = any(nanos_of(after.get(metric, "0")) < nanos_of(amount) for metric, amount in before.items())
    return is_lower or ends_all_grants(attributes)


def budget_charges(correction: Object) -> list[Object]:
    """Returns the items of a Correction's `status.budgetChanges` that add to the spending."""
    changes = list_at(correction, "status", "budgetChanges")
    return [change for change in changes if nano_hours_of(change["change"]) > 0]


def corrected(ledger: Header, quota: QuotaView, change: Object, now: datetime) -> Header:
    """Returns a quota's ledger after one of a Correction's `budget_charges`."""
    millis = millis_of(now)
    spending = (spending_of(ledger) or Spending(quota.uid, millis, millis)).advanced(millis).for_quota(quota.uid)
    amounts = {change["metric"]: to_nano_millis(nano_hours_of(change["change"]))}
    return replace(ledger, spending=spending.with_correction({Period(change["period"]): amounts}).encode())
