"""Lists the QuotaRequests for a quota and its descendants, for owners who can't list all requests."""

from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.register import QUOTA_REQUEST
from apis.garden.v1beta1.reports.groupings import BY_NAMESPACE
from apis.garden.v1beta1.reports.usagereport import revealed
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.offload import in_parts
from quotaapi.quotaserver.reports.coverage import read_coverage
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

    coverage = await read_coverage(sources, scope, BY_NAMESPACE)
    namespaces = {account.namespace for account in coverage.accounts}

    def is_for_quota(facts: Facts) -> bool:
        quota = f"{facts.fields['spec.quotaRef.namespace']}/{facts.fields['spec.quotaRef.name']}"
        # A child that was moved here can still have requests from the namespaces of another department.
        return quota == scope.quota or (quota in coverage.quotas and facts.fields["metadata.namespace"] in namespaces)

    options = ListOptions(0, predicate=is_for_quota)
    listed = await sources.reader.list(resource_prefix(QUOTA_REQUEST.plural, scope.namespace), options)
    prefix = resource_prefix(QUOTA_REQUEST.plural)
    following = [record for record in listed.records if record.key > prefix + token]
    page = following[:limit]
    items = [revealed(record.object(), "spec", "status") async for some in in_parts(page) for record in some]
    return ReportPage(items, page[-1].key.removeprefix(prefix) if len(following) > limit else "")
