"""Parses a request's method and path, like kube-apiserver's RequestInfoFactory. The functions here never raise."""

import re
from typing import Final
from urllib.parse import unquote_plus, unquote_to_bytes

from apis.meta.values import GroupVersion, valueclass

_VERBS: Final = {"GET": "get", "HEAD": "get", "POST": "create", "PUT": "update", "PATCH": "patch"}
_WATCH_KEY: Final = re.compile("(w|%77)(a|%61)(t|%74)(c|%63)(h|%68)")
_WATCH_VALUES_OFF: Final = ("0", "false")

# These limits are needed because anyone can send a 64 KiB URL, and unescaping all of it takes a tenth of a
# second.
MAX_PARAMETERS: Final = 100
_MAX_ESCAPED_PATH: Final = 1024
_UNESCAPED_CHARACTERS: Final = 16
"""How much of the value of `watch` is unescaped. This is enough for `false`, even if every character is escaped."""


@valueclass
class RequestInfo:
    """The verb and the target object of a request, as derived from its method and URL.

    For a request to this server's API group, `verb` is a Kubernetes verb such as `list`, `watch` or
    `deletecollection`. If no such verb applies, it is the HTTP method in lower case. For paths outside the
    API group, `resource` is empty and only `path` is relevant.

    `valid` is False if the path is malformed, which means one of the following:

    * It has an empty segment, an escaped slash or invalid UTF-8.
    * It contains escapes and is longer than 1,024 characters.
    * It is a watch path, but the method isn't GET or HEAD. kube-apiserver authorizes and audits such a request as
      a watch, so it must not change anything.

    `is_watch_path` is True for the deprecated form of a watch, in which /watch/ comes before the resource.
    """

    method: str
    path: str
    query: str
    verb: str
    resource: str = ""
    namespace: str = ""
    name: str = ""
    subresource: str = ""
    valid: bool = True
    group: str = ""
    version: str = ""
    is_watch_path: bool = False

    @property
    def mutating(self) -> bool:
        return self.verb in _MUTATING

    @property
    def long_running(self) -> bool:
        return self.verb == "watch"


_MUTATING: Final = frozenset({"create", "update", "patch", "delete", "deletecollection"})


def parse(method: str, target: str, served: GroupVersion) -> RequestInfo:
    """Parses a request line. `target` contains the path and the query string, and hasn't been unescaped yet."""
    path, _, query = target.partition("?")
    parts = path.strip("/").split("/")
    if "%" in path:
        decoded = [_decode(part) for part in parts] if len(path) <= _MAX_ESCAPED_PATH else [None]
        if None in decoded:
            return RequestInfo(method, path, query, method.lower(), valid=False)
        parts = [part for part in decoded if part is not None]
        path = "/" + "/".join(parts)
    if len(parts) < 4 or parts[:3] != ["apis", served.group, served.version]:
        return RequestInfo(method, path, query, method.lower())
    return _resource_request(method, path, query, parts[3:], served)


def _decode(part: str) -> str | None:
    """Unescapes one segment of a URL path. Returns None if the result contains a slash or isn't valid UTF-8."""
    try:
        text = unquote_to_bytes(part).decode()
    except UnicodeDecodeError:
        return None
    return None if "/" in text else text


def _resource_request(method: str, path: str, query: str, parts: list[str], served: GroupVersion) -> RequestInfo:
    valid = all(parts)
    watched = parts[0] == "watch" and len(parts) > 1
    if watched:
        parts = parts[1:]
    namespace = ""
    if parts[0] == "namespaces" and len(parts) > 2:
        namespace = parts[1]
        parts = parts[2:]
    resource, name, subresource = (*parts[:3], "", "")[:3]
    valid = valid and len(parts) <= 3 and (not watched or method in ("GET", "HEAD"))
    verb = _verb(method, name, query, watched=watched)
    return RequestInfo(
        method, path, query, verb, resource, namespace, name, subresource, valid, served.group, served.version, watched
    )


def _verb(method: str, name: str, query: str, *, watched: bool) -> str:
    verb = _VERBS.get(method)
    if verb == "get":
        if watched:
            return "watch"
        if name:
            return "get"
        said = "watch" in query or "%" in query
        return "watch" if said and _asks_to_watch(query) else "list"
    if verb is None:
        if method != "DELETE":
            return method.lower()
        return "delete" if name else "deletecollection"
    return verb


def _asks_to_watch(query: str) -> bool:
    """Returns whether the `watch` parameter in a query string is true.

    As in kube-apiserver, only the first value is used, and anything other than `0` or `false` is true.
    """
    for pair in query.split("&", MAX_PARAMETERS):
        key, _, value = pair.partition("=")
        if _WATCH_KEY.fullmatch(key):
            return unquote_plus(value[:_UNESCAPED_CHARACTERS]).lower() not in _WATCH_VALUES_OFF
    return False
