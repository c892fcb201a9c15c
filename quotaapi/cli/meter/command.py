"""The entry point of `quotaapi meter`.

It exits with 0 when stopped by a signal or after uninstalling, 1 on failure, and 2 on a usage error.
"""

import argparse
import asyncio
import logging
import signal
import sys
import time
from collections.abc import Coroutine, Sequence
from contextlib import AsyncExitStack
from datetime import UTC, datetime
from functools import partial

import uvloop

from quotaapi.cli.log_format import set_up_logging
from quotaapi.cli.meter import flags, preflight
from quotaapi.cli.meter.try_out import InvalidFile, try_out
from quotaapi.cli.meter.uninstall import uninstall
from quotaapi.https.service_certificate import issue_service_certificate
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError
from quotaapi.kube.kube_api import ClusterAccessError
from quotaapi.meter.cluster import hub
from quotaapi.meter.cluster.membership import ShootChanged
from quotaapi.meter.eviction.evictor import Evictor
from quotaapi.meter.installation.configuration import Installation, InstallationError
from quotaapi.meter.installation.endpoints import Endpoints, Reviewer, ServingCertificate, listening
from quotaapi.meter.installation.owner import Owner
from quotaapi.meter.installation.reconciler import WebhookReconciler
from quotaapi.meter.installation.uninstall import leave
from quotaapi.meter.kueue.controller import WorkloadController
from quotaapi.meter.kueue.webhook import WorkloadWebhook
from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings

_log = logging.getLogger(__name__)

_now = partial(datetime.now, UTC)


def run(arguments: Sequence[str]) -> int:
    options = flags.parse(arguments)
    set_up_logging(options.logging_format, "INFO")
    code = 0
    try:
        if options.try_files:
            code = try_out(options.try_files[0], options.try_files[1:], options.cluster)
        else:
            uvloop.run(uninstall(options) if options.uninstall else _meter(options))
    except* (ClusterAccessError, InstallationError, InvalidFile, KubeError, OSError, ShootChanged) as errors:
        print(f"quotaapi meter: {_first(errors)}", file=sys.stderr)
        code = 1
    return code


def _first(error: BaseException) -> BaseException:
    return _first(error.exceptions[0]) if isinstance(error, BaseExceptionGroup) else error


async def _meter(options: argparse.Namespace) -> None:
    stop = asyncio.Event()
    for signum in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(signum, stop.set)
    async with AsyncExitStack() as stack:
        cluster = await preflight.connect(stack, options.kubeconfig)
        # Use a separate client even if it's the same cluster, so that admission reviews don't use up the
        # connections that the watches need.
        server = await preflight.connect(stack, options.quota_kubeconfig or options.kubeconfig)
        installation = await _unless(stop, preflight.discover(options, cluster, server))
        if installation is None:
            return
        _announce(options, installation, cluster, server)
        owner = Owner(cluster, installation.owner)
        async with asyncio.TaskGroup() as tasks, AsyncExitStack() as running:
            # On the hub, `helm uninstall` removes the servers too, and keeps their data as it is.
            if installation.owner and options.quota_kubeconfig:
                running.callback(tasks.create_task(owner.watch()).cancel)
            await _serve(options, installation, cluster, server, stop)
        if not options.observe and await owner.is_gone():
            released = await leave(server, installation.cluster, installation.cluster_uid)
            _log.info("the meter was uninstalled; claims released: %d", released)


async def _serve(
    options: argparse.Namespace,
    installation: Installation,
    cluster: KubeClient,
    server: KubeClient,
    stop: asyncio.Event,
) -> None:
    settings = MeterSettings(
        installation.cluster,
        installation.shoot,
        options.observe,
        installation.exempt,
        options.reservation_timeout,
        has_remote_server=bool(options.quota_kubeconfig),
        cluster_uid=installation.cluster_uid,
    )
    service = MeterService(cluster, server, settings, lambda: reconciler.enqueue())
    # Health checks need a certificate before the shared one has been loaded. With --observe, this is the only
    # certificate.
    certificate = ServingCertificate(issue_service_certificate(["localhost"], _now()))
    reconciler: WebhookReconciler = WebhookReconciler(cluster, installation, service, certificate, _now)

    def unready() -> str:
        if not (options.observe or reconciler.has_credentials):
            return "the certificate has not been loaded; see the log for details"
        fault = hub.connection_fault(service.context)
        if fault and (fault.reason == hub.CREDENTIAL_REFUSED or not service.synced):
            return fault.message
        if not service.synced:
            return "the Meters have not been read; see the log for details"
        return "the existing objects are still being listed" if service.is_warming_up() else ""

    async with asyncio.TaskGroup() as tasks, AsyncExitStack() as stack:
        stack.callback(tasks.create_task(service.run()).cancel)
        reviewers = {"review": Reviewer(service.review, reconciler.accepts)}
        suspend = None
        if options.kueue:
            workloads = WorkloadController(service, time.monotonic)
            webhook = WorkloadWebhook(service, workloads.budgets, installation, certificate)
            stack.callback(tasks.create_task(workloads.run()).cancel)
            stack.callback(tasks.create_task(webhook.run()).cancel)
            reviewers["kueue"] = Reviewer(webhook.review, webhook.accepts)
            suspend = workloads.suspend
        if not options.observe:
            stack.callback(tasks.create_task(reconciler.run()).cancel)
            switch_path = installation.configuration_path
            evictor = Evictor(service.context, service.inventories, switch_path, time.monotonic, suspend)
            stack.callback(tasks.create_task(evictor.run()).cancel)
        if options.listen:
            endpoints = Endpoints(reviewers, unready, partial(hub.health, service.context))
            await stack.enter_async_context(listening(endpoints, options.listen, certificate, options.shutdown_delay))
        await stop.wait()
        _log.info("shutting down")


async def _unless(stop: asyncio.Event, discovery: Coroutine[object, object, Installation]) -> Installation | None:
    """Returns the result of `discovery`, or None if `stop` is set first."""
    discovering = asyncio.ensure_future(discovery)
    stopping = asyncio.ensure_future(stop.wait())
    await asyncio.wait((discovering, stopping), return_when=asyncio.FIRST_COMPLETED)
    stopping.cancel()
    return None if discovering.cancel() else discovering.result()


def _announce(options: argparse.Namespace, installation: Installation, cluster: KubeClient, server: KubeClient) -> None:
    shoot = f" as Shoot {'/'.join(installation.shoot)}" if installation.shoot else ""
    _log.info(
        "metering cluster %s at %s%s, using the quotas and Meters at %s",
        *(installation.cluster, cluster.server, shoot, server.server),
    )
    if options.observe:
        _log.info("observe-only mode: quotas are not enforced, and nothing is written to the cluster")
    else:
        _log.info(
            "kube-apiserver will call %s for all namespaces except %s. While no meter is running, "
            "it refuses the API requests covered by Meters with the action Deny; to remove the "
            "webhook, run `quotaapi meter --uninstall`",
            installation.url or f"the Service {installation.namespace}/{installation.service}",
            ", ".join(sorted(installation.exempt)),
        )
    _log.info("run `kubectl get meters` to see what is metered; for example Meters, see hack/meter-catalog")
