"""A restore of etcd that no server tells the meter about. Only a new list shows the meter that its claims are gone."""

import asyncio
import os
import shutil
import signal
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from tests.helpers.clients.api import Answer, Api
from tests.helpers.etcd.inspection import Backup
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.network.balancer import Balancer
from tests.helpers.network.fault_proxy import fault_proxy
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


@pytest.fixture(autouse=True)
def long_watches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.helpers.meter.process.COMMAND", ("-m", "tests.helpers.meter.long_watches"))


async def restore_and_pass_the_old_revision(etcd: EtcdProcess, backup: Backup) -> None:
    async with etcd_stack(etcd.endpoint) as stack:
        old_revision = await stack.store.current_revision()
    await asyncio.to_thread(backup.restore)
    async with etcd_stack(etcd.endpoint) as stack:
        while await stack.store.write_progress_key() <= old_revision:
            pass


async def fill_quota(metered: MeteredCluster, team: str) -> None:
    async def is_admitting() -> bool:
        return (await metered.create_pod("trial", team, dry_run=True)).status == 201

    await until(is_admitting)
    for name in "abc":
        assert (await metered.create_pod(name, team)).status == 201
    assert (await metered.create_pod("surplus", team)).status == 403


async def first_decision(metered: MeteredCluster, team: str) -> Answer:
    """Tries to create another pod for as long as quotaapi is unavailable."""
    answers: list[Answer] = []

    async def is_decided() -> bool:
        answers.append(await metered.create_pod("fourth", team))
        return answers[-1].status < 500

    await until(is_decided)
    return answers[-1]


async def test_a_full_quota_refuses_after_a_server_that_was_frozen_through_a_restore_stops(
    fake: FakeKubeApiserver, own_etcd: EtcdProcess, tmp_path: Path
) -> None:
    async with AsyncExitStack() as ending:
        link = await ending.enter_async_context(fault_proxy(own_etcd.port))
        frozen = ServerProcess(tmp_path / "frozen", etcd_servers=link.endpoint)
        successor = ServerProcess(tmp_path / "successor", etcd_servers=own_etcd.endpoint)
        service = Balancer()
        for end in (frozen.kill9, successor.kill9, service.close):
            ending.callback(end)
        await asyncio.to_thread(frozen.start)
        shutil.copytree(frozen.data_dir, successor.data_dir)  # for the same certificates
        service.backends = [frozen.port]
        kubeconfig = frozen.data_dir / "admin.kubeconfig"
        kubeconfig.write_text(kubeconfig.read_text().replace(f":{frozen.port}", f":{service.port}"))
        before, after = [Api(await ending.enter_async_context(server.client())) for server in (frozen, successor)]
        kube = Api(await ending.enter_async_context(fake.serving()))
        # It needs no clean-up, because the store is discarded.
        metered = MeteredCluster(kube, before, tmp_path, f"--kubeconfig={fake.kubeconfig}")
        team = await metered.namespace({"pods": "3"})
        meter = await metered.start_meter(f"--quota-kubeconfig={kubeconfig}")
        ending.callback(meter.kill9)
        await metered.enforce()
        backup = await asyncio.to_thread(Backup, own_etcd)
        await fill_quota(metered, team)

        os.kill(frozen.pid, signal.SIGSTOP)
        # Otherwise, the server might notice the restore while it stops, and end the watches with 410.
        await link.refuse()
        await restore_and_pass_the_old_revision(own_etcd, backup)
        await asyncio.to_thread(successor.start)
        metered.api = after
        assert await metered.used(team) == {"pods": "0"}
        service.backends = [successor.port]
        # A request that failed at the stopping server would give the meter another reason to list.
        meter.pause()
        os.kill(frozen.pid, signal.SIGCONT)
        assert await asyncio.to_thread(frozen.stop) == 0
        meter.resume()
        await asyncio.to_thread(meter.wait_ready)

        assert (await first_decision(metered, team)).status == 403
        await metered.until_used(team, {"pods": "3"})
        assert (await first_decision(metered, team)).status == 403
