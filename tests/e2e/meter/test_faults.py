"""Each part is killed and paused while pods come and go. The tests have a cluster of their own."""

import asyncio
import os
import random
import signal
import sys
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import assert_exact, most_keys, running_etcd
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.environment import Served, served
from tests.helpers.kubernetes.metering import Metering, Team, pods_in
from tests.helpers.meter.process import MeterProcess
from tests.helpers.objects.builders import a_pod
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.exhaustive, pytest.mark.timeout(1800)]

LIMIT = 12
WRITERS = 4
RECOVERY_SECONDS = 300


@dataclass(frozen=True, slots=True)
class Stage:
    """A cluster and the server behind it, each with its own etcd."""

    cluster: RealCluster
    cluster_etcd: EtcdProcess
    server: Served
    server_etcd: EtcdProcess
    metering: Metering


@pytest.fixture
def stage(kube_bin: Path, tmp_path: Path) -> Iterator[Stage]:
    with (
        running_etcd(tmp_path / "cluster-etcd") as cluster_etcd,
        running_etcd(tmp_path / "server-etcd") as server_etcd,
        RealCluster(kube_bin, tmp_path / "cluster", cluster_etcd.endpoint) as cluster,
        served(cluster, tmp_path, server_etcd.endpoint) as environment,
        Metering(cluster, tmp_path) as metering,
    ):
        yield Stage(cluster, cluster_etcd, environment.server, server_etcd, metering)


@dataclass(frozen=True, slots=True)
class Part:
    """Processes that fail together. `restart` kills them with SIGKILL, and starts them again."""

    name: str
    pids: Callable[[], Sequence[int]]
    restart: Callable[[], object]

    async def pause(self, seconds: float) -> None:
        try:
            self._signal(signal.SIGSTOP)
            await asyncio.sleep(seconds)
        finally:
            self._signal(signal.SIGCONT)

    def _signal(self, signum: signal.Signals) -> None:
        for pid in self.pids():
            os.kill(pid, signum)


def parts_of(stage: Stage, meters: Sequence[MeterProcess]) -> list[Part]:
    def of_meters(name: str, some: Sequence[MeterProcess]) -> Part:
        def restart() -> None:
            for meter in some:
                meter.kill9()
            for meter in some:
                meter.launch()
            stage.cluster.wait(lambda: all(meter.is_ready() for meter in some), RECOVERY_SECONDS)

        return Part(name, lambda: [meter.pid for meter in some], restart)

    def of_etcd(name: str, etcd: EtcdProcess) -> Part:
        def restart() -> None:
            etcd.kill()
            etcd.start()

        return Part(name, lambda: [etcd.pid], restart)

    def restart_server() -> None:
        stage.server.kill9()
        stage.server.launch()
        stage.server.wait_ready(RECOVERY_SECONDS)

    def restart_api_server() -> None:
        stage.cluster.api_server.kill()
        stage.cluster.api_server.wait()
        stage.cluster.start_api_server()

    return [
        of_meters("one meter", meters[:1]),
        of_meters("both meters", meters),
        Part("the server", lambda: [stage.server.pid], restart_server),
        of_etcd("the server's etcd", stage.server_etcd),
        of_etcd("the cluster's etcd", stage.cluster_etcd),
        Part("kube-apiserver", lambda: [stage.cluster.api_server.pid], restart_api_server),
    ]


class Load:
    """Creates pods as fast as the quota allows, and deletes some to free up quota.

    Names are reused, so a new pod can run into the claim of an old one. `uncharged` contains the pods that
    were seen without a claim.
    """

    def __init__(self, api: Api, team: Team, deadline_seconds: int) -> None:
        self._api = api
        self._team = team
        self._query = {"timeout": f"{deadline_seconds}s"}
        self._random = random.Random(0)
        self._deleted: set[str] = set()
        self.is_stopped = False
        self.created = self.refused = self.failed = 0
        self.uncharged: set[tuple[str, str]] = set()

    async def run(self) -> None:
        steps = (*[self._create] * WRITERS, self._delete, self._check)
        async with asyncio.TaskGroup() as tasks:
            for step in steps:
                tasks.create_task(self._repeat(step))

    async def until_recovered(self) -> None:
        """Waits until pods are both created and refused again."""
        created = self.created + WRITERS
        refused = self.refused
        await until(lambda: self.created > created and self.refused > refused, seconds=RECOVERY_SECONDS)

    def report(self, event: str) -> None:
        counts = f"{self.created} created, {self.refused} refused, {self.failed} failed"
        sys.stdout.write(f"{time.strftime('%X')} {event}: {counts}\n")

    async def pods(self) -> dict[str, tuple[str, str]]:
        """Returns the namespace and name of each pod by its uid."""
        found = (pod["metadata"] for pod in await self._list("/api/v1/pods"))
        return {metadata["uid"]: (metadata["namespace"], metadata["name"]) for metadata in found}

    async def _repeat(self, step: Callable[[], Awaitable[None]]) -> None:
        while not self.is_stopped:
            # ValueError: kube-apiserver answers in plain text while the server is down.
            with suppress(*Api.CLIENT_ERRORS, ConnectionError, ValueError):
                await step()
            await asyncio.sleep(self._random.uniform(0, 0.1))  # leaves some CPU to the servers

    async def _create(self) -> None:
        namespace = self._random.choice(self._team.namespaces)
        pod = a_pod(f"pod-{self._random.randrange(10 * LIMIT)}", namespace)
        answer = await self._api.request("POST", pods_in(namespace), pod, params=self._query)
        self.created += answer.status == 201
        self.refused += "exceeded quota" in answer.message
        self.failed += answer.status >= 500

    async def _delete(self) -> None:
        # The quota fills first. Some pods always stay, so that there is something to get wrong in the end.
        if self.refused and len(pods := [*(await self.pods()).values()]) > LIMIT // 4:
            namespace, name = self._random.choice(pods)
            answer = await self._api.request("DELETE", f"{pods_in(namespace)}/{name}")
            if answer.status == 200:
                self._deleted.add(answer.body["metadata"]["uid"])
            await asyncio.sleep(0.1)  # slower than the creates, so that the quota fills

    async def _check(self) -> None:
        """Looks for a pod that exists before and after the claims are listed, but has none."""
        before = await self.pods()
        refs = [claim["spec"]["objectRef"] for claim in await self._list(f"{GROUP_PATH}/quotaclaims")]
        # After a pause, kube-apiserver's etcd client can repeat a create that has succeeded. A deleted pod then
        # returns with its old uid, without passing admission.
        lasting = {before[uid] for uid in before.keys() & (await self.pods()).keys() if uid not in self._deleted}
        self.uncharged |= lasting - {(ref["namespace"], ref["name"]) for ref in refs}

    async def _list(self, path: str) -> list[Object]:
        answer = await self._api.request("GET", path)
        if answer.status != 200:
            raise ConnectionError(answer)
        return list(answer.body["items"])


@dataclass(frozen=True, slots=True)
class Size:
    """Times in seconds. A short reservation needs requests with a deadline that is shorter in proportion."""

    reservation: int
    deadline: int
    pause: float
    quiet: int


SMALL = Size(reservation=6, deadline=4, pause=0.5, quiet=120)
FULL = Size(reservation=45, deadline=34, pause=50, quiet=60)


@pytest.mark.parametrize("size", [SMALL, FULL], ids=["small", "full"])
async def test_no_crash_or_pause_lets_more_pods_exist_than_the_limit(stage: Stage, size: Size) -> None:
    team = stage.metering.team({"pods": str(LIMIT)}, namespaces=3)
    meters = stage.metering.start(f"--reservation-timeout={size.reservation}s", replicas=2)
    stage.metering.enforce(team.meter())

    async with stage.cluster.session() as session:
        load = Load(api := Api(session), team, size.deadline)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(load.run())
            for part in parts_of(stage, meters):
                await load.until_recovered()
                load.report(f"pausing {part.name}")
                await part.pause(size.pause)
                await load.until_recovered()
                load.report(f"killing {part.name}")
                await asyncio.to_thread(part.restart)
            await load.until_recovered()
            load.is_stopped = True

        load.report("quiet")
        existing = len(await load.pods())
        await team.until_used(api, {"pods": str(existing)}, size.quiet)
        assert len(await load.pods()) == existing > 0
        load.report(f"used equals the {existing} pods that exist")

    assert most_keys(stage.cluster_etcd.endpoint, "/kube/pods/", since=1) <= LIMIT
    assert load.uncharged == set()
    assert_exact(stage.server_etcd.endpoint)
