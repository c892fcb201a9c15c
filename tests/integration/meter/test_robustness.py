"""Outages, retries, backlogs and absurd objects: what must not make a meter the weakest part of its cluster.

The cluster is a fake. `tests/e2e/meter/test_robustness.py` has the cases that need real controllers or many pods.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from uuid import uuid4

import pytest
from aiohttp import web

from apis.meta.values import Object
from quotaapi.meter.installation.configuration import CONFIGURATIONS, NAME
from tests.helpers.clients.api import Answer
from tests.helpers.etcd.inspection import Backup
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.facts import mentions
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_core, a_meter, a_pod, a_quota
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

pytestmark = pytest.mark.slow

MERGE = {"Content-Type": "application/merge-patch+json"}
NAME_LABEL = "kubernetes.io/metadata.name"
WAIT = "is forbidden: exceeded quota:"
"""The words for which Tekton, Argo and Jenkins try again."""

READING: Object = {"charges": [{"metrics": "{'example.com/seats': 1}"}]}
"""With expressions, a Meter reads each object of a backlog before it charges it."""


class SlowCluster(FakeKubeApiserver):
    """A cluster that doesn't answer reads of pods in the `stalled` namespaces.

    As a result, a `READING` Meter cannot charge the objects that exist there.
    """

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.stalled: set[str] = set()

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.method == "GET":
            await until(lambda: all(f"/{namespace}/pods" not in request.path for namespace in self.stalled))
        return await super()._handle(request)


@pytest.fixture(scope="module")
def server(module_server: ServerProcess) -> ServerProcess:
    """Some tests kill it, and one restores its etcd."""
    return module_server


@pytest.fixture
def fake(tmp_path: Path) -> SlowCluster:
    return SlowCluster(tmp_path)


async def share(metered: MeteredCluster, limits: Mapping[str, str], *namespaces: str) -> None:
    """Creates the quota `shared` in the first namespace, for all of them."""
    quota = a_quota(name="shared", namespace=namespaces[0], scope="shared", metrics=limits)
    names = {"key": NAME_LABEL, "operator": "In", "values": [*namespaces]}
    quota["spec"]["namespaceSelector"] = {"matchExpressions": [names]}
    await metered.api.have(quota)


async def create_owned(metered: MeteredCluster, name: str, namespace: str, owner: str, **query: str) -> Answer:
    pod = a_pod(name, namespace)
    pod["metadata"]["ownerReferences"] = [{"kind": "ReplicaSet", "name": owner, "controller": True}]
    path = f"/api/v1/namespaces/{namespace}/pods"
    return await metered.kube.request("POST", path, pod, params=query)


async def test_under_ignore_an_outage_refuses_nothing_and_is_charged_afterwards(
    metered: MeteredCluster, server: ServerProcess
) -> None:
    team = await metered.namespace({"pods": "1"})
    meter = await metered.start_meter()
    await metered.enforce(failurePolicy="Ignore")
    assert (await metered.create_pod("fits", team)).status == 201
    assert WAIT in (await metered.create_pod("checked", team)).message

    server.kill9()
    try:
        without_server = await metered.create_pod("without-server", team)
        meter.kill9()
        without_meter = await metered.create_pod("without-meter", team)
    finally:
        await asyncio.to_thread(server.start)
    await asyncio.to_thread(meter.start)

    assert (without_server.status, without_meter.status) == (201, 201)
    assert mentions("".join(without_server.warnings), "failurePolicy", "Ignore")
    await metered.until_used(team, {"pods": "3"})


async def test_the_emergency_switch_admits_pods_while_the_server_is_down(
    metered: MeteredCluster, server: ServerProcess
) -> None:
    team = await metered.namespace({"pods": "1"})
    path = f"{CONFIGURATIONS}/{NAME}"
    meter = await metered.start_meter()
    await metered.enforce()

    async def switch(value: str) -> None:
        patch = {"metadata": {"annotations": {"quota.garden.sapcloud.io/emergency": value}}}
        assert (await metered.kube.request("PATCH", path, patch, headers=MERGE)).status == 200

    async def has_no_webhooks() -> bool:
        return not (await metered.kube.request("GET", path)).body.get("webhooks")

    server.kill9()
    try:
        await switch("true")  # A running meter removes the webhooks itself.
        await until(has_no_webhooks, seconds=30)
        assert [(await metered.create_pod(name, team)).status for name in "ab"] == [201, 201]
        meter.kill9()
    finally:
        await asyncio.to_thread(server.start)
    await asyncio.to_thread(meter.start)

    await metered.until_reason("EmergencySwitch")
    await metered.until_used(team, {"pods": "2"})
    assert await has_no_webhooks()
    _, metrics = await asyncio.to_thread(meter.request, "GET", "/metrics")
    assert "\nquotaapi_meter_emergency_switch 1" in metrics

    await switch("false")
    await metered.until_reason("EarlierWrites", "Charged")
    assert (await metered.create_pod("c", team)).status == 403


async def test_an_absurd_amount_or_a_failing_expression_makes_no_pod_free(metered: MeteredCluster) -> None:
    team = await metered.namespace({"requests.cpu": "8", "requests.memory": "1Gi", "cost": "1"})
    await metered.start_meter()
    charge = {"metrics": "{'cost': podResources(object.spec)['requests.memory'] * 2}"}
    await metered.enforce(action="Warn", charges=[charge])

    for name, requests in (("absurd", {"cpu": "64", "memory": "10E"}), ("failing", {"cpu": "32"})):
        path = f"/api/v1/namespaces/{team}/pods"
        assert (await metered.kube.request("POST", path, a_pod(name, team, requests))).status == 201

    largest = str(2**63 - 1)
    used = {"requests.cpu": "96", "requests.memory": largest, "cost": largest}
    await metered.until_used(team, used)


async def test_large_referenced_objects_set_prices_but_take_no_memory(metered: MeteredCluster) -> None:
    team = await metered.namespace({"example.com/size": "5"})
    meter = await metered.start_meter()
    configmaps = [{"apiVersion": "v1", "resource": "configmaps"}]
    await metered.enforce(
        references=[{"name": "plan", "resources": configmaps, "objectName": "object.metadata.name"}],
        charges=[{"metrics": "{'example.com/size': references.plan.size}"}],
    )
    path = f"/api/v1/namespaces/{team}/configmaps"
    before = meter.resident_bytes
    for number in range(20):  # Each takes 18 MB when it is decoded.
        plan = a_core("ConfigMap", f"web-{number}", team) | {"size": 3, "padding": [{}] * 250_000}
        assert (await metered.kube.request("POST", path, plan)).status == 201

    assert [(await metered.create_pod(f"web-{n}", team)).status for n in (19, 18)] == [201, 403]
    for size in ("4", "1"):
        await metered.kube.request("PATCH", f"{path}/web-19", {"size": size}, headers=MERGE)
        await metered.until_used(team, {"example.com/size": size})
    assert meter.resident_bytes - before < 200_000_000


async def test_retries_of_one_workload_reserve_quota_for_one_pod(metered: MeteredCluster) -> None:
    team, sibling = [await metered.namespace({"pods": "99"}) for _ in range(2)]
    await share(metered, {"pods": "8"}, team, sibling)
    await metered.start_meter()
    await metered.enforce()
    own = (await metered.kube.request("GET", f"{CONFIGURATIONS}/{NAME}")).body["webhooks"][0]
    unreachable = own | {
        "name": "veto.example.com",
        "clientConfig": {"url": f"https://127.0.0.1:{reserved_port(metered)}"},
        "namespaceSelector": {"matchLabels": {NAME_LABEL: team}},
    }
    veto = {"metadata": {"name": "veto"}, "webhooks": [unreachable]}
    assert (await metered.kube.request("POST", CONFIGURATIONS, veto)).status == 201

    first, *retries = [await create_owned(metered, f"web-{n}", team, "web") for n in range(9)]

    assert "veto" in first.message
    assert {answer.status for answer in retries} == {403}
    assert WAIT in retries[0].message
    assert mentions(retries[0].message, "web-0", "ReplicaSet web")
    # The meter admits a retry under the same name, and a dry run.
    assert "veto" in (await create_owned(metered, "web-0", team, "web")).message
    assert "veto" in (await create_owned(metered, "trial", team, "web", dryRun="All")).message
    # Pods that have been stored open the way for their siblings, even if all arrive at once.
    burst = (create_owned(metered, f"web-{n}", sibling, "web") for n in range(9))
    assert Counter(answer.status for answer in await asyncio.gather(*burst)) == {201: 7, 403: 2}


async def test_a_namespace_that_joins_stops_increases_on_its_quotas_until_it_is_charged(
    metered: MeteredCluster, fake: SlowCluster
) -> None:
    sibling, joining, stranger = [await metered.namespace({"pods": "99"}) for _ in range(3)]
    await share(metered, {"pods": "21"}, sibling, joining)
    # The selector of this child matches the stranger, too. That of its parent does not.
    await metered.api.have(
        a_quota(name="child", namespace=sibling, scope="shared", selects={}, parent=f"{joining}/quota")
    )
    path = f"/api/v1/namespaces/{joining}"
    labelled = {"metadata": {"labels": (await metered.kube.request("GET", path)).body["metadata"]["labels"]}}
    unlabelled = {"metadata": {"labels": {"metered": None}}}
    await metered.kube.request("PATCH", path, unlabelled, headers=MERGE)
    for number in range(20):
        await metered.create_pod(f"old-{number}", joining)
    await metered.start_meter("--reservation-timeout=1s")
    await metered.enforce(**READING)
    await metered.until_reason("Charged")

    fake.stalled.add(joining)
    await metered.kube.request("PATCH", path, labelled, headers=MERGE)

    await metered.until_reason("Charging")
    for refusal in await asyncio.gather(*(metered.create_pod("new", n) for n in (sibling, joining))):
        assert refusal.status == 403
        assert f"{WAIT} usage unknown" in refusal.message
    assert (await metered.create_pod("new", stranger)).status == 201
    await metered.delete_pod("new", stranger)
    await metered.until_no_claims(stranger)
    assert await metered.used(joining) == {"pods": "0"}

    fake.stalled.clear()
    await metered.until_reason("Charged")
    assert [(await metered.create_pod(name, sibling)).status for name in "ab"] == [201, 403]


async def test_a_steady_stream_of_new_pods_does_not_keep_a_meter_from_becoming_ready(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "9999"})
    await metered.start_meter()
    await metered.api.have(a_meter(action="Observe"))

    async with asyncio.TaskGroup() as tasks:
        ready = tasks.create_task(metered.until_reason("Charged"))
        while not ready.done():  # Without a webhook, each pod is uncharged until the next tick.
            await metered.create_pod(uuid4().hex, team)
            await asyncio.wait([ready], timeout=0.1)


async def test_without_expressions_a_backlog_is_charged_without_reads(
    metered: MeteredCluster, fake: SlowCluster
) -> None:
    team = await metered.namespace({"pods": "1"})
    for number in range(30):
        await metered.create_pod(f"old-{number}", team)
    fake.stalled.add(team)
    await metered.start_meter()

    await metered.api.have(a_meter(action="Observe"))

    await metered.until_used(team, {"pods": "30"})
    fake.stalled.clear()


async def test_under_ignore_a_backlog_refuses_nothing(metered: MeteredCluster, fake: SlowCluster) -> None:
    team = await metered.namespace({"pods": "1"})
    await metered.create_pod("old", team)
    fake.stalled.add(team)
    await metered.start_meter()
    await metered.api.have(a_meter(failurePolicy="Ignore", **READING))
    await metered.until_reason("Charging")

    answer = await metered.create_pod("new", team)

    assert answer.status == 201
    fake.stalled.clear()
    await metered.until_used(team, {"pods": "2"})


async def test_after_a_restore_of_the_server_a_full_quota_admits_nothing(
    metered: MeteredCluster, fake: SlowCluster, server: ServerProcess, module_etcd: EtcdProcess
) -> None:
    team = await metered.namespace({"pods": "3"})
    await metered.start_meter("--reservation-timeout=1s")
    await metered.enforce(**READING)
    await metered.until_reason("Charged")
    backup = await asyncio.to_thread(Backup, module_etcd)
    await until(lambda: is_admitted(metered, team))
    for name in "abc":
        assert (await metered.create_pod(name, team)).status == 201

    fake.stalled.add(team)
    server.kill9()
    await asyncio.to_thread(backup.restore)
    await asyncio.to_thread(server.start)

    assert await metered.used(team) == {"pods": "0"}
    assert not await is_admitted(metered, team)
    await metered.until_reason("Charging")
    assert f"{WAIT} usage unknown" in (await metered.create_pod("more", team)).message
    fake.stalled.clear()
    await metered.until_reason("Charged")
    assert await metered.used(team) == {"pods": "3"}


async def test_a_server_that_outlives_a_restore_admits_nothing_to_a_full_quota(
    metered: MeteredCluster, server: ServerProcess, module_etcd: EtcdProcess
) -> None:
    team = await metered.namespace({"pods": "3"})
    meter = await metered.start_meter()
    await metered.enforce()
    backup = await asyncio.to_thread(Backup, module_etcd)
    await until(lambda: is_admitted(metered, team))
    for name in "abc":
        assert (await metered.create_pod(name, team)).status == 201
    reservation = (await metered.api.items("QuotaClaim", team))[0]
    reservation["metadata"] = {"name": "next", "namespace": team, "finalizers": reservation["metadata"]["finalizers"]}

    async def has_reloaded() -> bool:
        quota = await metered.api.get("Quota", team, "quota")
        return quota.status == 200 and quota.body["status"]["used"] == {"pods": "0"}

    answers: list[Answer] = []

    async def is_decided() -> bool:
        """Tries the reservation. A server that is still reconnecting to etcd decides nothing."""
        answers.append(await metered.api.create(reservation))
        return "restored from a backup" in answers[-1].message or answers[-1].status < 500

    # The paused meter stands for one whose watch, at another replica, has not expired yet.
    meter.pause()
    try:
        await asyncio.to_thread(backup.restore)
        await until(has_reloaded)
        await until(is_decided)
    finally:
        meter.resume()

    assert answers[-1].status == 503
    await metered.until_used(team, {"pods": "3"})
    server.kill9()  # Later tests should not have to wait until it accepts reservations again.
    await asyncio.to_thread(server.start)


async def is_admitted(metered: MeteredCluster, namespace: str) -> bool:
    return (await metered.create_pod("trial", namespace, dry_run=True)).status == 201
