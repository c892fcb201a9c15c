"""Lists the QuotaRequests for one quota, for owners who can't list the requests of all namespaces."""

from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.register import QUOTA_REQUEST
from apis.garden.v1beta1.reports.usagereport import revealed
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.reports.parameters import invalid_token, limit_parameter
from quotaapi.quotaserver.reports.serving import ReportPage, ReportRequest
from quotaapi.quotaserver.reports.sources import ReportSources
from storage.interface import Facts, ListOptions


async def read_requests(sources: ReportSources, request: ReportRequest) -> ReportPage:
    """Returns a page of a quota's requests, without labels and annotations. Raises StatusError and storage errors."""
    scope = request.scope
    limit = limit_parameter(request.parameters)
    # The token is the `namespace/name` of the last request on the previous page.
    token = query.first(request.parameters, "continue")
    if token and token.count("/") != 1:
        raise invalid_token(token)

    def is_for_quota(facts: Facts) -> bool:
        return f"{facts.fields['spec.quotaRef.namespace']}/{facts.fields['spec.quotaRef.name']}" == scope.quota

    options = ListOptions(0, predicate=is_for_quota)
    listed = await sources.reader.list(resource_prefix(QUOTA_REQUEST.plural, scope.namespace), options)
    prefix = resource_prefix(QUOTA_REQUEST.plural)
    following = [record for record in listed.records if record.key > prefix + token]
    page = following[:limit]
    items = [revealed(record.object(), "spec", "status") async for some in in_parts(page) for record in some]
    return ReportPage(items, page[-1].key.removeprefix(prefix) if len(following) > limit else "")
