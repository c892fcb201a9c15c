"""Lists the reports that the server offers."""

from apis.garden.v1beta1.register import (
    BILL,
    BILL_OF_QUOTA,
    QUOTA_REQUEST,
    REFUSAL,
    REFUSALS_OF_QUOTA,
    REQUESTS_OF_QUOTA,
    USAGE_OF_QUOTA,
    USAGE_REPORT,
)
from quotaapi.quotaserver.reports.bill.report import is_kept, read_bill
from quotaapi.quotaserver.reports.quota_requests import read_requests
from quotaapi.quotaserver.reports.refusals.report import read_refusals
from quotaapi.quotaserver.reports.serving import ReportRest
from quotaapi.quotaserver.reports.sources import ReportSources
from quotaapi.quotaserver.reports.usage.report import read_usage


def reports(sources: ReportSources) -> dict[str, ReportRest]:
    """Returns the handlers for a quota's subresources, keyed by the plural name of the kind that they return.

    A handler also serves the lists of its kind, unless that kind is stored.
    """
    rests = (
        ReportRest(USAGE_REPORT, USAGE_OF_QUOTA, read_usage, sources),
        ReportRest(BILL, BILL_OF_QUOTA, read_bill, sources, is_kept),
        ReportRest(REFUSAL, REFUSALS_OF_QUOTA, read_refusals, sources),
        ReportRest(QUOTA_REQUEST, REQUESTS_OF_QUOTA, read_requests, sources),
    )
    return {rest.resource.plural: rest for rest in rests}
