"""Runs `quotaapi meter --uninstall`, and prints what it has removed."""

import argparse
import asyncio
from contextlib import AsyncExitStack
from typing import Final, NamedTuple

from apis.garden.v1beta1.metering.meteredcluster import DEFAULT_NAME
from apis.group import GROUP
from apis.meta.unstructured import text_at
from quotaapi.cli.meter import preflight
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable, NotServed, Refused
from quotaapi.kube.objects import find_by_list, remove
from quotaapi.meter.api_resources import CLUSTERS
from quotaapi.meter.installation.configuration import CONFIGURATIONS, InstallationError
from quotaapi.meter.installation.uninstall import STILL_RUNNING, installed_for, leave

_REPAIR_SECONDS: Final = 1.0
"""How long to wait before checking that the deleted objects are still gone.

A meter that is still running would recreate them within this time.
"""


class _Cluster(NamedTuple):
    """The cluster whose meter is uninstalled.

    `uid` is empty if the cluster wasn't reached. If nothing was removed because the webhook belongs to another
    cluster, `webhook_owner` is that cluster's name.
    """

    name: str
    uid: str = ""
    webhook_owner: str = ""


async def uninstall(options: argparse.Namespace) -> None:
    """Uninstalls the meter. Raises InstallationError, KubeError or ClusterAccessError.

    In the cluster, this removes the meter's webhook and Secret. On the quota server, it removes the meter's
    claims, and its reports in the MeteredCluster.
    """
    async with AsyncExitStack() as stack:
        cluster = _Cluster(options.cluster)
        # If only --cluster and --quota-kubeconfig are given, leave the default kubeconfig alone, because it
        # may point to an unrelated cluster.
        if options.kubeconfig or not (options.cluster and options.quota_kubeconfig):
            cluster = await _clear(options, await preflight.connect(stack, options.kubeconfig))
        server = await preflight.connect(stack, options.quota_kubeconfig or options.kubeconfig)
        try:
            released = await leave(server, cluster.name, cluster.uid)
        except NotServed as error:
            raise InstallationError(
                f"{server.server} does not serve {GROUP}, so the claims of cluster {cluster.name} have not been "
                "released. If you keep the server's data, run this command again once the server is registered"
            ) from error
        print(f"claims of cluster {cluster.name} released: {released}")
        if cluster.webhook_owner and not released and not await _has_used_name(server, cluster):
            raise InstallationError(
                f"nothing was removed, because the webhook belongs to cluster {cluster.webhook_owner}, "
                f"not to {cluster.name}. Check --cluster and --kubeconfig"
            )


async def _has_used_name(server: KubeClient, cluster: _Cluster) -> bool:
    """Returns whether the cluster has used its name. If so, another webhook there is no sign of a mistake."""
    return text_at(await find_by_list(server, CLUSTERS.path(), cluster.name), "status", "clusterUID") == cluster.uid


async def _clear(options: argparse.Namespace, cluster: KubeClient) -> _Cluster:
    """Removes the meter's objects from the cluster.

    If the cluster doesn't respond, it might have been deleted. If the user has passed both `--cluster` and
    `--quota-kubeconfig`, this then only prints a message. Otherwise, it raises InstallationError.
    """
    try:
        return await _remove_objects(options, cluster)
    except KubeUnavailable as error:
        if not (options.cluster and options.quota_kubeconfig):
            hint = "if the cluster no longer exists, pass --cluster NAME and --quota-kubeconfig"
            raise InstallationError(f"{cluster.server} does not respond ({error}); {hint}") from error
        print(f"{cluster.server} does not respond; if it still exists, its webhook has not been removed")
        return _Cluster(options.cluster)


def _possible_objects(options: argparse.Namespace, cluster: KubeClient) -> dict[str, str]:
    """Returns the paths of the objects that a meter may have installed, by their description.

    The server may be down, so it can't be asked whether the cluster is a Shoot. A Shoot's meter comes first, because
    the Shoot may also contain a tenant's own installation.
    """
    paths = {}
    for is_shoot in (True, False) if options.quota_kubeconfig else (False,):
        own = preflight.object_name(is_shoot=is_shoot)
        namespace = preflight.own_namespace(options, cluster, is_shoot=is_shoot)
        paths[f"ValidatingWebhookConfiguration {own}"] = f"{CONFIGURATIONS}/{own}"
        for candidate in (namespace, options.namespace or preflight.USUAL_NAMESPACE):
            paths[f"Secret {candidate}/{own}"] = f"/api/v1/namespaces/{candidate}/secrets/{own}"
    return paths


async def _remove_objects(options: argparse.Namespace, cluster: KubeClient) -> _Cluster:
    """Removes the objects that belong to the cluster. Raises InstallationError if no webhook may be read."""
    name = options.cluster
    other = ""
    is_webhook_checked = False
    removed = []
    for what, path in _possible_objects(options, cluster).items():
        try:
            found = await installed_for(cluster, path)
        except Refused as error:
            # A meter's own role only covers one of the names and namespaces.
            print(f"{what} not checked: {error}")
            continue
        is_webhook = path.startswith(CONFIGURATIONS)
        is_webhook_checked |= is_webhook
        name = name or found
        if found and found != name:
            print(f"{what} kept: it belongs to cluster {found}")
            if is_webhook:
                other = found
        elif found is not None:
            await remove(cluster, path)
            removed.append(path)
            print(f"{what} deleted")
    if not is_webhook_checked:
        raise InstallationError(
            "you don't have permission to read the meter's webhook, so it may still refuse pods. No claims were "
            "released. If the meter only ran with --observe, pass --cluster NAME and --quota-kubeconfig, and leave "
            "out --kubeconfig"
        )
    if removed:
        await asyncio.sleep(_REPAIR_SECONDS)
        if await installed_for(cluster, removed[0]) is not None:
            raise InstallationError(STILL_RUNNING)
    return _Cluster(name or DEFAULT_NAME, await preflight.cluster_uid(cluster), webhook_owner="" if removed else other)
