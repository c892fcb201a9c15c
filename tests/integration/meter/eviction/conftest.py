"""Fixtures for testing `whenSpent: Evict` with a real server and clocks that the test sets.

Each test about something that prevents an eviction ends by removing the obstacle and seeing the pod evicted, so that
none passes because the scene was wrong.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from datetime import timedelta

import pytest

from quotaapi.console.plugin.session import Session
from quotaapi.kube.api_client import KubeClient
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.fakes.clock import NOW
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.evicting_meter import EvictingMeter
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.spent_budget import CPU, Scene
from tests.helpers.objects.builders import a_claim, a_meter, a_metered_cluster
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock


@pytest.fixture(scope="session")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", NOW, has_meter=True)


@pytest.fixture(scope="session")
def server(clock: SetClock, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A server that follows `clock`. All files in this folder share it."""
    directory = tmp_path_factory.mktemp("server")
    with running_etcd(directory / "etcd") as etcd, clock.server(directory / "data", etcd.endpoint) as process:
        yield process


@pytest.fixture
async def scene(
    metered: MeteredCluster, fake: FakeKubeApiserver, server: ServerProcess, clock: SetClock
) -> AsyncIterator[Scene]:
    clock.set((clock.now + timedelta(days=1)).replace(hour=11, minute=0, second=0, microsecond=0))
    team = await metered.namespace({CPU: "100"})
    async with AsyncExitStack() as stack:
        clients = []
        for kubeconfig in (fake.kubeconfig, server.data_dir / "admin.kubeconfig"):
            clients.append(await KubeClient.connect(kubeconfig, time.monotonic))
            stack.push_async_callback(clients[-1].close)
        await metered.api.have(a_metered_cluster("test"))
        meter = EvictingMeter(clients[0], clients[1], clock)
        scene = Scene(metered, meter, Session(clients[1], namespace=team), team)
        budget = {"metrics": {CPU: "10"}, "period": "Day", "gracePeriod": "5m"}
        await scene.change_quota(budget=budget | {"whenSpent": "Evict"})
        # This claim spends from the moment of its creation, so that no test has to wait for the pod's own claim.
        await scene.api.have(a_claim(metrics={CPU: "10"}, namespace=team, binding=None), a_meter())
        stack.push_async_callback(scene.api.delete, "QuotaClaim", team, "claim")
        await scene.add_pod("web", {"cpu": "1m"})
        meter.pass_time(3600)
        tasks = await stack.enter_async_context(asyncio.TaskGroup())
        stack.callback(tasks.create_task(meter.service.run()).cancel)
        await meter.until_cached(team, "web")
        yield scene
