"""Restores and outages of a real etcd under a real server. The meter runs in the test's process."""

import asyncio
import os
import signal
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import cast
from uuid import uuid4

import pytest

from apis.meta.values import Object
from quotaapi.cli.meter.preflight import connect
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.listing import FIRST_PAGE_OBJECTS
from quotaapi.meter.service import MeterService
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.webhook import handler
from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import Backup
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import etcd_stack
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.connection import Connection
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.builders import a_core, a_meter, a_metered_cluster, a_pod
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.slow

MERGE = {"Content-Type": "application/merge-patch+json"}
VOLUMES = "persistentvolumeclaims"
WATCH_SECONDS = 3


def an_object(resource: str, name: str, namespace: str, size: str) -> Object:
    if resource == VOLUMES:
        return a_core("PersistentVolumeClaim", name, namespace, spec={"resources": {"requests": {"storage": size}}})
    return a_pod(name, namespace, {"cpu": size})


class Installation:
    """An etcd, a server, a cluster and a meter. The cluster has no webhook, so tests call `review` instead."""

    def __init__(self, etcd: EtcdProcess, directory: Path, stack: AsyncExitStack) -> None:
        self.etcd = etcd
        self._directory = directory
        self._stack = stack

    async def start(self, fake: FakeKubeApiserver) -> None:
        api, client = await self._start_server("first")
        kube = Api(await self._stack.enter_async_context(fake.serving()))
        self.metered = MeteredCluster(kube, api, self._directory)
        self.hub = Connection(client)
        cluster = await connect(self._stack, fake.kubeconfig)
        self.meter = MeterService(cluster, cast("KubeClient", self.hub), MeterSettings("east"))

    async def _start_server(self, name: str) -> tuple[Api, KubeClient]:
        self.server = ServerProcess(self._directory / name, etcd_servers=self.etcd.endpoint)
        self._stack.callback(self.server.kill9)
        await asyncio.to_thread(self.server.start)
        api = Api(await self._stack.enter_async_context(self.server.client()))
        return api, await connect(self._stack, self.server.data_dir / "admin.kubeconfig")

    async def start_meter(self, resource: str = "pods", **spec: object) -> None:
        """Starts the meter, with enough objects of another team that a list of their claims takes two pages."""
        self.resource = resource
        count = FIRST_PAGE_OBJECTS + 1
        limits = {f"count/{resource}": str(count)}
        others = await self.metered.namespace(limits)
        for number in range(count):
            await self.create(an_object(resource, f"other-{number}", others, "1"))
        await self.metered.api.have(a_meter(resource, namespaceSelector={}, **spec), a_metered_cluster())
        running = asyncio.ensure_future(self.meter.run())
        self._stack.push_async_callback(asyncio.wait, [running])
        self._stack.callback(running.cancel)
        await self.until_used(others, limits)

    async def create(self, obj: Object) -> None:
        path = f"/api/v1/namespaces/{obj['metadata']['namespace']}/{self.resource}"
        assert (await self.metered.kube.request("POST", path, obj)).status == 201

    async def until_used(self, team: str, used: dict[str, str]) -> None:
        """Waits until a team's quota has this usage, and the meter has nothing left to do."""
        await self.metered.until_used(team, used)
        await until(lambda: not any(self.meter.inventories[self.resource].changes.dirty()))

    async def review(self, team: str) -> int:
        """Asks the webhook about a new object of size 1, and returns the status code."""
        obj = an_object(self.resource, uuid4().hex, team, "1")
        obj["metadata"]["uid"] = str(uuid4())
        resource = {"version": "v1", "resource": self.resource}
        request = {"uid": "1", "resource": resource, "operation": "CREATE", "object": obj}
        response = (await self.meter.review({"request": request}))["response"]
        return 201 if response["allowed"] else int(response["status"]["code"])

    def hold_later_pages(self) -> None:
        self.hub.holds = lambda _path, query: "continue" in query

    async def until_writable(self) -> None:
        async def is_writable() -> bool:
            patch = {"metadata": {"labels": {"probe": uuid4().hex}}}
            answer = await self.metered.api.request("PATCH", f"meters/{self.resource}", patch, headers=MERGE)
            return answer.status == 200

        await until(is_writable)

    async def back_up(self) -> Backup:
        backup = await asyncio.to_thread(Backup, self.etcd)
        await self.until_writable()
        return backup

    async def restore(self, backup: Backup) -> None:
        """Restores etcd, lets it pass its old revision, and sends all new requests to a server that starts then."""
        async with etcd_stack(self.etcd.endpoint) as stack:
            old_revision = await stack.store.current_revision()
        await asyncio.to_thread(backup.restore)
        async with etcd_stack(self.etcd.endpoint) as stack:
            while await stack.store.write_progress_key() <= old_revision:
                pass
        self.metered.api, self.hub.client = await self._start_server("successor")

    async def restore_behind_frozen_server(self, backup: Backup) -> None:
        """Freezes the server that has the meter's watches during a restore, and until those are due to end."""
        frozen = self.server
        os.kill(frozen.pid, signal.SIGSTOP)
        await asyncio.gather(self.restore(backup), asyncio.sleep(WATCH_SECONDS))
        os.kill(frozen.pid, signal.SIGCONT)


@pytest.fixture
async def installation(
    fake: FakeKubeApiserver, own_etcd: EtcdProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Installation]:
    monkeypatch.setattr("quotaapi.kube.informer.WATCH_SECONDS", WATCH_SECONDS)
    # However slow the machine is, no watch ends late, and no review times out.
    monkeypatch.setattr("quotaapi.kube.api_client.WATCH_GRACE_SECONDS", 600)
    monkeypatch.setattr("quotaapi.kube.informer.MAX_BOOKMARK_AGE_SECONDS", 600)
    monkeypatch.setattr(handler, "DEADLINE_SECONDS", 60)
    monkeypatch.setattr(handler, "MAX_WAIT_SECONDS", 15)
    async with AsyncExitStack() as stack:
        installation = Installation(own_etcd, tmp_path, stack)
        await installation.start(fake)
        yield installation


@pytest.mark.parametrize(("resource", "metric"), [("pods", "requests.cpu"), (VOLUMES, "requests.storage")])
async def test_growth_that_a_restore_has_undone_counts_before_the_list_ends(
    installation: Installation, resource: str, metric: str
) -> None:
    metered = installation.metered
    team = await metered.namespace({metric: "8"})
    await installation.start_meter(resource)
    await installation.create(an_object(resource, "grows", team, "1"))
    await installation.until_used(team, {metric: "1"})
    backup = await installation.back_up()
    grown = an_object(resource, "grows", team, "8")
    await metered.kube.request("PATCH", f"/api/v1/namespaces/{team}/{resource}/grows", grown, headers=MERGE)
    await installation.until_used(team, {metric: "8"})

    installation.server.kill9()
    installation.hold_later_pages()
    await installation.restore(backup)
    await until(lambda: installation.hub.held)

    assert await installation.review(team) == 403
    await metered.until_used(team, {metric: "8"})


async def test_a_price_that_a_restore_has_undone_no_longer_applies(installation: Installation) -> None:
    metered = installation.metered
    team = await metered.namespace({"cost": "100"})
    await installation.start_meter(prices=[{"metric": "requests.cpu", "perHour": "5"}])
    backup = await installation.back_up()
    raised = {"spec": {"prices": [{"metric": "requests.cpu", "perHour": "9"}]}}
    await metered.api.request("PATCH", "meters/pods", raised, headers=MERGE)
    await metered.create_pod("web", team)
    await installation.until_used(team, {"cost": "9"})

    await installation.restore_behind_frozen_server(backup)

    await metered.until_used(team, {"cost": "5"})


async def test_a_claim_that_a_restore_has_brought_back_is_released(installation: Installation) -> None:
    metered = installation.metered
    team = await metered.namespace({"pods": "1"})
    await installation.start_meter()
    await metered.create_pod("web", team)
    await installation.until_used(team, {"pods": "1"})
    backup = await installation.back_up()
    await metered.delete_pod("web", team)
    await installation.until_used(team, {"pods": "0"})

    await installation.restore_behind_frozen_server(backup)

    await metered.until_used(team, {"pods": "0"})


@pytest.mark.parametrize("seconds", [5, pytest.param(60, marks=pytest.mark.exhaustive)])
async def test_an_outage_of_etcd_breaks_no_watch_and_the_next_list_refuses_nothing(
    installation: Installation, seconds: int
) -> None:
    team = await installation.metered.namespace({"pods": "3"})
    await installation.start_meter()
    hub = installation.hub
    await until(lambda: "BOOKMARK" in hub.watch_ends)

    installation.etcd.kill()
    installation.hold_later_pages()
    claims = installation.meter.inventories["pods"].claims
    await asyncio.gather(asyncio.sleep(seconds), until(lambda: not claims.is_verified))
    await asyncio.to_thread(installation.etcd.start)
    await installation.until_writable()

    assert [await installation.review(team) for _ in range(4)] == [201, 201, 201, 403]
    assert not {"broken", "ERROR"}.intersection(hub.watch_ends)
