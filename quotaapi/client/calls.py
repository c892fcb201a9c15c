"""Requests to the API group, with errors that are meant for people."""

from collections.abc import Sequence
from typing import Any, Final

from apis.garden.v1beta1.common import list_at, text_at
from apis.group import GROUP, VERSION
from apis.meta.types.names import dns1123_subdomain
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient, KubeUnavailable
from quotaapi.kube.kube_api import KubeResponse

GROUP_PATH: Final = f"/apis/{GROUP}/{VERSION}"
TABLE: Final = "application/json;as=Table;g=meta.k8s.io;v=v1"


class RequestFailed(Exception):
    """A request is invalid, was refused, or got no answer (`status` 503). `causes`: those of a Status."""

    def __init__(self, message: str, status: int = 400, causes: Sequence[Object] = ()) -> None:
        super().__init__(message)
        self.status = status
        self.causes = causes


async def call(
    client: KubeClient, method: str, path: str, body: object = None, **options: Any
) -> KubeResponse:
    """A successful response. `options`: those of `KubeClient.request`. Raises RequestFailed."""
    try:
        response = await client.request(method, path, body, **options)
    except KubeUnavailable as error:
        status = 401 if error.status == 401 else 503
        raise RequestFailed(f"{client.server}: {error}", status) from error
    if not response.ok:
        message = text_at(response.body, "message") or response.message
        raise RequestFailed(message, response.status, list_at(response.body, "details", "causes"))
    return response


def path_of(plural: str, namespace: str = "", name: str = "") -> str:
    """Raises RequestFailed for invalid names, which could lead to another path."""
    for part in filter(None, (namespace, name)):
        if dns1123_subdomain(part):
            raise RequestFailed(f'"{part}" is not a name: use lower-case letters, digits and "-"')
    place = f"namespaces/{namespace}" if namespace else ""
    return "/".join(filter(None, (GROUP_PATH, place, plural, name)))


def new_object(kind: str, *, name: str = "", **fields: Any) -> Object:
    metadata = {"name": name} if name else {}
    return {"apiVersion": f"{GROUP}/{VERSION}", "kind": kind, "metadata": metadata, **fields}
