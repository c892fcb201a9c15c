"""Helpers for sending requests to the quota API, and the errors that the web UI and the plugin raise themselves."""

import re
from collections.abc import Awaitable, Sequence
from typing import Any, Final

from apis.group import GROUP, VERSION
from apis.meta.types.names import dns1123_subdomain
from apis.meta.values import Object
from quotaapi.console.client.team_roles import TEAM_ROLES, lacks_team_role
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden, KubeError, NotServed, Refused, error_of
from quotaapi.kube.kube_api import KubeResponse

GROUP_PATH: Final = f"/apis/{GROUP}/{VERSION}"

NAME_RULE: Final = "may contain only lower-case letters, digits and “-”, and can't start or end with “-”"

_STORED: Final = re.compile(rf"{re.escape(GROUP_PATH)}/(meters/|corrections|namespaces/[^/]+/(?!quotareviews))")
"""Matches the paths of the objects that clients create or change. Reviews are excluded, because they are
never stored.
"""


class ConsoleError(Refused):
    """An error that the web UI or the plugin detects itself.

    It has the form of a Kubernetes Status, so it is displayed in the same way as an error from the server.
    """

    def __init__(self, message: str, status: int = 400, causes: Sequence[Object] = ()) -> None:
        body = {"message": message, "details": {"causes": list(causes)}}
        super().__init__(message, KubeResponse(status, body))

    @classmethod
    def at(cls, field: str, message: str) -> ConsoleError:
        """Returns an error about invalid input in one field of a form."""
        return cls(f"{field}: {message}", 422, [{"field": field, "message": message}])


class UsageError(ConsoleError):
    """A mistake in the plugin's flags that only becomes apparent after it has read from the server."""


class WriteUnconfirmed(ConsoleError):
    """Raised when the response to a create, update or delete is lost, so the change may or may not be stored.

    The message tells the user how to find out.
    """

    def __init__(self, path: str) -> None:
        parts = path.removeprefix(f"{GROUP_PATH}/").split("/")
        place = ("-n", parts[1]) if parts[0] == "namespaces" else ()
        plural, *rest = parts[len(place) :]
        command = " ".join(("kubectl get", f"{plural}.{GROUP}", *rest[:1], *place))
        super().__init__(
            "The API server's answer was lost, so the change may have been stored. "
            f"Check with `{command} -o yaml` before you try again.",
            504,
        )


async def call(client: KubeClient, method: str, path: str, body: object = None, **options: Any) -> KubeResponse:
    """Sends a request with the options of `KubeClient.request`, and returns its response. Raises KubeError."""
    writes = method != "GET" and _STORED.match(path) and "dryRun" not in (options.get("query") or {})
    try:
        return await client.request(method, path, body, **options)
    except KubeError as error:
        if writes and error.response_lost:
            raise WriteUnconfirmed(path) from error
        # A webhook can reject a change with the same status code, but reads never go through a webhook.
        if isinstance(error, NotServed) and method == "GET" and path.startswith(GROUP_PATH):
            raise ConsoleError("The API server does not serve quotas.", 404) from error
        if isinstance(error, Forbidden) and await lacks_team_role(client, method, path):
            status = {"message": f"{error.message.rstrip('.')}. {TEAM_ROLES}", "details": error.details}
            raise error_of(KubeResponse(error.status, status)) from error
        raise


async def if_allowed[T](read: Awaitable[T]) -> T | None:
    """Returns the result of a read, or None if it is forbidden, so that the caller can leave that part out."""
    try:
        return await read
    except Forbidden:
        return None


async def if_readable[T](read: Awaitable[T]) -> T | None:
    """Returns the result of a read, or None if it is forbidden or finds nothing."""
    try:
        return await read
    except Refused as error:
        if error.status not in (403, 404):
            raise
        return None


def path_of(plural: str, namespace: str = "", name: str = "") -> str:
    """Returns the URL path of a collection or an object in the quota API.

    Raises ConsoleError if a name is invalid, because such a name could make the path point somewhere else.
    """
    for part in filter(None, (namespace, name)):
        if dns1123_subdomain(part):
            raise ConsoleError(f'"{part}" is not a valid name: use lower-case letters, digits and "-"')
    place = f"namespaces/{namespace}" if namespace else ""
    return "/".join(filter(None, (GROUP_PATH, place, plural, name)))


def new_object(kind: str, *, name: str = "", **fields: Any) -> Object:
    metadata = {"name": name} if name else {}
    return {"apiVersion": f"{GROUP}/{VERSION}", "kind": kind, "metadata": metadata, **fields}
