"""What the bill says after a real meter's troubles. The test moves the server's clock between the heartbeats."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch

import pytest

from apis.meta.types.times import parse_rfc3339
from apis.meta.values import Object
from storage.etcd import wire
from tests.helpers.etcd.filling import call
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.fakes.kube_apiserver import Failure, Key
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.process import MeterProcess
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule, a_webhook_configuration
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

pytestmark = [pytest.mark.integration, pytest.mark.slow]

START = datetime(2090, 12, 1, tzinfo=UTC)
CLAIMS = a_rule(resources=["quotaclaims", "quotaclaims/status"], operations=["*"])


@dataclass
class Scene:
    """A meter with one pod in the namespace `team`, and another in `bystander`."""

    metered: MeteredCluster
    clock: SetClock
    server: ServerProcess
    meter: MeterProcess
    team: str
    bystander: str

    async def record(self) -> Object:
        """Returns the stored heartbeat, or an empty one if none is expected."""
        key = wire.b64(b"/registry/.heartbeats/clusters/pods/local").decode()
        pairs = (await call(self.server.etcd_servers, "kv/range", {"key": key})).get("kvs")
        return wire.decode(wire.value_of(pairs[0]).splitlines()[1]) if pairs else {}

    async def until_heard(self, *delayed: str) -> None:
        """Waits until the server has stored a heartbeat at the current time, with no other delays than these."""

        async def is_heard() -> bool:
            record = await self.record()
            is_current = bool(record) and parse_rfc3339(record.get("heard", record["time"])) == self.clock.now
            return is_current and set(record.get("delayed", ())) <= set(delayed)

        await until(is_heard)

    async def run(self, minutes: int, *delayed: str) -> None:
        for _ in range(minutes):
            self.clock.set(self.clock.now + timedelta(minutes=1))
            await self.until_heard(*delayed)

    async def gap_minutes(self, namespace: str) -> list[float]:
        """Returns the duration of each gap on a namespace's bill."""
        (bill,) = (await self.metered.api.request("GET", f"namespaces/{namespace}/bills")).body["items"]
        gaps = bill.get("gaps", ())
        assert all((gap["cluster"], gap["meters"]) == ("local", ["pods"]) for gap in gaps)
        return [
            (parse_rfc3339(gap["endTime"]) - parse_rfc3339(gap["startTime"])) / timedelta(minutes=1) for gap in gaps
        ]


@pytest.fixture
def clock(tmp_path: Path) -> SetClock:
    return SetClock(tmp_path / "now", START)


@pytest.fixture
def folder(tmp_path: Path) -> AdmissionFolder:
    return AdmissionFolder(tmp_path / "admission")


@pytest.fixture
def server(tmp_path: Path, clock: SetClock, folder: AdmissionFolder) -> Iterator[ServerProcess]:
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        clock.server(tmp_path / "data", etcd.endpoint, arguments=folder.arguments) as process,
    ):
        yield process


@pytest.fixture
async def scene(metered: MeteredCluster, clock: SetClock, server: ServerProcess, monkeypatch) -> Scene:
    monkeypatch.setattr("tests.helpers.meter.process.COMMAND", ("-m", "tests.helpers.meter.frequent_heartbeats"))
    team, bystander = [await metered.namespace({"pods": "5"}) for _ in range(2)]
    for namespace in (team, bystander):
        await metered.create_pod("web", namespace)
    meter = await metered.start_meter()
    await metered.enforce(action="Observe")
    made = Scene(metered, clock, server, meter, team, bystander)
    await made.until_heard()
    return made


async def test_a_rolling_upgrade_and_an_idle_hour_leave_no_gap(scene: Scene) -> None:
    await asyncio.gather(scene.metered.start_meter(), scene.run(3))
    await asyncio.to_thread(scene.meter.stop)
    await scene.run(60)

    assert await scene.gap_minutes(scene.team) == []


async def test_a_webhook_that_is_down_leaves_a_gap_in_its_namespace(scene: Scene, folder: AdmissionFolder) -> None:
    selector = {"matchLabels": {"kubernetes.io/metadata.name": scene.team}}
    webhook = a_webhook_configuration(rules=[CLAIMS], namespaceSelector=selector)
    await asyncio.to_thread(folder.load, scene.server, webhook)
    await scene.metered.delete_pod("web", scene.team)
    await until(lambda: "cannot reconcile" in scene.meter.log())
    await scene.run(2, scene.team)
    await asyncio.to_thread(folder.load, scene.server)
    await scene.until_heard()

    assert await scene.gap_minutes(scene.team) == [2]
    assert await scene.gap_minutes(scene.bystander) == []


async def test_an_uncounted_pod_leaves_one_gap_despite_a_restart(scene: Scene, folder: AdmissionFolder) -> None:
    policy = a_policy(matchConstraints={"resourceRules": [CLAIMS]})
    await asyncio.to_thread(folder.load, scene.server, policy, a_policy_binding())
    await scene.metered.create_pod("odd", scene.team)
    await scene.metered.until_reason("NotCharged")
    await scene.run(1, scene.team)
    scene.meter.kill9()
    await scene.metered.start_meter()
    await scene.run(9, scene.team)
    await asyncio.to_thread(folder.load, scene.server)
    await scene.until_heard()

    assert await scene.gap_minutes(scene.team) == [10]
    assert await scene.gap_minutes(scene.bystander) == []


async def test_a_broken_meter_leaves_a_gap_in_the_namespaces_that_it_selects(scene: Scene, fake) -> None:
    list_objects = fake._list

    def refuse_pods(selection: Key, fields: object) -> object:
        if selection.plural == "pods":
            raise Failure(403, "Forbidden", "the meter's role is gone")
        return list_objects(selection, fields)

    with patch.object(fake, "_list", refuse_pods):
        scene.meter.kill9()
        await scene.metered.start_meter()
        await scene.run(3, scene.team, scene.bystander)
    await scene.until_heard()

    assert await scene.gap_minutes(scene.team) == [3]
    assert await scene.gap_minutes("unmetered") == []


@pytest.mark.parametrize("path", ["meters/pods", "meteredclusters/local"])
async def test_deleting_an_object_and_creating_it_again_leaves_a_gap(scene: Scene, path: str) -> None:
    api = scene.metered.api

    async def is_retired() -> bool:
        return not await scene.record()

    stored = (await api.request("GET", path)).body
    await api.request("DELETE", path)
    await until(is_retired)
    scene.clock.set(START + timedelta(seconds=100))
    assert await scene.gap_minutes(scene.team) == []

    await api.have(stored | {"metadata": {"name": stored["metadata"]["name"]}, "status": {}})
    await scene.until_heard()

    assert await scene.gap_minutes(scene.team) == [100 / 60]
