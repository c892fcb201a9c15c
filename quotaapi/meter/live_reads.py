"""Consistent reads from the cluster. They need only the verb list, which a watch needs anyway."""

from email.utils import parsedate_to_datetime
from typing import NamedTuple

from apis.meta.types.selectors import escape_field_value
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.discovery import discover_group, versions_of
from quotaapi.kube.keys import Key, key_of
from quotaapi.kube.listing import items_of
from quotaapi.meter.keys import ApiResource


class Reading(NamedTuple):
    """An object or None, and the time of the read by the API server's clock, in seconds since 1970.

    The time is 0 if the server does not tell it, so that no price ends early.
    """

    obj: Object | None
    time: float


async def read(client: KubeClient, resource: ApiResource, key: Key) -> Reading:
    """Reads an object as it is in etcd. Raises KubeError.

    Unlike a GET, a list tells a missing object from a missing resource, for which it raises NotFound.
    """
    query = {"fieldSelector": f"metadata.name={escape_field_value(key.name)}"}
    response = await client.request("GET", resource.path(key.namespace), query=query)
    found = (item for item in items_of(response) if key_of(item) == key)
    now_seconds = parsedate_to_datetime(response.date).timestamp() if response.date else 0
    return Reading(next(found, None), now_seconds)


async def discover(client: KubeClient, resource: ApiResource) -> dict[str, bool]:
    """Returns the versions in which the cluster serves a resource, and whether it has namespaces in each.

    Raises KubeError.
    """
    return versions_of(resource.plural, await discover_group(client, resource.group))
