"""Reads and deletes single objects that may not exist. All functions raise KubeError for any other failure."""

from apis.meta.types.selectors import escape_field_value
from apis.meta.unstructured import is_terminating
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import NotFound

_RBAC = "rbac.authorization.k8s.io/v1"


async def find(client: KubeClient, path: str) -> Object | None:
    """Returns the object at `path`, or None if it does not exist."""
    return await _unless_missing(client, "GET", path)


async def find_by_list(client: KubeClient, collection: str, name: str) -> Object | None:
    """Returns the named object, or None if it doesn't exist.

    Unlike `find`, this only requires the `list` permission.
    """
    query = {"fieldSelector": f"metadata.name={escape_field_value(name)}"}
    found = await _unless_missing(client, "GET", collection, query)
    return next(iter(found["items"]), None) if found else None


async def remove(client: KubeClient, path: str) -> Object | None:
    """Deletes an object. Returns the response's body, or None if the object did not exist."""
    return await _unless_missing(client, "DELETE", path)


async def owner_references(client: KubeClient, owner: str) -> list[Object] | None:
    """Returns the `ownerReferences` that point to the ClusterRole named `owner`.

    Returns an empty list if `owner` is empty, and None if the role doesn't exist or is being deleted.
    """
    if not owner:
        return []
    role = await find(client, f"/apis/{_RBAC}/clusterroles/{owner}")
    if role is None or is_terminating(role):
        return None
    uid = role["metadata"]["uid"]
    return [{"apiVersion": _RBAC, "kind": "ClusterRole", "name": owner, "uid": uid}]


async def _unless_missing(
    client: KubeClient, method: str, path: str, query: dict[str, str] | None = None
) -> Object | None:
    try:
        body: Object = (await client.request(method, path, query=query)).body
    except NotFound:
        return None
    return body
