"""Keeps a grant of budget from changing its meaning together with the quota's period."""

from admission.attributes import Attributes, UpdateAttributes
from admission.plugins.lookups import GrantedRequests
from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.budget import budget_metrics
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta import field_errors
from apis.meta.resource import Resource
from apis.meta.unstructured import text_at


class BudgetPeriod:
    """Refuses another period while the budget has grants, because 600 more a month would become 600 more a day.

    A budget that the quota lacks can always be added, since it may have been removed by mistake. If grants are left
    over from an earlier budget, that only gets a warning.
    """

    def __init__(self, requests: GrantedRequests) -> None:
        self._requests = requests

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is QUOTA and operation == UpdateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        before, after = (text_at(quota, "spec", "budget", "period") for quota in (attributes.old, attributes.obj))
        if after in ("", before):
            return
        granted = await self._requests.granted_requests(QuotaRef(attributes.namespace, attributes.name))
        names = [
            f"{request['metadata']['namespace']}/{request['metadata']['name']}"
            for request in granted
            if budget_metrics(request, "status", "granted")
        ]
        if not names:
            return
        listed = some_names(names)
        if not before:
            attributes.warnings.append(f"spec.budget: these earlier grants also raise this budget: {listed}")
            return
        why = (
            f"these grants were approved for the period {before}, and would add the same amounts to the period "
            f"{after}: {listed}. End them first, with `kubectl quota deny NAMESPACE/NAME`"
        )
        raise attributes.invalid(field_errors.forbidden("spec.budget.period", why))
