"""A namespace that fails open loses no pod during an outage, and its neighbor exceeds no limit."""

import asyncio
import shlex
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from apis.garden.v1beta1.common.fields import enforced_condition
from apis.meta.unstructured import text_at
from tests.helpers.clients.api import Answer, Api
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import served
from tests.helpers.kubernetes.metering import Metering, Team, create_pod
from tests.helpers.objects.builders import a_meter, a_pod
from tests.helpers.server.process import paused
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


@pytest.fixture
def server_etcd(tmp_path: Path) -> Iterator[EtcdProcess]:
    with running_etcd(tmp_path / "server-etcd") as etcd:
        yield etcd


@pytest.fixture
def cluster(kube_bin: Path, tmp_path: Path, server_etcd: EtcdProcess) -> Iterator[RealCluster]:
    """A cluster that doesn't share its etcd with the server."""
    with (
        running_etcd(tmp_path / "cluster-etcd") as etcd,
        RealCluster(kube_bin, tmp_path / "cluster", etcd.endpoint) as started,
        served(started, tmp_path, server_etcd.endpoint),
    ):
        yield started


@pytest.fixture
def metering(cluster: RealCluster, tmp_path: Path) -> Iterator[Metering]:
    with closing(Metering(cluster, tmp_path)) as started:
        yield started


async def create(api: Api, team: Team, name: str) -> Answer:
    return await create_pod(api, a_pod(name, team.namespaces[0]))


async def test_only_the_labelled_namespace_is_admitted_during_outages(cluster, server_etcd, metering, api) -> None:
    shop = metering.team({"pods": "1"})
    training = metering.team({"pods": "1"})

    async def create_in_both(name: str) -> list[int]:
        return [answer.status for answer in await asyncio.gather(create(api, shop, name), create(api, training, name))]

    _, *label = shlex.split(example("docs/tasks/meter.md", "fail-open").replace("shop", shop.namespaces[0]))
    cluster.kubectl(*label)
    (meter,) = metering.start("--reservation-timeout=5s")
    metering.enforce(a_meter("pods", namespaceSelector={"matchExpressions": [{"key": "team", "operator": "Exists"}]}))
    cluster.wait(lambda: text_at(enforced_condition(shop.quota()), "reason") == "FailsOpen")
    cluster.wait(lambda: text_at(enforced_condition(training.quota()), "reason") == "Metered")
    assert await create_in_both("first") == [201, 201]
    assert await create_in_both("too-many") == [403, 403]

    with paused(server_etcd.pid):
        assert await create_in_both("without-etcd") == [201, 503]
        await until(lambda: "requests that fail open are not checked" in meter.log())
        async with asyncio.TaskGroup() as tasks:
            waiting = tasks.create_task(create(api, training, "waits"))
            for name in ("quick-1", "quick-2"):
                answer = await create(api, shop, name)
                assert (answer.status, len(answer.warnings)) == (201, 1)
            assert not waiting.done()
        assert waiting.result().status == 503
    await shop.until_used(api, {"pods": "4"})

    with paused(meter.pid):
        assert await create_in_both("without-meter") == [201, 500]
    await shop.until_used(api, {"pods": "5"})

    await until(lambda: "available again" in meter.log())
    assert await create_in_both("too-many") == [403, 403]
    await training.until_used(api, {"pods": "1"})
