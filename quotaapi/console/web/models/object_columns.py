"""Defines the columns for tables of quota requests and bindings."""

from collections.abc import Sequence
from typing import Any, Final

from apis.garden.v1beta1.common.fields import CANNOT_EVICT, NO_LIMITS, QUOTA_ONLY_WARNS, is_counting
from apis.garden.v1beta1.gardener.secretbindings import address_of, secret_of
from apis.garden.v1beta1.quotas.enforcement import (
    COUNTED_BY_CLIENTS,
    enforced_despite_warn,
    enforcement_of,
    is_partly_enforced,
)
from apis.garden.v1beta1.quotas.quotarequest_conditions import outcome_of
from apis.garden.v1beta1.wire.quota import RawAnyQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.unstructured import is_terminating, own_namespace, text_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.console.model.grant_effects import more_text
from quotaapi.console.text.display import with_end
from quotaapi.console.text.names import full_name, quota_name_of
from quotaapi.console.web.models.columns import namespace_cell
from quotaapi.console.web.models.tables import Cell, TableColumn

_PHASE_LEVELS: Final = {"Pending": "near", "Granted": "ok", "Denied": "over"}
_ENFORCEMENT: Final = {
    "True": Cell(),
    "False": Cell("Not enforced", level="over"),
    "Unknown": Cell("May not be enforced", level="near"),
}


def _request_name(request: RawQuotaRequest) -> Cell:
    name = full_name(request)
    return Cell(name, link=f"/requests/{name}", note=request["status"].get("requestedBy", ""))


def _terms(terms: ReadOnlyObject, currency: str) -> str:
    return with_end(more_text(terms, currency), terms)


def _decision(request: RawQuotaRequest, currency: str) -> Cell:
    phase = request["status"]["phase"]
    ended = request["status"].get("endedGrant")
    note = f"Had been granted {_terms(ended, currency)}" if ended else _granted(request, currency)
    return Cell(outcome_of(request["status"]), note=note, level=_PHASE_LEVELS.get(phase, ""))


def _granted(request: RawQuotaRequest, currency: str) -> str:
    return _terms(request["status"].get("granted", {}), currency)


def _binding_name(binding: Object) -> Cell:
    ended = is_terminating(binding)
    return Cell(binding["metadata"]["name"], note="Access ended" if ended else "")


def _exported(title: str, *path: str) -> TableColumn[Any]:
    """Returns a column that only appears in the CSV export.

    Use it for a field that the web UI shows as a note inside another cell, because notes aren't exported.
    """
    return TableColumn(path[-1], title, lambda row: Cell(text_at(row, *path)), shown=False)


def enforcement(quota: RawAnyQuota, *, is_stranded: bool = False) -> Cell:
    """Returns a badge for a quota that is not enforced, or may not be. Any other quota gets an empty cell.

    Set `is_stranded` for a child quota that applies to no namespace.
    """
    if is_counting(quota):
        return Cell("Still counting", level="near")
    if is_stranded:
        return Cell("Applies to nothing", level="near")
    condition = enforcement_of(quota)
    if condition and condition.get("reason") == COUNTED_BY_CLIENTS:
        return Cell("Depends on claims")
    if condition and condition.get("reason") == NO_LIMITS:
        return Cell("Only counts")
    if condition and condition.get("reason") == QUOTA_ONLY_WARNS:
        return Cell("Partly enforced" if enforced_despite_warn(quota) else "Only warns")
    if condition and condition.get("reason") == CANNOT_EVICT:
        return Cell("Cannot evict", level="near")
    if is_partly_enforced(quota):
        return Cell("Partly enforced", level="near")
    return _ENFORCEMENT[condition["status"]] if condition else Cell()


def request_columns(currency: str) -> Sequence[TableColumn[RawQuotaRequest]]:
    return (
        TableColumn("name", "Request", _request_name),
        _exported("Requested by", "status", "requestedBy"),
        TableColumn("created", "Created", lambda request: Cell(request["metadata"]["creationTimestamp"]), "time"),
        TableColumn("quota", "Quota", lambda request: Cell(quota_name_of(request)), shown=False),
        TableColumn(
            "terms", "Requested", lambda request: Cell(_terms(request["spec"], currency), note=quota_name_of(request))
        ),
        TableColumn("reason", "Team's reason", lambda request: Cell(request["spec"]["reason"]), "prose"),
        TableColumn("phase", "Decision", lambda request: _decision(request, currency)),
        TableColumn("granted", "Granted", lambda request: Cell(_granted(request, currency)), shown=False),
        _exported("Decided by", "status", "decidedBy"),
        TableColumn(
            "message", "Approver's message", lambda request: Cell(request["status"].get("message", "")), "prose"
        ),
    )


BINDING_COLUMNS: Final[Sequence[TableColumn[Object]]] = (
    TableColumn("namespace", "Namespace", lambda binding: namespace_cell(own_namespace(binding))),
    TableColumn("name", "Binding", _binding_name),
    TableColumn("kind", "Kind", lambda binding: Cell(binding["kind"])),
    TableColumn("account", "Account", lambda binding: Cell("/".join(secret_of(binding)))),
    TableColumn("notify", "Notify", lambda binding: Cell(address_of(binding) or "nobody")),
    _exported("Access ended", "metadata", "deletionTimestamp"),
)
