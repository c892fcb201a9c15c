"""Writes one object of the registration to the cluster."""

from apis.meta.values import Object
from quotaapi.cli.register.objects import NAME, describe, path_of
from quotaapi.kube.api_client import APPLY, KubeClient
from quotaapi.kube.objects import find


class RegistrationFailed(Exception):
    """Raised when the server can't be registered. The message tells the user why."""


async def apply(client: KubeClient, obj: Object) -> str:
    """Applies an object, and returns a result line in kubectl's style.

    The line ends in "created", "configured" or "unchanged".
    """
    path = path_of(obj)
    query = {"fieldManager": NAME, "force": "true"}
    before = await find(client, path)
    after = (await client.request("PATCH", path, obj, query=query, content_type=APPLY)).body
    if before is None:
        return f"{describe(obj)} created"
    is_same = before["metadata"].get("resourceVersion") == after["metadata"].get("resourceVersion")
    return f"{describe(obj)} {'unchanged' if is_same else 'configured'}"
