"""Finds out which resources a cluster serves, and in which versions."""

from typing import TYPE_CHECKING

from apis.meta.unstructured import list_at, text_at
from apis.meta.values import Object

if TYPE_CHECKING:  # A stand-alone server does not load the `kubernetes` library.
    from quotaapi.kube.api_client import KubeClient

GroupResources = dict[str, list[Object]]
"""The APIResources of a group by version, without subresources."""


async def discover_group(client: "KubeClient", group: str) -> GroupResources:
    """Returns the resources of a group, which is empty for the core group. Raises KubeError."""
    versions = ["v1"]
    if group:
        groups = list_at((await client.request("GET", "/apis")).body, "groups")
        own = (each for each in groups if text_at(each, "name") == group)
        versions = [text_at(it, "version") for each in own for it in list_at(each, "versions")]
    found = {}
    for version in versions:
        path = f"/apis/{group}/{version}" if group else f"/api/{version}"
        listed = list_at((await client.request("GET", path)).body, "resources")
        found[version] = [
            each for each in listed if (name := text_at(each, "name")) and "/" not in name
        ]
    return found


def versions_of(plural: str, served: GroupResources) -> dict[str, bool]:
    """Returns the versions that have a resource, and whether it has namespaces in each."""
    return {
        version: bool(each.get("namespaced"))
        for version, resources in served.items()
        for each in resources
        if each["name"] == plural
    }
