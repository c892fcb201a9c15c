"""Lists the kinds in this API group.

To add a kind:

1. Create a module with one `Resource`, in the subpackage of `apis/garden/v1beta1/` that fits its subject. It
   declares the kind's names, schema, columns and validation rules, and who can read and write it.
   `apis/meta/resource.py` explains the fields, and `apis/garden/v1beta1/gardener/shootlimitrange.py` is an example.
2. Add it to `RESOURCES`.
3. Run `.venv/bin/python -m hack.generate_chart` to update the Helm chart's roles.
4. If the kind is stored, add its name to `KINDS_ADDED_LATER` in
   `tests/conformance/stored_formats/test_current_format.py`. Don't add it to the sample of the stored format, which
   never changes.

From this declaration, the server derives storage, all verbs, watches, `kubectl explain`, OpenAPI, discovery,
tables, server-side apply and RBAC roles.

A kind without the verb `watch` isn't stored. To compute it for each request, add a class in
`quotaapi/quotaserver/computed/`. A report only needs one function, which you list in
`quotaapi/quotaserver/reports/registry.py` to serve it in all three scopes.

To add a subresource, declare it in `API_GROUP`, next to `RESOURCES`, and put its handler in
`quotaapi/quotaserver/subresources/`.
"""

from dataclasses import replace

from apis.garden.v1beta1.gardener.cloudprofile import CLOUD_PROFILE as CLOUD_PROFILE
from apis.garden.v1beta1.gardener.secretbindings import CROSS_SECRET_BINDING as CROSS_SECRET_BINDING
from apis.garden.v1beta1.gardener.secretbindings import PRIVATE_SECRET_BINDING as PRIVATE_SECRET_BINDING
from apis.garden.v1beta1.gardener.secretbindings import SECRET_BINDING as SECRET_BINDING
from apis.garden.v1beta1.gardener.shoot import SHOOT as SHOOT
from apis.garden.v1beta1.gardener.shootlimitrange import SHOOT_LIMIT_RANGE as SHOOT_LIMIT_RANGE
from apis.garden.v1beta1.metering import heartbeat
from apis.garden.v1beta1.metering.meter import METER as METER
from apis.garden.v1beta1.metering.meteredcluster import METERED_CLUSTER as METERED_CLUSTER
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM as QUOTA_CLAIM
from apis.garden.v1beta1.quotas import quotadecision
from apis.garden.v1beta1.quotas.appliedquota import APPLIED_QUOTA as APPLIED_QUOTA
from apis.garden.v1beta1.quotas.appliedquota import with_currency
from apis.garden.v1beta1.quotas.divisiblequota import DIVISIBLE_QUOTA as DIVISIBLE_QUOTA
from apis.garden.v1beta1.quotas.quota import QUOTA as QUOTA
from apis.garden.v1beta1.quotas.quotarequest import QUOTA_REQUEST as QUOTA_REQUEST
from apis.garden.v1beta1.quotas.quotareview import QUOTA_REVIEW as QUOTA_REVIEW
from apis.garden.v1beta1.quotas.quotausage import QUOTA_USAGE as QUOTA_USAGE
from apis.garden.v1beta1.reports import bill, usagereport
from apis.garden.v1beta1.reports.bill import BILL as BILL
from apis.garden.v1beta1.reports.correction import CORRECTION as CORRECTION
from apis.garden.v1beta1.reports.parameters import NAMESPACE_PARAMETER, page_parameters
from apis.garden.v1beta1.reports.refusal import REFUSAL as REFUSAL
from apis.garden.v1beta1.reports.usagereport import USAGE_REPORT as USAGE_REPORT
from apis.meta.api_group import ApiGroup, Subresource
from apis.meta.resource import Column, Resource

RESOURCES: tuple[Resource, ...] = (
    APPLIED_QUOTA,
    BILL,
    CLOUD_PROFILE,
    CORRECTION,
    CROSS_SECRET_BINDING,
    DIVISIBLE_QUOTA,
    METERED_CLUSTER,
    METER,
    PRIVATE_SECRET_BINDING,
    QUOTA,
    QUOTA_CLAIM,
    QUOTA_REQUEST,
    QUOTA_REVIEW,
    QUOTA_USAGE,
    REFUSAL,
    SECRET_BINDING,
    SHOOT,
    SHOOT_LIMIT_RANGE,
    USAGE_REPORT,
)
"""All kinds in alphabetical order, which is their order in discovery."""

BY_PLURAL: dict[str, Resource] = {resource.plural: resource for resource in RESOURCES}
BY_KIND: dict[str, Resource] = {resource.kind: resource for resource in RESOURCES}

USAGE_OF_QUOTA = Subresource(usagereport.SUBRESOURCE, USAGE_REPORT.list_kind, query=USAGE_REPORT.list_parameters)
BILL_OF_QUOTA = Subresource(bill.SUBRESOURCE, BILL.list_kind, query=BILL.list_parameters)
REFUSALS_OF_QUOTA = Subresource(REFUSAL.plural, REFUSAL.list_kind, query=REFUSAL.list_parameters)
REQUESTS_OF_QUOTA = Subresource("requests", QUOTA_REQUEST.list_kind, query=NAMESPACE_PARAMETER | page_parameters())
_APPROVAL = Subresource("approval", quotadecision.KIND, quotadecision.DECISION.declaration, ("update", "patch"))
_HEARTBEAT = Subresource(
    heartbeat.SUBRESOURCE, heartbeat.KIND, heartbeat.HEARTBEAT.declaration, ("update",), returns_parent=False
)

API_GROUP = ApiGroup(
    RESOURCES,
    {
        METERED_CLUSTER.plural: (_HEARTBEAT,),
        QUOTA.plural: (BILL_OF_QUOTA, REFUSALS_OF_QUOTA, REQUESTS_OF_QUOTA, USAGE_OF_QUOTA),
        QUOTA_REQUEST.plural: (_APPROVAL,),
    },
)


def api_group(currency: str) -> ApiGroup:
    """Returns the API group, with table columns that show costs in `currency`."""

    def naming_currency(column: Column) -> Column:
        return replace(column, cell=lambda obj, header: column.cell(with_currency(obj, currency), header))

    tables = {
        resource.plural: replace(resource, columns=tuple(map(naming_currency, resource.columns)))
        for resource in RESOURCES
    }
    return replace(API_GROUP, tables=tables)
