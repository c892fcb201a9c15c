"""Shows QuotaRequests and the decisions about them."""

from collections.abc import Sequence

from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.display import terms_words
from quotaapi.console.names import full_name, quota_name_of
from quotaapi.console.plugin.view import Row, View


def request_row(request: Object) -> Row:
    return {
        "Request": full_name(request),
        "Quota": quota_name_of(request),
        "Requested": terms_words(request["spec"]),
        "Phase": request["status"]["phase"],
        "Granted": terms_words(request["status"].get("granted", {})),
        "Decided by": text_at(request, "status", "decidedBy"),
        "Requested by": text_at(request, "status", "requestedBy"),
        "Reason": request["spec"]["reason"],
        "Message": text_at(request, "status", "message"),
    }


def print_requests(view: View, requests: Sequence[Object]) -> None:
    """Prints a paragraph for each request, or a row in a pipe."""
    rows = list(map(request_row, requests))
    if not view.is_terminal:
        view.columns(rows)
        return
    for number, row in enumerate(rows):
        if number:
            view.line("")
        view.fields(list(row.items()))


def outcome(request: Object) -> str:
    """Describes a decision, such as `denied` or `granted: gpu: 2, +14d, until 2027-03-31`."""
    granted = terms_words(request["status"].get("granted", {}))
    return ": ".join(filter(None, (request["status"]["phase"].lower(), granted)))
