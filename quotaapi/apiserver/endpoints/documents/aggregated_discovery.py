"""Serves aggregated discovery, which lists every group, version and resource in one document.

Clients ask for this format in their Accept header. kube-apiserver is one such client: it fetches the document
from each extension API server. It sends the ETag of its cached copy to find out whether the document has
changed.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from aiohttp import web

from apis.meta.api_group import ApiGroup, Subresource
from apis.meta.encoding import codec
from apis.meta.resource import Resource
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.documents import static_document
from quotaapi.apiserver.endpoints.documents.static_document import Document, hash_of
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.request.negotiation import JSON, Clause, clauses

_GROUP: Final = "apidiscovery.k8s.io"
_KIND: Final = "APIGroupDiscoveryList"
_VERSION: Final = "v2"


def wrap(pages: Mapping[str, Handler], group: ApiGroup) -> Mapping[str, Handler]:
    """Adds aggregated discovery to the /api and /apis handlers in `pages`.

    The handlers serve that format if a request's Accept header asks for it.
    """
    served = group.group_version
    resources = [_resource(resource, group.subresources_of(resource)) for resource in group.resources]
    listed = {"/api": [_group("", {"v1": []})], "/apis": [_group(served.group, {served.version: resources})]}
    either = {path: _either(pages[path], groups) for path, groups in listed.items()}
    return {**pages, **either}


def _either(legacy: Handler, groups: list[Object]) -> Handler:
    document = _document(groups)

    async def serve(exchange: Exchange) -> web.StreamResponse:
        for clause in clauses(exchange.header("Accept")):
            if clause.quality <= 0 or clause.media_range not in (JSON, "application/*", "*/*"):
                continue
            if "as" not in clause.parameters:
                break
            if _asks_for_document(clause):
                return static_document.serve(exchange, document, cache_control="public")
        return await legacy(exchange)

    return serve


def _asks_for_document(clause: Clause) -> bool:
    parameters = clause.parameters
    return (parameters.get("g"), parameters.get("v"), parameters.get("as")) == (_GROUP, _VERSION, _KIND)


def _document(groups: list[Object]) -> Document:
    body = {"kind": _KIND, "apiVersion": f"{_GROUP}/{_VERSION}", "metadata": {}, "items": groups}
    content_type = f"{JSON};g={_GROUP};v={_VERSION};as={_KIND}"
    return Document(codec.encode(body), content_type, hash_of(codec.encode(groups)))


def _group(name: str, versions: Mapping[str, list[Object]]) -> Object:
    """Returns the discovery entry for an API group. `versions` maps each version to its resources."""
    return {
        "metadata": {"name": name, "creationTimestamp": None},
        "versions": [
            {"version": version, "resources": listed, "freshness": "Current"} for version, listed in versions.items()
        ],
    }


def _resource(resource: Resource, subresources: Sequence[Subresource]) -> Object:
    kind = {"group": resource.group, "version": resource.version, "kind": resource.kind}
    said: Object = {
        "resource": resource.plural,
        "responseKind": kind,
        "scope": "Namespaced" if resource.namespaced else "Cluster",
        "singularResource": resource.singular,
        "verbs": list(resource.verbs),
    }
    if resource.short_names:
        said["shortNames"] = list(resource.short_names)
    if resource.categories:
        said["categories"] = list(resource.categories)
    below: list[Object] = []
    if resource.has_status:
        verbs = list(resource.status_verbs)
        below.append({"subresource": "status", "responseKind": kind, "verbs": verbs})
    for sub in subresources:
        answer = {**kind, "kind": sub.kind}
        below.append({"subresource": sub.name, "responseKind": answer, "verbs": list(sub.verbs)})
    if below:
        said["subresources"] = below
    return said
