"""Connects to the meter's cluster and quota server at startup, and explains any misconfiguration."""

import argparse
import asyncio
import logging
import time
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Final

from apis.garden.v1beta1.metering.meteredcluster import shoot_of_cluster
from apis.group import GROUP, VERSION
from apis.kubernetes.namespaces import SYSTEM_NAMESPACE
from quotaapi.cli.connection_flags import kubeconfig_of
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Forbidden, KubeError, KubeUnavailable, NotFound, Refused, Unauthorized
from quotaapi.kube.informer import RetryPauses
from quotaapi.kube.kubeconfig import Kubeconfig
from quotaapi.kube.objects import find_by_list
from quotaapi.meter.api_resources import CLUSTERS, METERS
from quotaapi.meter.cluster.hub import refused_credential
from quotaapi.meter.installation import configuration
from quotaapi.meter.installation.configuration import Installation, InstallationError
from quotaapi.meter.installation.uninstall import installed_for

_log = logging.getLogger(__name__)

USUAL_NAMESPACE: Final = "quotaapi"

SHOOT_NAMESPACE: Final = "kube-node-lease"
"""Where a Shoot's meter keeps its Secret. Gardener won't hibernate a Shoot with a webhook for those in kube-system."""


async def connect(stack: AsyncExitStack, given: Path | None) -> KubeClient:
    """Connects using the given kubeconfig, or the one that kubectl would use. Raises ClusterAccessError."""
    client = await KubeClient.connect(_kubeconfig(given), time.monotonic)
    stack.push_async_callback(client.close)
    return client


def _kubeconfig(given: Path | None) -> Kubeconfig | None:
    # Don't pass all of the meter's options, because its --cluster means something else than kubectl's.
    return kubeconfig_of(argparse.Namespace(kubeconfig=given))


def object_name(*, is_shoot: bool) -> str:
    """Returns the name that the meter uses for both its webhook configuration and its Secret."""
    return configuration.SHOOT_NAME if is_shoot else configuration.NAME


def own_namespace(options: argparse.Namespace, cluster: KubeClient, *, is_shoot: bool) -> str:
    is_inside = options.service or _kubeconfig(options.kubeconfig) is None
    outside = SHOOT_NAMESPACE if is_shoot else SYSTEM_NAMESPACE
    return str(options.namespace or (cluster.namespace if is_inside else outside))


async def cluster_uid(cluster: KubeClient) -> str:
    """Returns the uid of kube-system, which identifies a cluster. Raises InstallationError or KubeError."""
    system = await find_by_list(cluster, "/api/v1/namespaces", SYSTEM_NAMESPACE)
    if system is None:
        raise InstallationError(
            f"{cluster.server} has no namespace {SYSTEM_NAMESPACE}: --kubeconfig must point to the cluster "
            "to meter; use --quota-kubeconfig for a stand-alone server"
        )
    return str(system["metadata"]["uid"])


async def discover(options: argparse.Namespace, cluster: KubeClient, server: KubeClient) -> Installation:
    """Inspects the cluster and the server, and returns a description of how to install the meter.

    It waits while the cluster is down, and raises InstallationError if something is misconfigured.
    """
    uid, server_namespace = await _ask_cluster(cluster, observes=options.observe)
    # The Helm chart, which sets --owner, starts the meter before it registers the API.
    is_expected = bool(server_namespace or options.owner) and not options.quota_kubeconfig
    await _check_server(server, options.cluster, is_expected=is_expected)
    shoot = await _find_shoot(options, cluster, server)
    if shoot and options.kueue:
        raise InstallationError(f"--kueue cannot be used, because the MeteredCluster {options.cluster} is a Shoot")
    name = object_name(is_shoot=bool(shoot))
    if options.observe:
        await _warn_of_webhook(cluster, name)
    namespace = own_namespace(options, cluster, is_shoot=bool(shoot))
    service, port = options.service or ("", 443)
    return Installation(
        name,
        namespace,
        cluster=options.cluster,
        url=options.url or "",
        service=service,
        port=port,
        exempt=frozenset({SYSTEM_NAMESPACE, namespace, server_namespace, *options.exclude_namespace} - {""}),
        owner=options.owner,
        cluster_uid=uid,
        shoot=shoot,
    )


async def _find_shoot(options: argparse.Namespace, cluster: KubeClient, server: KubeClient) -> tuple[str, str] | None:
    """Returns the namespace and name of the Shoot in the meter's MeteredCluster, if it has one.

    A Shoot's meter installs different objects, so this waits for the MeteredCluster unless the answer is known: the
    hub is no Shoot, and neither is a cluster in which the chart or an ordinary meter of this name is installed.
    """
    retry = RetryPauses(f"the MeteredCluster {options.cluster}")
    while True:
        try:
            return shoot_of_cluster((await server.request("GET", f"{CLUSTERS.path()}/{options.cluster}")).body)
        except KubeError as error:
            if not options.quota_kubeconfig or options.owner or await _has_ordinary_meter(cluster, options.cluster):
                return None
            await asyncio.sleep(retry.failed(error))


async def _has_ordinary_meter(cluster: KubeClient, name: str) -> bool:
    try:
        return await installed_for(cluster, f"{configuration.CONFIGURATIONS}/{configuration.NAME}") == name
    except KubeError:
        return False


async def _ask_cluster(cluster: KubeClient, *, observes: bool) -> tuple[str, str]:
    """Returns the uid of the cluster's kube-system, and the namespace in which the quota server runs.

    It retries until the cluster responds.
    """
    retry = RetryPauses(f"the cluster at {cluster.server}")
    while True:
        try:
            return await cluster_uid(cluster), await _server_namespace(cluster, observes=observes)
        except Unauthorized as error:
            raise InstallationError(f"{cluster.server} does not accept the credentials") from error
        except KubeUnavailable as error:
            await asyncio.sleep(retry.failed(error))


async def _server_namespace(cluster: KubeClient, *, observes: bool) -> str:
    """Returns the namespace in which the quota server runs, according to the cluster's APIService.

    Returns an empty string if no server is registered in the cluster.
    """
    api_services = "/apis/apiregistration.k8s.io/v1/apiservices"
    try:
        registered = await find_by_list(cluster, api_services, f"{VERSION}.{GROUP}")
    except Refused as error:
        _log.info("the namespace %s is excluded, in case the server runs there", USUAL_NAMESPACE)
        if not observes:  # With --observe, this permission isn't expected.
            _log.warning("cannot determine which namespace the server runs in: %s", error)
        return USUAL_NAMESPACE
    return str(((registered or {}).get("spec", {}).get("service") or {}).get("namespace", ""))


async def _warn_of_webhook(cluster: KubeClient, name: str) -> None:
    with suppress(KubeError):  # With --observe, the permission to see it is optional.
        if await find_by_list(cluster, configuration.CONFIGURATIONS, name):
            _log.warning(
                "the cluster has the webhook %s, which this meter does not serve. Unless another "
                "meter serves it, API requests are refused until you run `quotaapi meter "
                "--uninstall`",
                name,
            )


async def _check_server(server: KubeClient, name: str, *, is_expected: bool) -> None:
    """Checks that the meter of the named cluster can use the quota server.

    Raises InstallationError for a misconfiguration, such as missing permissions. A temporary outage is
    ignored, and so is a missing API if it `is_expected` to appear.
    """
    try:
        await server.request("GET", METERS.path(), query={"limit": "1"})
    except Unauthorized as error:
        raise InstallationError(refused_credential(server.server, name)) from error
    except Forbidden as error:
        raise InstallationError(
            f"{error}; `quotaapi join` creates an account with the roles that a meter needs"
        ) from error
    except KubeError as error:
        if isinstance(error, NotFound) and not is_expected:
            raise InstallationError(
                f"{server.server} does not serve Meters: install quotaapi there "
                "(docs/tasks/install.md), or point --quota-kubeconfig to the quota server"
            ) from error
