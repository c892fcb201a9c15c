"""Removes a meter's data from the quota server: its claims, and its entries in the status of each Meter."""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from apis.garden.v1beta1.claim_owners import METER_FINALIZER
from apis.garden.v1beta1.meter_status import clusters_of
from apis.meta.types.selectors import escape_field_value
from apis.meta.values import Object
from quotaapi.kube.api_client import JSON_PATCH, KubeClient
from quotaapi.kube.errors import Conflict, Invalid, NotFound
from quotaapi.kube.listing import list_all
from quotaapi.kube.objects import find
from quotaapi.meter.installation.configuration import CLUSTER_ANNOTATION, InstallationError
from quotaapi.meter.keys import CLAIMS, METERS, RELEASE_FINALIZER

STILL_RUNNING: Final = "a meter is still running for this cluster: stop it, then uninstall again"

_WORKERS: Final = 16
_PASSES: Final = 3

_Listed = tuple[str, str]
"""The path and the resourceVersion of a claim."""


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


async def withdraw_reports(server: KubeClient, cluster: str) -> int:
    """Removes a cluster's entry from the status of every Meter, and returns the number of entries removed.

    Raises InstallationError or KubeError.
    """
    withdrawn = 0
    for meter in (await server.request("GET", METERS.path())).body["items"]:
        withdrawn += await _withdraw(server, meter, cluster)
    return withdrawn


async def _withdraw(server: KubeClient, listed: Object, cluster: str) -> bool:
    path = f"{METERS.path()}/{listed['metadata']['name']}"
    meter: Object | None = listed
    for _ in range(_PASSES):
        names = [status["name"] for status in clusters_of(meter or {})]
        if cluster not in names:
            return False
        entry = f"/status/clusters/{names.index(cluster)}"
        # Unlike a resourceVersion precondition, this test doesn't fail whenever another cluster updates its
        # entry.
        patch = [
            {"op": "test", "path": f"{entry}/name", "value": cluster},
            {"op": "remove", "path": entry},
        ]
        with suppress(NotFound, Conflict, Invalid):
            await server.request("PATCH", f"{path}/status", patch, content_type=JSON_PATCH)
            return True
        meter = await find(server, path)
    raise InstallationError(f"the status of {path} keeps changing")


async def _claims(server: KubeClient, cluster: str, namespace: str) -> list[_Listed]:
    """Lists the claims that belong to the cluster's meter."""
    selection = {"fieldSelector": f"spec.objectRef.cluster={escape_field_value(cluster)}"}
    found, _ = await list_all(server, CLAIMS.path(namespace), selection, _if_metered)
    return list(filter(None, found))


def _if_metered(claim: Mapping[str, Any]) -> _Listed | None:
    metadata = claim["metadata"]
    if METER_FINALIZER not in metadata.get("finalizers", ()):
        return None
    return f"{CLAIMS.path(metadata['namespace'])}/{metadata['name']}", metadata["resourceVersion"]


async def _release(server: KubeClient, claims: Iterator[_Listed]) -> None:
    """Deletes claims and removes their finalizer. A claim that has changed is left for the next pass."""
    for path, version in claims:
        with suppress(NotFound, Conflict):
            options = {"preconditions": {"resourceVersion": version}}
            await server.request("DELETE", path, options, query=RELEASE_FINALIZER)
