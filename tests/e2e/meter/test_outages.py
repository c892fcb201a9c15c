"""Heartbeats and gaps with real processes and real time. The exhaustive test takes ten minutes, and mostly waits."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path

import pytest

from apis.garden.v1beta1.common.fields import enforced_condition
from apis.garden.v1beta1.metering.heartbeat import TIMEOUT_SECONDS
from apis.meta.clock import utc_now
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import list_at, text_at
from apis.meta.values import Object
from quotaapi.cli.register.roles import cluster_roles
from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import Backup, current_revision, most_keys, running_etcd
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.process import run_meter
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.e2e

OUTAGE_SECONDS = TIMEOUT_SECONDS + 10


async def test_heartbeats_pass_kube_apiserver_with_the_shipped_role(environment, cluster, api, tmp_path: Path) -> None:
    def is_stored() -> bool:
        url = environment.etcd_url
        return most_keys(url, "/registry/.heartbeats/clusters/pods/east", current_revision(url)) == 1

    cluster.kubectl("create", "serviceaccount", "heartbeat")
    cluster.apply(*cluster_roles("east", {"kind": "ServiceAccount", "namespace": "default", "name": "heartbeat"}))
    token = cluster.kubectl("create", "token", "heartbeat").stdout.decode().strip()
    config = cluster.kubeconfig("heartbeat", token=token)
    async with MeteredCluster(api, api, tmp_path, f"--kubeconfig={cluster.admin}") as metered:
        # This meter never becomes ready, so the leader doesn't store a first heartbeat for it.
        await metered.start_meter(f"--quota-kubeconfig={config}", "--cluster=east", "--reservation-timeout=1h")
        await metered.enforce()
        await until(is_stored)
    await until(lambda: not is_stored())


async def listed_gaps(api: Api) -> list[Object] | None:
    """Returns the gaps since yesterday, or None while the server cannot answer."""
    answer = await api.request("GET", "bills", params={"from": str(utc_now().date() - timedelta(1))})
    return list_at(answer.body["items"][0], "gaps") if answer.status == 200 else None


async def cluster_wide_gaps(api: Api) -> list[Object]:
    """Leaves out the gap that a namespace gets as well if an outage begins before a new meter has checked it."""
    return [gap for gap in await listed_gaps(api) or () if "affectedNamespaces" not in gap]


@asynccontextmanager
async def becomes_a_gap(api: Api) -> AsyncIterator[None]:
    """Checks that the bill gains one gap, which matches the duration of the block to within a minute."""
    before = await cluster_wide_gaps(api)
    start = utc_now()
    yield
    end = utc_now()

    async def has_ended() -> bool:
        gaps = await cluster_wide_gaps(api)
        return len(gaps) > len(before) and "endTime" in gaps[-1]

    await until(has_ended, seconds=TIMEOUT_SECONDS)
    *earlier, gap = await cluster_wide_gaps(api)
    print(f"the outage from {start} to {end} is listed as {gap}")  # noqa: T201 -- pytest shows it on request
    assert earlier == before
    assert abs(parse_rfc3339(gap["startTime"]) - start) < timedelta(minutes=1)
    assert abs(parse_rfc3339(gap["endTime"]) - end) < timedelta(minutes=1)


@pytest.mark.exhaustive
@pytest.mark.timeout(1500)
async def test_each_outage_is_on_the_bill(tmp_path: Path) -> None:
    fake = FakeKubeApiserver(tmp_path)
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        ServerProcess(tmp_path / "data", etcd_servers=etcd.endpoint) as server,
    ):
        flags = ("--cluster=east", f"--quota-kubeconfig={server.data_dir / 'admin.kubeconfig'}")
        meter_flags = (*flags, f"--kubeconfig={fake.kubeconfig}", "--reservation-timeout=1s")
        async with (
            fake.serving() as kube,
            server.client() as session,
            MeteredCluster(Api(kube), Api(session), tmp_path, *meter_flags) as metered,
        ):
            api = metered.api
            namespace = await metered.namespace({"pods": "5"})
            old = await metered.start_meter()
            await metered.enforce()
            await metered.create_pod("web", namespace)

            # A rolling upgrade, and then the loss of one replica.
            meter, lost = [await metered.start_meter() for _ in range(2)]
            await asyncio.to_thread(old.stop)
            lost.kill9()
            await asyncio.sleep(OUTAGE_SECONDS)
            assert await listed_gaps(api) == []

            async with becomes_a_gap(api):
                meter.kill9()
                await until_enforced(api, "Unknown")
                await metered.until_reason("NoHeartbeat")
                await asyncio.to_thread(meter.start)
            await until_enforced(api, "True")

            async with becomes_a_gap(api):
                etcd.kill()
                await asyncio.sleep(OUTAGE_SECONDS)
                await asyncio.to_thread(etcd.start)

            async with becomes_a_gap(api):
                backup = await asyncio.to_thread(Backup, etcd)
                await asyncio.sleep(OUTAGE_SECONDS)
                await asyncio.to_thread(backup.restore)
            await until_enforced(api, "True")

            async with becomes_a_gap(api):
                meter.kill9()
                await until_enforced(api, "Unknown")
                assert await metered.used(namespace) == {"pods": "1"}
                assert (await asyncio.to_thread(run_meter, "--uninstall", *flags)).returncode == 0
            assert await metered.used(namespace) == {"pods": "0"}


async def until_enforced(api: Api, status: str) -> None:
    async def has_status() -> bool:
        (quota,) = await api.items("Quota")
        return text_at(enforced_condition(quota), "status") == status

    await until(has_status, seconds=2 * TIMEOUT_SECONDS)
