"""Requests to the API group, with errors that are meant for people."""

import re
from collections.abc import Awaitable, Sequence
from typing import Any, Final, TypeVar

from apis.group import GROUP, VERSION
from apis.meta.types.names import dns1123_subdomain
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable, Refused
from quotaapi.kube.kube_api import KubeResponse

T = TypeVar("T")

GROUP_PATH: Final = f"/apis/{GROUP}/{VERSION}"
TABLE: Final = "application/json;as=Table;g=meta.k8s.io;v=v1"

EXCEEDED_QUOTA: Final = "exceeded quota"
"""The words of a refusal by a Quota or a core ResourceQuota, and of the warning that replaces one."""

_STORED: Final = re.compile(rf"{re.escape(GROUP_PATH)}/namespaces/[^/]+/(?!quotareviews)")
"""The paths of the objects that clients write. Reviews store nothing."""


class RequestFailed(Exception):
    """A request was invalid, was refused, or got no answer (status 503). The causes are those of its Status."""

    def __init__(self, message: str, status: int = 400, causes: Sequence[Object] = ()) -> None:
        super().__init__(message)
        self.status = status
        self.causes = causes

    @classmethod
    def at(cls, field: str, message: str) -> "RequestFailed":
        """Returns the error for a field whose input cannot be sent."""
        return cls(f"{field}: {message}", 422, [{"field": field, "message": message}])


class WriteUnconfirmed(RequestFailed):
    """The response to a write was lost."""

    def __init__(self, cause: str, path: str) -> None:
        _, namespace, plural, *rest = path.removeprefix(f"{GROUP_PATH}/").split("/")
        command = " ".join(("kubectl get", f"{plural}.{GROUP}", *rest[:1], "-n", namespace))
        super().__init__(
            f"The change may have been stored ({cause}). "
            f"Check with `{command} -o yaml` before you try again.",
            504,
        )


async def call(
    client: KubeClient, method: str, path: str, body: object = None, **options: Any
) -> KubeResponse:
    """Sends a request and returns its successful response.

    The options are those of `KubeClient.request`. Raises RequestFailed.
    """
    writes = (
        method != "GET" and _STORED.match(path) and "dryRun" not in (options.get("query") or {})
    )
    try:
        return await client.request(method, path, body, **options)
    except KubeUnavailable as error:
        if writes and error.response_lost:
            raise WriteUnconfirmed(f"{client.server}: {error}", path) from error
        status = 401 if error.status == 401 else 503
        raise RequestFailed(f"{client.server}: {error}", status) from error
    except Refused as error:
        if writes and error.response_lost:
            cause = f"no response, and a second attempt got: {error.message}"
            raise WriteUnconfirmed(cause, path) from error
        raise RequestFailed(error.message, error.status, error.causes) from error


async def if_allowed(read: Awaitable[T]) -> T | None:
    """Returns the result of a read, or None if it is forbidden, so that the caller can leave that part out."""
    try:
        return await read
    except RequestFailed as error:
        if error.status != 403:
            raise
        return None


async def if_readable(read: Awaitable[T]) -> T | None:
    """Returns the result of a read, or None if it is forbidden or finds nothing."""
    try:
        return await read
    except RequestFailed as error:
        if error.status not in (403, 404):
            raise
        return None


def path_of(plural: str, namespace: str = "", name: str = "") -> str:
    """Returns the path of a collection or an object.

    Raises RequestFailed for an invalid name, which could lead to another path.
    """
    for part in filter(None, (namespace, name)):
        if dns1123_subdomain(part):
            raise RequestFailed(f'"{part}" is not a name: use lower-case letters, digits and "-"')
    place = f"namespaces/{namespace}" if namespace else ""
    return "/".join(filter(None, (GROUP_PATH, place, plural, name)))


def new_object(kind: str, *, name: str = "", **fields: Any) -> Object:
    metadata = {"name": name} if name else {}
    return {"apiVersion": f"{GROUP}/{VERSION}", "kind": kind, "metadata": metadata, **fields}
