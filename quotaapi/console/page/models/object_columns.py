"""The columns of the tables whose rows are API objects: requests and bindings."""

from collections.abc import Sequence
from typing import Final

from apis.garden.v1beta1.secretbindings import secret_of
from apis.meta.unstructured import own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.display import terms_words
from quotaapi.console.names import full_name, quota_name_of
from quotaapi.console.page.models.columns import project_cell
from quotaapi.console.page.models.tables import Cell, TableColumn

_PHASE_LEVELS: Final = {"Pending": "near", "Granted": "ok", "Denied": "over"}


def _request_name(request: Object) -> Cell:
    name = full_name(request)
    return Cell(name, link=f"/requests/{name}", note=text_at(request, "status", "requestedBy"))


def _decision(request: Object) -> Cell:
    phase, granted = request["status"]["phase"], request["status"].get("granted", {})
    return Cell(phase, note=terms_words(granted), level=_PHASE_LEVELS.get(phase, ""))


def _binding_name(binding: Object) -> Cell:
    ended = "deletionTimestamp" in binding["metadata"]
    return Cell(binding["metadata"]["name"], note="Access ended" if ended else "")


def _exported(title: str, *path: str) -> TableColumn[Object]:
    """Returns a column for the CSV with a text that the page shows only as the note of another cell."""
    return TableColumn(path[-1], title, lambda it: Cell(text_at(it, *path)), shown=False)


REQUEST_COLUMNS: Final[Sequence[TableColumn[Object]]] = (
    TableColumn("name", "Request", _request_name),
    _exported("Requested by", "status", "requestedBy"),
    TableColumn("created", "Asked", lambda it: Cell(it["metadata"]["creationTimestamp"]), "time"),
    TableColumn("quota", "Quota", lambda it: Cell(quota_name_of(it)), shown=False),
    TableColumn(
        "terms", "Asks for", lambda it: Cell(terms_words(it["spec"]), note=quota_name_of(it))
    ),
    TableColumn("reason", "Reason", lambda it: Cell(it["spec"]["reason"]), "prose"),
    TableColumn("phase", "Decision", _decision),
    TableColumn("granted", "Granted", lambda it: Cell(_decision(it).note), shown=False),
    _exported("Decided by", "status", "decidedBy"),
)
BINDING_COLUMNS: Final[Sequence[TableColumn[Object]]] = (
    TableColumn("project", "Project", lambda it: project_cell(own_namespace(it))),
    TableColumn("name", "Binding", _binding_name),
    TableColumn("account", "Account", lambda it: Cell("/".join(secret_of(it)))),
    _exported("Access ended", "metadata", "deletionTimestamp"),
)
