"""Silent connections and quiet watches behind a real kube-apiserver, with the real timeouts."""

import asyncio
import time
from contextlib import AsyncExitStack
from unittest.mock import Mock

import pytest

from apis.group import GROUP
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.informer import WATCH_SECONDS, Informer, RestoreSafeInformer
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.network.silence import proxied
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.exhaustive, pytest.mark.timeout(600)]

GAP_SECONDS = 90


@pytest.mark.parametrize("flag", ["--kubeconfig", "--quota-kubeconfig"], ids=["cluster", "hub"])
async def test_a_deleted_pod_is_released_before_the_silence_is_a_gap(cluster, api, tmp_path, flag) -> None:
    direct = (f"--kubeconfig={cluster.admin}", f"--quota-kubeconfig={cluster.admin}")
    async with proxied(cluster.admin) as (proxy, config), MeteredCluster(api, api, tmp_path, *direct) as metered:
        namespace = await metered.namespace({"pods": "1"})
        meter = await metered.start_meter(f"{flag}={config}")
        await metered.enforce()
        assert (await metered.create_pod("web", namespace)).status == 201
        await metered.until_used(namespace, {"pods": "1"})

        async def is_released() -> bool:
            return await metered.used(namespace) == {"pods": "0"}

        async def is_admitted() -> bool:
            return (await metered.create_pod("next", namespace)).status == 201

        # The watches have only just begun, so their deadlines are as far away as they can be.
        proxy.silence()
        began = time.monotonic()
        await metered.delete_pod("web", namespace)

        async with asyncio.timeout(GAP_SECONDS):
            await until(is_released, seconds=GAP_SECONDS)
            print(f"released after {time.monotonic() - began:.0f} s")  # noqa: T201 -- for the performance page
            await until(lambda: "stopped responding" in meter.log(), seconds=GAP_SECONDS)
            await until(is_admitted)


async def test_quiet_watches_do_not_list_again(cluster) -> None:
    paths = ["/api/v1/pods", "/api/v1/nodes", f"{GROUP_PATH}/quotaclaims", f"{GROUP_PATH}/meters"]
    client = await KubeClient.connect(cluster.admin, time.monotonic)
    spy = Mock(wraps=client)
    listed = Mock()
    async with AsyncExitStack() as stack:
        stack.push_async_callback(client.close)
        tasks = await stack.enter_async_context(asyncio.TaskGroup())
        for path in paths:
            informer = RestoreSafeInformer if GROUP in path else Informer
            stack.callback(tasks.create_task(informer(spy, path, bool, listed=listed).run()).cancel)

        await until(lambda: spy.watch.call_count >= 3 * len(paths), seconds=4 * WATCH_SECONDS)

    assert listed.call_count == len(paths)
