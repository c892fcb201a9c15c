"""Reads objects from the cluster consistently, bypassing all caches.

These reads only require the `list` permission, which the meter needs for its watches anyway.
"""

from email.utils import parsedate_to_datetime
from typing import NamedTuple

from apis.meta.types.selectors import escape_field_value
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.discovery import discover_group, versions_of
from quotaapi.kube.keys import Key, key_of
from quotaapi.kube.listing import items_of
from quotaapi.meter.api_resources import ApiResource


class Reading(NamedTuple):
    """The result of reading an object. `obj` is None if the object doesn't exist.

    `time` is the Unix time on the API server's clock. It is used to decide whether a charge has ended, for
    example after a pod's grace period. If the server doesn't report its time, `time` is 0, so that no charge
    ends too early.
    """

    obj: Object | None
    time: float


async def read(client: KubeClient, resource: ApiResource, key: Key) -> Reading:
    """Reads the latest stored version of an object. Raises KubeError.

    It sends a LIST request rather than a GET, because that distinguishes a missing object from a missing
    resource type. Raises NotFound if the resource type is missing.
    """
    query = {"fieldSelector": f"metadata.name={escape_field_value(key.name)}"}
    response = await client.request("GET", resource.path(key.namespace), query=query)
    found = (item for item in items_of(response) if key_of(item) == key)
    now_seconds = parsedate_to_datetime(response.date).timestamp() if response.date else 0
    return Reading(next(found, None), now_seconds)


async def discover(client: KubeClient, resource: ApiResource) -> dict[str, bool]:
    """Returns the API versions in which the cluster serves a resource. Raises KubeError.

    Each version maps to True if the resource is namespaced, and to False if it is cluster-scoped.
    """
    return versions_of(resource.plural, await discover_group(client, resource.group))
