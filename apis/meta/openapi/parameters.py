"""The API's query and path parameters. Each table maps a parameter name to its type and description."""

from collections.abc import Mapping
from typing import Final

from apis.meta.values import Object

_BOOLEAN: Final = "boolean"
_INTEGER: Final = "integer"
_STRING: Final = "string"

Table = Mapping[str, tuple[str, str]]

PRETTY: Final[Table] = {
    "pretty": (_STRING, "If `true`, the response is indented. This is the default for curl, wget and browsers.")
}

_SELECTING: Final[Table] = {
    "labelSelector": (_STRING, "Return only objects whose labels match, for example `a=b,c!=d`."),
    "fieldSelector": (_STRING, "Return only objects whose fields match, for example `metadata.name=x`."),
    "limit": (_INTEGER, "The maximum number of objects. If there are more, the response has a `continue` token."),
    "continue": (_STRING, "The token from a previous response, to get the next part of the list."),
    "resourceVersion": (_STRING, "The version of the state to return. Empty: the newest; `0`: any."),
    "resourceVersionMatch": (_STRING, "How resourceVersion is applied: `NotOlderThan` or `Exact`."),
    "sendInitialEvents": (
        _BOOLEAN,
        "Start a watch with an ADDED event for every existing object, followed by a bookmark.",
    ),
    "timeoutSeconds": (_INTEGER, "The maximum duration of the request, in seconds."),
}

_WATCHING: Final[Table] = {
    "watch": (_BOOLEAN, "Return a stream of the changes after resourceVersion, one event per line."),
    "allowWatchBookmarks": (_BOOLEAN, "Send BOOKMARK events, which only contain a resourceVersion."),
    "specChangesOnly": (_BOOLEAN, "Leave out a watch's MODIFIED events unless `metadata.generation` has changed."),
}

_DRY_RUN: Final[Table] = {"dryRun": (_STRING, "`All`: process the request without persisting changes.")}

_WRITING: Final[Table] = {
    **_DRY_RUN,
    "fieldManager": (_STRING, "The name of the manager of the changed fields. Defaults to the client's User-Agent."),
    "fieldValidation": (
        _STRING,
        "How unknown and duplicate fields are handled. `Strict`: the request fails. `Warn` (default): "
        "the response has a warning. `Ignore`: no message.",
    ),
}

_DELETING: Final[Table] = {
    **_DRY_RUN,
    "gracePeriodSeconds": (_INTEGER, "Seconds before the object is deleted; 0: immediately."),
    "orphanDependents": (_BOOLEAN, "Deprecated; use propagationPolicy."),
    "propagationPolicy": (_STRING, "How dependents are garbage-collected: `Orphan`, `Background` or `Foreground`."),
}

_FORCE: Final[Table] = {"force": (_BOOLEAN, "Resolve conflicts of an apply by taking over fields from other managers.")}

QUERY: Final[Mapping[str, Table]] = {
    "get": {},
    "list": {**_SELECTING, **_WATCHING},
    "post": _WRITING,
    "put": _WRITING,
    "patch": {**_WRITING, **_FORCE},
    "delete": _DELETING,
    "deletecollection": {**_SELECTING, **_DELETING},
}
"""The query parameters of each action."""

PATH: Final[Table] = {"namespace": (_STRING, "The namespace."), "name": (_STRING, "The name of the object.")}


def described(name: str, table: Table, *, place: str, type_in_schema: bool) -> Object:
    """Returns the OpenAPI description of a parameter. v3 nests its type in a `schema` field, whereas v2 doesn't."""
    kind, description = table[name]
    parameter: Object = {"name": name, "in": place, "description": description}
    if place == "path":
        parameter["required"] = True
    typed = {"type": kind}
    return {**parameter, "schema": typed} if type_in_schema else {**parameter, **typed}
