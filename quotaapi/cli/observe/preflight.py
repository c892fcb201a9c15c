"""Finds out which resources the user is allowed to observe.

It tries to list and watch each resource, just as the meter will later.
"""

import asyncio
from contextlib import aclosing
from typing import Final

from apis.garden.v1beta1.metering.meter import PODS, RESOURCE_CLAIMS, VOLUME_CLAIMS, group_and_resource
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.discovery import discover_group, versions_of
from quotaapi.kube.errors import Forbidden, KubeError, NotFound, Unauthorized
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.meter.api_resources import ApiResource

NOUNS: Final = {PODS: "pods", VOLUME_CLAIMS: "volumes", RESOURCE_CLAIMS: "DRA claims"}
"""Maps each Meter that `quotaapi observe` creates to the everyday name for its objects."""


class _LeftOut(Exception):
    """Raised when a resource can't be counted. The message says why."""


async def readable(cluster: KubeClient) -> tuple[dict[str, str], list[str]]:
    """Checks which resources the user can list and watch, and returns a pair of results.

    The first result maps a Meter's name to the API version of its resource. It includes only the readable
    resources. The second result contains a message about each unreadable resource.

    Raises ClusterAccessError if namespaces or pods can't be read.
    """
    names = ("namespaces", *NOUNS)
    found = await asyncio.gather(*(_version(cluster, name) for name in names), return_exceptions=True)
    versions = {}
    left_out = []
    for name, result in zip(names, found, strict=True):
        match result:
            case str():
                versions[name] = result
            case _LeftOut() if name not in ("namespaces", PODS):
                left_out.append(f"Not counted: {NOUNS[name]}, because {result}.")
            case _LeftOut():
                need = "You need the ClusterRole view, granted by a ClusterRoleBinding"
                raise ClusterAccessError(f"{cluster.server}: {result}. {need}")
            case Unauthorized():
                why = "does not accept your credentials. If they have expired, log in again"
                raise ClusterAccessError(f"{cluster.server} {why}")
            case KubeError():
                raise ClusterAccessError(f"cannot read the cluster at {cluster.server}: {result}")
            case _:
                raise result
    return {name: versions[name] for name in NOUNS if name in versions}, left_out


async def can_read_device_classes(cluster: KubeClient) -> bool:
    """Reports whether DeviceClasses can be listed and watched. The ClusterRole `view` doesn't allow that."""
    try:
        await _version(cluster, "deviceclasses.resource.k8s.io")
    except _LeftOut, KubeError:
        return False
    return True


async def _version(cluster: KubeClient, name: str) -> str:
    """Checks that a resource can be listed and watched, and returns its preferred version.

    Raises _LeftOut or KubeError.
    """
    group, plural = group_and_resource(name)
    try:
        for version in versions_of(plural, await discover_group(cluster, group)):
            path = ApiResource(group, version, plural).path()
            listed = await cluster.request("GET", path, query={"limit": "1"})
            since = {"resourceVersion": listed.body["metadata"]["resourceVersion"]}
            async with aclosing(cluster.watch(path, query=since, seconds=1)) as events:
                await anext(events, None)
            return version
    except Forbidden:
        raise _LeftOut(f"you may not list and watch {name} in all namespaces") from None
    except NotFound:
        pass
    raise _LeftOut(f"the cluster does not serve {name}")
