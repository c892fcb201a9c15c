"""Finds out which resources a cluster serves, and in which versions."""

from typing import TYPE_CHECKING

from apis.meta.unstructured import list_at, text_at
from apis.meta.values import Object

if TYPE_CHECKING:  # A stand-alone server does not load the `kubernetes` library.
    from quotaapi.kube.api_client import KubeClient

GroupResources = dict[str, list[Object]]
"""The APIResources of an API group, keyed by version. Subresources are omitted."""


async def discover_group(client: KubeClient, group: str) -> GroupResources:
    """Returns the resources that an API group serves. Pass "" for the core group. Raises KubeError on failure."""
    versions = ["v1"]
    if group:
        groups = list_at((await client.request("GET", "/apis")).body, "groups")
        own = (entry for entry in groups if text_at(entry, "name") == group)
        versions = [text_at(info, "version") for entry in own for info in list_at(entry, "versions")]
    found = {}
    for version in versions:
        path = f"/apis/{group}/{version}" if group else f"/api/{version}"
        listed = list_at((await client.request("GET", path)).body, "resources")
        found[version] = [resource for resource in listed if (name := text_at(resource, "name")) and "/" not in name]
    return found


def versions_of(plural: str, served: GroupResources) -> dict[str, bool]:
    """Returns the API versions that serve the resource `plural`.

    Each version maps to whether the resource is namespaced, as in `{"v1": True}`.
    """
    return {
        version: bool(resource.get("namespaced"))
        for version, resources in served.items()
        for resource in resources
        if resource["name"] == plural
    }
