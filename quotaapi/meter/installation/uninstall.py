"""Removes a meter's data from the quota server: its claims, and its reports in the MeteredCluster."""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from apis.garden.v1beta1.metering.claim_owners import METER_FINALIZER
from apis.garden.v1beta1.metering.meteredcluster import shoot_of_cluster
from apis.meta.types.selectors import escape_field_value
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.errors import Conflict, NotFound
from quotaapi.kube.listing import list_all
from quotaapi.kube.objects import find, find_by_list
from quotaapi.meter.api_resources import CLAIMS, CLUSTERS
from quotaapi.meter.claims.client import release_claim
from quotaapi.meter.cluster.membership import belongs_elsewhere
from quotaapi.meter.installation.configuration import CLUSTER_ANNOTATION, InstallationError

STILL_RUNNING: Final = "a meter is still running for this cluster: stop it, then uninstall again"

_WORKERS: Final = 16
_PASSES: Final = 3


class _Listed(NamedTuple):
    """A claim to release."""

    path: str
    resource_version: str
    finalizers: list[str]


async def installed_for(client: KubeClient, path: str) -> str | None:
    """Returns the cluster name that is recorded on the object at `path`.

    The object is the meter's webhook configuration or its Secret. Returns None if it doesn't exist.
    """
    found = await find(client, path)
    if found is None:
        return None
    return str(found["metadata"].get("annotations", {}).get(CLUSTER_ANNOTATION, ""))


async def release_claims(server: KubeClient, cluster: str, namespace: str = "") -> int:
    """Deletes the claims of a cluster's meter, and returns how many there were.

    An empty `namespace` means all namespaces. Raises InstallationError or KubeError.
    """
    released = 0
    for _ in range(_PASSES):
        claims = await _claims(server, cluster, namespace)
        if not claims:
            return released
        released += len(claims)
        shared = iter(claims)
        try:
            async with asyncio.TaskGroup() as tasks:
                for _ in range(_WORKERS):
                    tasks.create_task(_release(server, shared))
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
    raise InstallationError(STILL_RUNNING)


async def leave(server: KubeClient, name: str, uid: str) -> int:
    """Releases a cluster's claims and clears its status, so that no more heartbeats are expected.

    Returns the number of claims. `uid` is the uid of the cluster's kube-system, or is empty if the cluster is gone.
    Raises KubeError, or InstallationError if the name belongs to another cluster.
    """
    path = f"{CLUSTERS.path()}/{name}"
    # Claims can carry a name that no MeteredCluster could have.
    cluster = await find_by_list(server, CLUSTERS.path(), name)
    if uid and belongs_elsewhere(cluster, uid):
        raise InstallationError(f"the name {name} belongs to another cluster, so its claims are kept")
    namespace, _ = shoot_of_cluster(cluster) or ("", "")
    released = await release_claims(server, name, namespace)
    if cluster is not None:
        cleared = dict.fromkeys(cluster["status"].keys() - {"clusterUID"})
        with suppress(NotFound):
            await server.request("PATCH", f"{path}/status", {"status": cleared}, content_type=MERGE_PATCH)
    return released


async def _claims(server: KubeClient, cluster: str, namespace: str) -> list[_Listed]:
    """Lists the claims that belong to the cluster's meter."""
    selection = {"fieldSelector": f"spec.objectRef.cluster={escape_field_value(cluster)}"}
    found, _ = await list_all(server, CLAIMS.path(namespace), selection, _if_metered)
    return list(filter(None, found))


def _if_metered(claim: Mapping[str, Any]) -> _Listed | None:
    metadata = claim["metadata"]
    if METER_FINALIZER not in metadata.get("finalizers", ()):
        return None
    path = f"{CLAIMS.path(metadata['namespace'])}/{metadata['name']}"
    return _Listed(path, metadata["resourceVersion"], metadata["finalizers"])


async def _release(server: KubeClient, claims: Iterator[_Listed]) -> None:
    """Deletes claims and removes their finalizer. A claim that has changed is left for the next pass."""
    for claim in claims:
        with suppress(NotFound, Conflict):
            await release_claim(server.request, claim.path, claim.resource_version, claim.finalizers)
