"""Forty concurrent requests to two meter replicas compete for a quota that allows five. Exactly five succeed.

The meters use the real reservation lifetime, so the result doesn't depend on the speed of the machine.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

import pytest

from tests.helpers.clients.api import Answer, Api
from tests.helpers.etcd.inspection import current_revision, most_keys, running_etcd
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import (
    Metering,
    Team,
    a_definition,
    a_deployment,
    create_namespaces,
    create_pod,
    pods_in,
)
from tests.helpers.meter.process import MeterProcess
from tests.helpers.objects.builders import a_pod
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(1800)]

LIMIT = 5
WRITES = 40
MERGE = {"Content-Type": "application/merge-patch+json"}
APPLY = {"Content-Type": "application/apply-patch+yaml"}
SEATS = "example.com/seats"

Write = Callable[[], Awaitable[Answer]]


def sizes(small: int) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("rounds", [small, pytest.param(50, marks=pytest.mark.exhaustive)])


def places(team: Team, count: int = WRITES) -> list[tuple[str, str]]:
    """Returns names, each with one of the team's namespaces."""
    return [(f"n{n}", team.namespaces[n % len(team.namespaces)]) for n in range(count)]


async def patiently(write: Write) -> Answer:
    """Repeats a request that gets no verdict. On a busy machine, calls of the webhook time out."""
    answer = await write()
    for _ in range(10):
        if answer.status < 500:
            break
        answer = await write()
    return answer


async def race(writes: Sequence[Write]) -> list[int]:
    """Sends all requests at once, and returns the indexes of the five that must succeed."""
    answers = await asyncio.gather(*map(patiently, writes))
    refusals = [answer for answer in answers if answer.status >= 300]
    assert [refusal for refusal in refusals if "exceeded quota" not in refusal.message] == []
    assert len(answers) - len(refusals) == LIMIT
    return [index for index, answer in enumerate(answers) if answer.status < 300]


async def succeed(*writes: Write) -> None:
    answers = await asyncio.gather(*map(patiently, writes))
    assert [answer for answer in answers if answer.status >= 300] == []


def assert_all_took_part(replicas: Sequence[MeterProcess]) -> None:
    for replica in replicas:
        assert "quotaapi_meter_reviews_total{" in replica.request("GET", "/metrics")[1]


async def race_for_pods(team: Team, apis: Sequence[Api], rounds: int) -> None:
    """Spreads the creates over `apis`, of which the first reaches the server."""
    home = apis[0]
    for turn in range(rounds):
        # Every kube-apiserver gets every namespace, and is first in some round.
        entries = [
            (apis[(turn + n + n // len(team.namespaces)) % len(apis)], *place) for n, place in enumerate(places(team))
        ]
        won = await race([partial(create_pod, api, a_pod(name, ns)) for api, name, ns in entries])
        assert await home.used(team.namespaces[0], team.name) == {"pods": str(LIMIT)}
        for api, name, namespace in (entries[index] for index in won):
            await succeed(partial(api.request, "DELETE", f"{pods_in(namespace)}/{name}"))
        await team.until_used(home, {"pods": "0"})


@sizes(3)
async def test_exactly_five_pods_are_created(metering: Metering, api: Api, rounds: int) -> None:
    team = metering.team({"pods": str(LIMIT)}, namespaces=3)
    replicas = metering.start(replicas=2)
    metering.enforce(team.meter())

    await race_for_pods(team, [api], rounds)

    assert_all_took_part(replicas)


@pytest.fixture
def other_cluster(kube_bin: Path, tmp_path: Path) -> Iterator[RealCluster]:
    with running_etcd(tmp_path / "etcd") as etcd, RealCluster(kube_bin, tmp_path / "cluster", etcd.endpoint) as cluster:
        yield cluster


@sizes(2)
async def test_exactly_five_pods_are_created_in_two_clusters_of_which_one_has_two_kube_apiservers(
    cluster: RealCluster, other_cluster: RealCluster, metering: Metering, api: Api, rounds: int
) -> None:
    team = metering.team({"pods": str(LIMIT)}, namespaces=3)
    second_url = other_cluster.add_api_server()
    create_namespaces(team, other_cluster)
    at_home = f"--quota-kubeconfig={cluster.admin}"
    replicas = metering.start() + metering.start(at_home, "--cluster=other", kubeconfig=other_cluster.admin, replicas=2)
    metering.enforce(team.meter(), clusters=2)

    async with other_cluster.session() as first, other_cluster.session(second_url) as second:
        await race_for_pods(team, [api, Api(first), Api(second)], rounds)

    assert_all_took_part(replicas)


@sizes(1)
async def test_deployments_that_want_forty_pods_get_exactly_five(
    environment, metering: Metering, api: Api, rounds: int
) -> None:
    team = metering.team({"pods": str(LIMIT)}, namespaces=3)
    deployments = places(team, WRITES // LIMIT)
    environment.cluster.apply(*(a_deployment(*place) for place in deployments))
    metering.start(replicas=2)
    metering.enforce(team.meter())
    since = current_revision(environment.etcd_url)

    async def have_settled(wanted: int) -> bool:
        """Returns whether every ReplicaSet has its pods or was refused one, and the quota is used up."""
        every = (await api.request("GET", "/apis/apps/v1/replicasets")).body["items"]
        own = [replica_set for replica_set in every if replica_set["metadata"]["namespace"] in team.namespaces]
        done = [
            replica_set["status"]["replicas"]
            for replica_set in own
            if replica_set["spec"]["replicas"] == wanted
            and replica_set["status"].get("observedGeneration") == replica_set["metadata"]["generation"]
            and (replica_set["status"]["replicas"] == wanted or "exceeded quota" in str(replica_set["status"]))
        ]
        return len(done) == len(deployments) and sum(done) >= wanted

    for wanted in (LIMIT, 0) * rounds:
        scale = partial(api.request, "PATCH", body={"spec": {"replicas": wanted}}, headers=MERGE)
        paths = [f"/apis/apps/v1/namespaces/{ns}/deployments/{name}" for name, ns in deployments]
        await succeed(*(partial(scale, path) for path in paths))
        await until(partial(have_settled, wanted), seconds=180)
        await team.until_used(api, {"pods": str(wanted)})

    assert most_keys(environment.etcd_url, f"/kube/pods/{team.name}-", since) == LIMIT


class Flocks:
    """Writes a custom resource whose size is its price, in each way that the API has."""

    NAME = "flocks.example.com"

    def __init__(self, api: Api) -> None:
        self._request = api.request

    async def create(self, name: str, namespace: str, size: int) -> Answer:
        return await self._request("POST", self._path(namespace), self._flock(name, size))

    async def apply(self, name: str, namespace: str, size: int) -> Answer:
        path = f"{self._path(namespace)}/{name}?fieldManager=test&force=true"
        return await self._request("PATCH", path, self._flock(name, size), headers=APPLY)

    async def patch(self, name: str, namespace: str, size: int) -> Answer:
        path = f"{self._path(namespace)}/{name}"
        return await self._request("PATCH", path, {"spec": {"size": size}}, headers=MERGE)

    async def scale(self, name: str, namespace: str, size: int) -> Answer:
        path = f"{self._path(namespace)}/{name}/scale"
        return await self._request("PATCH", path, {"spec": {"replicas": size}}, headers=MERGE)

    async def delete(self, name: str, namespace: str) -> Answer:
        return await self._request("DELETE", f"{self._path(namespace)}/{name}")

    async def total_size(self) -> int:
        every = (await self._request("GET", "/apis/example.com/v1/flocks")).body["items"]
        return sum(obj["spec"]["size"] for obj in every)

    def _path(self, namespace: str) -> str:
        return f"/apis/example.com/v1/namespaces/{namespace}/flocks"

    def _flock(self, name: str, size: int) -> Object:
        kind = {"apiVersion": "example.com/v1", "kind": "Flock"}
        return {**kind, "metadata": {"name": name}, "spec": {"size": size}}


@pytest.fixture
def flocks(cluster: RealCluster, api: Api) -> Iterator[Flocks]:
    scale = {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}
    cluster.apply(a_definition("flocks", subresources={"scale": scale}))
    cluster.wait(lambda: cluster.kubectl("get", Flocks.NAME, check=False).returncode == 0)
    yield Flocks(api)
    cluster.kubectl("delete", "crd", Flocks.NAME)


@sizes(1)
async def test_a_custom_resource_gets_exactly_five_through_create_apply_patch_and_scale(
    flocks: Flocks, metering: Metering, api: Api, rounds: int
) -> None:
    team = metering.team({SEATS: str(LIMIT)}, namespaces=3)
    replicas = metering.start(replicas=2)
    charge = {"metrics": f'{{"{SEATS}": object.spec.size}}'}
    metering.enforce(team.meter(Flocks.NAME, charges=[charge]))
    every = places(team)

    async def race_through(door: Callable[..., Awaitable[Answer]], undo: Callable[..., Awaitable[Answer]]) -> None:
        won = await race([partial(door, *place, size=1) for place in every])
        assert await flocks.total_size() == LIMIT
        assert await api.used(team.namespaces[0], team.name) == {SEATS: str(LIMIT)}
        await succeed(*(partial(undo, *every[index]) for index in won))
        await team.until_used(api, {SEATS: "0"})

    for door in (flocks.create, flocks.apply) * rounds:
        await race_through(door, undo=flocks.delete)
    await succeed(*(partial(flocks.create, *place, size=0) for place in every))
    for door in (flocks.patch, flocks.apply, flocks.scale) * rounds:
        await race_through(door, undo=partial(door, size=0))

    assert_all_took_part(replicas)
