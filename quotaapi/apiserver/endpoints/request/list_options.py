"""Parses and validates ListOptions, as kube-apiserver does.

ListOptions are the parameters of a list, watch or deletecollection request.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from apis.meta import errors, field_errors
from apis.meta.field_errors import FieldError
from apis.meta.resource import Resource
from apis.meta.types.selectors import FieldSelector, LabelSelector, escape_field_value
from quotaapi.apiserver.endpoints.request import query as parameters
from quotaapi.apiserver.endpoints.request.query import Query
from quotaapi.apiserver.registry.rest import ListQuery

NOT_OLDER_THAN: Final = "NotOlderThan"
EXACT: Final = "Exact"

MAX_SELECTOR_BYTES: Final = 8 * 1024
"""The maximum length of a selector after percent-decoding. Parsing one this long takes about ten milliseconds."""

_EVERYTHING: Final = LabelSelector.parse("")
_NO_FIELDS: Final = FieldSelector.parse("", ())
_WHOLE: Final = ListQuery(_EVERYTHING, _NO_FIELDS)


@dataclass(frozen=True, slots=True)
class WatchQuery:
    """The parameters of a watch.

    `timeout_seconds` is 0 if the client didn't specify it. `initial_events` is None if it wasn't specified,
    in which case the resourceVersion determines whether initial events are sent.
    """

    query: ListQuery
    bookmarks: bool = False
    initial_events: bool | None = None
    timeout_seconds: int = 0


def list_query(resource: Resource, text: str) -> ListQuery:
    """Parses the query string of a list or deletecollection request. Raises a 400 or 422 error if it is invalid."""
    if not text:
        return _WHOLE
    query = parameters.parse(text)
    limit, _ = _numbers(query)
    labels = _labels(query)
    parameters.refuse("ListOptions", _list_faults(query))
    version = parameters.first(query, "resourceVersion")
    token = parameters.first(query, "continue")
    if token and version not in ("", "0"):
        raise errors.bad_request("specifying resource version is not allowed when using continue")
    return ListQuery(
        labels,
        _fields(resource, query),
        resource_version=parameters.resource_version(version),
        match=parameters.first(query, "resourceVersionMatch"),
        limit=limit,
        continue_token=token,
        parameters=query if resource.list_parameters else parameters.EMPTY,
    )


def watch_query(resource: Resource, text: str, name: str = "") -> WatchQuery:
    """Parses the query string of a watch request. Raises a 400 or 422 error if it is invalid.

    `limit` has no effect on a watch, but must still be a number. If the path contains a `name`, the watch is
    limited to that object, because the user might not be allowed to see any other.
    """
    query = parameters.parse(text)
    _, timeout = _numbers(query)
    labels = _labels(query)
    parameters.refuse("ListOptions", _watch_faults(query))
    version = parameters.resource_version(parameters.first(query, "resourceVersion"))
    return WatchQuery(
        ListQuery(
            labels,
            _limited_to(name, _fields(resource, query)),
            resource_version=version,
            spec_changes_only=bool(parameters.boolean(query, "specChangesOnly")),
        ),
        bookmarks=bool(parameters.boolean(query, "allowWatchBookmarks")),
        initial_events=parameters.boolean(query, "sendInitialEvents"),
        timeout_seconds=timeout,
    )


def _numbers(query: Query) -> tuple[int, int]:
    """Returns the `limit` and `timeoutSeconds` parameters, using 0 if one is absent or negative.

    List requests validate the timeout but don't use it.
    """
    timeout = parameters.integer(query, "timeoutSeconds") or 0
    limit = parameters.integer(query, "limit") or 0
    return max(limit, 0), max(timeout, 0)


def _selector(query: Query, name: str) -> str:
    """Returns the text of a selector. Raises 400 if it is too long."""
    text = parameters.first(query, name)
    size = len(text.encode(errors="replace"))
    if size > MAX_SELECTOR_BYTES:
        raise errors.bad_request(
            f"{name} has {size} bytes, but at most {MAX_SELECTOR_BYTES} are allowed: "
            "split the request, or give the objects a common label"
        )
    return text


def _labels(query: Query) -> LabelSelector:
    text = _selector(query, "labelSelector")
    if not text:
        return _EVERYTHING
    try:
        return LabelSelector.parse(text)
    except ValueError as error:
        raise errors.bad_request(str(error)) from None


def _fields(resource: Resource, query: Query) -> FieldSelector:
    text = _selector(query, "fieldSelector")
    if not text:
        return _NO_FIELDS
    try:
        return FieldSelector.parse(text, selectable(resource))
    except ValueError as error:
        raise errors.bad_request(str(error)) from None


def _limited_to(name: str, fields: FieldSelector) -> FieldSelector:
    """Returns a selector for the object `name`, if there is one. Raises a 400 error if `fields` doesn't name it."""
    if not name or fields.exact("metadata.name") == name:
        return fields
    by_name = f"metadata.name={escape_field_value(name)}"
    if not fields.empty:
        raise errors.bad_request(
            f"fieldSelector metadata.name doesn't match requested name: omit the selector, or select {by_name}"
        )
    return FieldSelector.parse(by_name, ("metadata.name",))


def selectable(resource: Resource) -> Collection[str]:
    """Returns the fields that a field selector may use. Cluster-scoped kinds can't be selected by namespace."""
    metadata = ("metadata.name", "metadata.namespace") if resource.namespaced else ("metadata.name",)
    return (*metadata, *resource.selectable_fields)


def _match_fault(why: str) -> FieldError:
    return field_errors.forbidden("resourceVersionMatch", why)


def _list_faults(query: Query) -> list[FieldError]:
    faults = []
    match = parameters.first(query, "resourceVersionMatch")
    version = parameters.first(query, "resourceVersion")
    if match:
        if not version:
            why = "resourceVersionMatch is forbidden unless resourceVersion is provided"
            faults.append(_match_fault(why))
        if parameters.first(query, "continue"):
            why = "resourceVersionMatch is forbidden when continue is provided"
            faults.append(_match_fault(why))
        if match not in (EXACT, NOT_OLDER_THAN):
            allowed = (EXACT, NOT_OLDER_THAN, "")
            faults.append(field_errors.not_supported("resourceVersionMatch", match, allowed))
        if match == EXACT and version == "0":
            why = 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"'
            faults.append(_match_fault(why))
    if parameters.boolean(query, "sendInitialEvents") is not None:
        why = "sendInitialEvents is forbidden for list"
        faults.append(field_errors.forbidden("sendInitialEvents", why))
    return faults


def _watch_faults(query: Query) -> list[FieldError]:
    faults = []
    match = parameters.first(query, "resourceVersionMatch")
    initial = parameters.boolean(query, "sendInitialEvents")
    begins_anew = parameters.first(query, "resourceVersion") in ("", "0")
    if begins_anew and initial is None and not match:
        # These are kube-apiserver's defaults for a watch without a resourceVersion.
        initial = True
        match = NOT_OLDER_THAN
    if initial is not None and match != NOT_OLDER_THAN:
        why = f"sendInitialEvents requires setting resourceVersionMatch to {NOT_OLDER_THAN}"
        faults.append(_match_fault(why))
    if match:
        if initial is None:
            why = "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided"
            faults.append(_match_fault(why))
        if match != NOT_OLDER_THAN:
            allowed = (NOT_OLDER_THAN,)
            faults.append(field_errors.not_supported("resourceVersionMatch", match, allowed))
        if parameters.first(query, "continue"):
            why = "resourceVersionMatch is forbidden when continue is provided"
            faults.append(_match_fault(why))
    return faults
