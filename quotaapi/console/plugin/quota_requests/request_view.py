"""Shows QuotaRequests and the decisions about them."""

from collections.abc import Sequence

from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.quotas.appliedquota import currency_of
from apis.garden.v1beta1.quotas.budget import limited_metrics
from apis.garden.v1beta1.quotas.quotarequest_conditions import DENIED
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from quotaapi.console.plugin.output.view import Row, View
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers import quota_reader
from quotaapi.console.text.display import terms_words
from quotaapi.console.text.names import full_name, quota_name_of


def request_row(request: RawQuotaRequest, currency: str) -> Row:
    """Returns a QuotaRequest as a table row, keyed by column heading."""
    return {
        "Request": full_name(request),
        "Quota": quota_name_of(request),
        "Requested": terms_words(request["spec"], currency),
        "Phase": request["status"]["phase"],
        "Granted": _granted(request, currency),
        "Decided by": request["status"].get("decidedBy", ""),
        "Requested by": request["status"].get("requestedBy", ""),
        "Reason": request["spec"]["reason"],
        "Message": request["status"].get("message", ""),
    }


def _granted(request: RawQuotaRequest, currency: str) -> str:
    status = request["status"]
    if "endedGrant" in status:
        return f"{terms_words(status['endedGrant'], currency)} ({'revoked' if status['phase'] == DENIED else 'ended'})"
    return terms_words(status.get("granted", {}), currency)


def print_requests(view: View, requests: Sequence[RawQuotaRequest], currency: str) -> None:
    """Prints one block per request on a terminal, and a table otherwise."""
    rows = [request_row(request, currency) for request in requests]
    if not view.is_terminal:
        view.columns(rows)
        return
    for number, row in enumerate(rows):
        if number:
            view.line("")
        view.fields(list(row.items()))


async def currency_for(session: Session, requests: Sequence[RawQuotaRequest]) -> str:
    """Returns the server's currency if any of the requests is about money, and otherwise an empty string."""
    for request in requests:
        if COST in limited_metrics(request["spec"]):
            return currency_of(*(await quota_reader.quotas_for_decision(session, request)).applied)
    return ""


def outcome(request: RawQuotaRequest, currency: str) -> str:
    """Describes a decision, such as `denied` or `granted: gpu: 2, +14d, until 2027-03-31`."""
    granted = terms_words(request["status"].get("granted", {}), currency)
    return ": ".join(filter(None, (request["status"]["phase"].lower(), granted)))
