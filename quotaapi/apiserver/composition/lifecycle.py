"""Starts a server and shuts it down.

At startup, the port opens without waiting for the watch cache. /readyz fails until the cache has synced.

Shutdown happens in the following order, so that no accepted change is lost:

1. /readyz starts failing. The controllers stop, so another replica can become the leader. Watches end with a
   final bookmark. No new connections are accepted, and open ones have one second to send a last request.
2. Running requests get `--shutdown-grace` to finish, and then their connections are closed. Mutating requests
   continue without their connections, and get a second grace period of the same length. The Helm chart
   relies on these two grace periods.
3. The background task that admits and stores changes finishes its remaining work. Then the server cancels
   the tasks that use etcd.
4. The connections to etcd are closed, and the embedded etcd is stopped.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import AsyncExitStack
from datetime import datetime

from apis.meta.api_group import ApiGroup
from apis.meta.clock import utc_now
from quotaapi.apiserver.certificates.dynamic_certificates import keep_reloading
from quotaapi.apiserver.composition.secure_serving import (
    ClusterTasks,
    check_data_dir,
    keep_renewing,
    write_admin_kubeconfig,
)
from quotaapi.apiserver.composition.server import Implementation, Server, build, build_handler
from quotaapi.apiserver.composition.storage_backend import Storage, build_storage
from quotaapi.apiserver.options.config import Config
from quotaapi.https.listener import Listener
from storage.etcd.compaction import EarlyCompaction
from storage.etcd.embedded import EmbeddedEtcd
from storage.etcd.releases import check_external_release

_log = logging.getLogger(__name__)

_ETCD_DIRECTORY = "etcd"


async def serve(
    config: Config,
    group: ApiGroup,
    implement: Callable[[Server], Implementation],
    stop: asyncio.Event,
    clock: Callable[[], datetime],
) -> None:
    """Serves an API group until `stop` is set, or until one of the server's tasks fails.

    `implement` builds the group's handlers and hooks. It is called once, before the port opens. `clock`
    provides the timestamps that are recorded in objects.
    """
    check_data_dir(config)  # This comes first, because the embedded etcd writes to the directory too.
    async with AsyncExitStack() as at_exit:
        endpoints = config.etcd_servers
        etcd = None
        if config.embedded_etcd:
            etcd = EmbeddedEtcd(config.data_dir / _ETCD_DIRECTORY)
            await etcd.start()
            at_exit.push_async_callback(etcd.stop)
            endpoints = (etcd.endpoint,)
        storage = build_storage(config, group.resources, endpoints)
        at_exit.push_async_callback(storage.client.close)
        if not stop.is_set():
            await _run_server(config, group, implement, storage, etcd, stop, clock)
    _log.info("stopped")


async def _run_server(
    config: Config,
    group: ApiGroup,
    implement: Callable[[Server], Implementation],
    storage: Storage,
    etcd: EmbeddedEtcd | None,
    stop: asyncio.Event,
    clock: Callable[[], datetime],
) -> None:
    async with AsyncExitStack() as at_exit, asyncio.TaskGroup() as tasks:
        cluster_tasks = ClusterTasks(tasks)
        server = await build(config, group, storage, tasks, cluster_tasks, at_exit, clock)
        implementation = implement(server)
        listener = Listener(build_handler(server, implementation), server.serving.certificate.context)
        background = _start_background(tasks, server, implementation, etcd)
        hooks = []
        admission = tasks.create_task(implementation.admission(), name="admission")
        try:
            port = await listener.start(config.bind_address, config.secure_port)
            write_admin_kubeconfig(config, port)
            renewal = keep_renewing(config, port, utc_now)
            background.append(tasks.create_task(renewal, name="certificate renewal"))
            hooks.append(tasks.create_task(implementation.post_start(port), name="post-start hook"))
            await stop.wait()
        finally:
            # This also runs after a background task fails, so that accepted changes are completed if
            # possible.
            server.shutting_down.set()
            _log.info("stopping")
            for hook in hooks:
                hook.cancel()
            await _finish_requests(server, listener, config.shutdown_grace_seconds)
            implementation.close_admission()
            await asyncio.wait((admission,), timeout=config.admission_timeout_seconds)
            cluster_tasks.cancel()
            for task in (admission, *background):
                task.cancel()
            # Otherwise, mutating requests that are waiting for each other would still run one by one.
            server.mutations.cut_off()
            server.controller_writes.cut_off()


def _start_background(
    tasks: asyncio.TaskGroup, server: Server, implementation: Implementation, etcd: EmbeddedEtcd | None
) -> list[asyncio.Task[None]]:
    storage = server.storage
    serving = server.serving
    sources = server.sources
    running = {
        "store ID": server.store_id.run(),
        "clock": _keep_time(server, implementation),
        "group commit": storage.group_commit.run(),
        "reflector": storage.stack.reflector.run(),
        "compaction": storage.compaction.run(),
        "etcd size limit": storage.store.alarms.follow_limit(),
        "etcd health": server.etcd_health.run(),
        "event loop monitor": server.event_loop.run(),
        "certificates": keep_reloading(serving.reload),
        **{name: run() for name, run in {**serving.access.running, **sources.running}.items()},
        **{name: run() for name, run in implementation.background.items()},
    }
    if server.adoption is not None:
        running["store adoption"] = server.adoption.run(implementation.ends_with_owner)
    if storage.certificate is not None:
        running["etcd certificate"] = keep_reloading(storage.certificate.reload)
    if etcd is not None:
        running["embedded etcd"] = etcd.run()
    else:
        running["etcd release"] = check_external_release(storage.client)
    if storage.space_recovery is not None:
        running["early compaction"] = EarlyCompaction(storage.store).run()
        running["etcd space recovery"] = storage.space_recovery.run()
    return [tasks.create_task(coroutine, name=name) for name, coroutine in running.items()]


async def _keep_time(server: Server, implementation: Implementation) -> None:
    if cluster := server.serving.delegated:
        await server.storage.stack.reflector.filled.wait()
        await cluster.clock.run(cluster.client, implementation.newest_time)


async def _finish_requests(server: Server, listener: Listener, grace_seconds: float) -> None:
    server.watches.end()
    await listener.stop(grace_seconds)
    if not await server.mutations.wait_idle(grace_seconds):
        _log.warning("cancelling %d mutating requests that are still running", server.mutations.running)
