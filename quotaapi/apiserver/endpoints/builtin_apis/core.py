"""Serves the few built-in Kubernetes APIs that clients of a stand-alone server need besides our API group.

For example, kubectl creates access reviews. It also fetches an object's namespace if the object isn't found.
These APIs aren't listed in discovery.
"""

from collections.abc import Callable
from typing import Final

from aiohttp import web

from apis.meta.types.names import dns1123_label
from quotaapi.apiserver.auth.interface import Authorizer
from quotaapi.apiserver.endpoints.builtin_apis.access_reviews import actions
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.request.negotiation import Representation, accepted
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo
from quotaapi.apiserver.endpoints.response import respond

_NAMESPACES: Final = "/api/v1/namespaces/"
_READS: Final = ("GET", "HEAD")

Find = Callable[[RequestInfo], Handler | None]


def nothing(info: RequestInfo) -> Handler | None:
    """Always returns None, meaning that there is no handler for the request.

    A server behind kube-apiserver uses this function instead of `finder`, because kube-apiserver serves the
    built-in APIs.
    """
    del info
    return None


def finder(authorizer: Authorizer) -> Find:
    """Returns a function that looks up the handler for a request to one of the built-in APIs.

    That function returns None if the request has no handler.
    """
    posted = actions(authorizer)

    def find(info: RequestInfo) -> Handler | None:
        path = info.path.rstrip("/")
        if info.method not in _READS:
            return posted.get(path)
        if path.startswith(_NAMESPACES) and not dns1123_label(path.removeprefix(_NAMESPACES)):
            return _namespace
        return posted.get(path)

    return find


async def _namespace(exchange: Exchange) -> web.StreamResponse:
    """Serves a GET request for a namespace.

    A stand-alone server doesn't store namespaces, so every valid name exists.
    """
    representation = accepted(exchange.header("Accept"))
    found = {
        "kind": "Namespace",
        "apiVersion": "v1",
        "metadata": {"name": exchange.info.path.rstrip("/").removeprefix(_NAMESPACES), "creationTimestamp": None},
        "spec": {},
        "status": {"phase": "Active"},
    }
    return respond.value(exchange, found, Representation(representation.media_type))
