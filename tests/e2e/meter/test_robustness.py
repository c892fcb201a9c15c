"""Slow start with the real ReplicaSet controller, backlogs under load, restores, and the webhook of a skipped Meter."""

import asyncio
from collections import Counter
from pathlib import Path

import pytest

from apis.garden.v1beta1.metering.meter_status import ready_condition
from tests.helpers.clients.api import Answer, Api
from tests.helpers.etcd.inspection import Backup, running_etcd
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.environment import served
from tests.helpers.kubernetes.metering import Metering, a_deployment, create_pod
from tests.helpers.objects.builders import a_core, a_meter, a_pod, restored
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

GPU = "nvidia.com/gpu"
WAIT = "is forbidden: exceeded quota:"


def with_gpu(spec: Object) -> None:
    spec["containers"][0]["resources"] = {"limits": {GPU: "1"}}


async def failures(api: Api, namespace: str) -> list[str]:
    """Returns the messages of the events in which a controller reports a refused create."""
    events = (await api.request("GET", f"/api/v1/namespaces/{namespace}/events")).body["items"]
    return [event["message"] for event in events if event["reason"] == "FailedCreate"]


async def create_pods(api: Api, namespace: str, prefix: str, count: int) -> list[Answer]:
    pods = (a_pod(f"{prefix}-{number}", namespace) for number in range(count))
    return await asyncio.gather(*(create_pod(api, pod) for pod in pods))


async def is_ready(api: Api) -> bool:
    meter = (await api.request("GET", "meters/pods")).body
    return bool(ready_condition(meter["status"])["status"] == "True")


async def test_a_deployment_that_a_resource_quota_refuses_leaves_quota_for_its_siblings(
    cluster: RealCluster, metering: Metering, api: Api
) -> None:
    team = metering.team({f"requests.{GPU}": "8"}, namespaces=2)
    stuck, sibling = team.namespaces
    cluster.apply(a_core("ResourceQuota", "none", stuck, spec={"hard": {"pods": "0"}}))
    cluster.wait(lambda: cluster.get("resourcequota", "none", "-n", stuck)["status"].get("hard"))
    replicas = metering.start("--reservation-timeout=1h", replicas=2)
    metering.enforce(team.meter())
    deployment = a_deployment("train", stuck, replicas=1)
    with_gpu(deployment["spec"]["template"]["spec"])

    def reviews() -> int:
        lines = (line for replica in replicas for line in replica.request("GET", "/metrics")[1].splitlines())
        counts = (line.split()[-1] for line in lines if line.startswith("quotaapi_meter_reviews_total"))
        return sum(int(float(count)) for count in counts)

    cluster.apply(deployment)
    await until(lambda: reviews() >= 10, seconds=120)

    for number in range(6):
        pod = a_pod(f"gpu-{number}", sibling)
        with_gpu(pod["spec"])
        assert (await create_pod(api, pod)).status == 201
    assert "was refused by something else" in "".join(await failures(api, stuck))


async def test_a_refused_pod_of_a_virtual_cluster_holds_back_only_its_retries(
    cluster: RealCluster, metering: Metering, api: Api
) -> None:
    team = metering.team({"pods": "9"})
    (here,) = team.namespaces
    cluster.apply(
        a_core("ResourceQuota", "cpu", here, spec={"hard": {"requests.cpu": "1"}}),
        a_core("Service", "vcluster", here, spec={"clusterIP": "None"}),
    )
    cluster.wait(lambda: cluster.get("resourcequota", "cpu", "-n", here)["status"].get("hard"))
    uid = cluster.get("service", "vcluster", "-n", here)["metadata"]["uid"]
    owner = {"apiVersion": "v1", "kind": "Service", "name": "vcluster", "uid": uid}
    metering.start("--reservation-timeout=1h")
    metering.enforce(team.meter())

    async def create(name: str, **requests: str) -> Answer:
        pod = a_pod(name, here, requests)
        pod["metadata"]["ownerReferences"] = [owner | {"controller": True}]
        return await create_pod(api, pod)

    assert "must specify requests.cpu" in (await create("db-0")).message
    assert f"{WAIT} too many pending creates" in (await create("db-1")).message
    assert (await create("web-1", cpu="100m")).status == 201


async def test_a_deployment_of_200_replicas_that_fit_starts_without_a_refusal(
    cluster: RealCluster, metering: Metering, api: Api
) -> None:
    team = metering.team({"pods": "200"})
    (here,) = team.namespaces
    replicas = metering.start(replicas=2)
    metering.enforce(team.meter())

    cluster.apply(a_deployment("web", here, replicas=200))

    async def is_complete() -> bool:
        deployment = await api.request("GET", f"/apis/apps/v1/namespaces/{here}/deployments/web")
        return bool(deployment.body["status"].get("replicas") == 200)

    await until(is_complete, seconds=300)
    assert await failures(api, here) == []
    for replica in replicas:
        assert 'result="refused"' not in replica.request("GET", "/metrics")[1]


async def test_a_namespace_that_joins_with_many_pods_takes_no_quota_over_its_limit(
    cluster: RealCluster, metering: Metering, api: Api
) -> None:
    team = metering.team({"pods": "310"}, namespaces=2)
    sibling, joining = team.namespaces
    assert {answer.status for answer in await create_pods(api, joining, "old", 300)} == {201}
    metering.start("--reservation-timeout=5s")
    cluster.kubectl("label", "namespace", sibling, f"metered={team.name}")
    cluster.apply(a_meter(namespaceSelector={"matchLabels": {"metered": team.name}}))
    metering.wait_ready("pods")

    async def is_charged(pods: int) -> bool:
        return int((await api.used(sibling, team.name))["pods"]) >= pods

    await asyncio.to_thread(cluster.kubectl, "label", "namespace", joining, f"metered={team.name}")
    # The backlog may end before the Meter's status shows it.
    await until(lambda: is_charged(1))
    answers = await create_pods(api, sibling, "early", 50)
    await until(lambda: is_charged(300), seconds=300)
    await until(lambda: is_ready(api))
    answers += await create_pods(api, sibling, "late", 11)

    assert Counter(answer.status for answer in answers) == {201: 10, 403: 51}
    assert all(WAIT in answer.message for answer in answers if answer.status == 403)


async def test_a_full_quota_admits_nothing_after_a_restore_of_the_servers_etcd(kube_bin: Path, tmp_path: Path) -> None:
    with (
        running_etcd(tmp_path / "cluster-etcd") as cluster_etcd,
        running_etcd(tmp_path / "server-etcd") as server_etcd,
        RealCluster(kube_bin, tmp_path / "cluster", cluster_etcd.endpoint) as cluster,
        served(cluster, tmp_path, server_etcd.endpoint) as environment,
        Metering(cluster, tmp_path) as metering,
    ):
        team = metering.team({"pods": "20"})
        (here,) = team.namespaces
        metering.start("--reservation-timeout=5s")
        cluster.apply(team.meter())
        metering.wait_ready("pods")
        backup = Backup(server_etcd)
        async with cluster.session() as session:
            api = Api(session)
            names = (f"pod-{number}" for number in range(10**6))

            async def is_full() -> bool:
                answer = await create_pod(api, a_pod(next(names), here))
                return "used: pods=20, limited: pods=20" in answer.message

            await until(is_full, seconds=120)
            environment.server.kill9()
            backup.restore()
            environment.server.launch()

            await until(is_full, seconds=300)

        assert len(cluster.get("pods", "-n", here)["items"]) == 20


def test_a_skipped_meter_of_a_cluster_scoped_resource_refuses_nothing_while_no_meter_runs(
    cluster: RealCluster, metering: Metering
) -> None:
    team = metering.team({"pods": "1"})
    (meter,) = metering.start()
    metering.enforce(team.meter("priorityclasses.scheduling.k8s.io"), team.meter())

    meter.kill9()

    cluster.kubectl("create", "priorityclass", "trial", "--value=1", "--dry-run=server")


async def test_a_namespace_that_is_restored_under_another_name_counts_once_and_can_be_deleted(
    cluster: RealCluster, metering: Metering, api: Api
) -> None:
    metric = f"requests.{GPU}"
    team = metering.team({metric: "16"}, namespaces=2)
    shop, copy = team.namespaces
    metering.start()
    metering.enforce(team.meter())
    pod = a_pod("train", shop)
    pod["spec"]["containers"][0]["resources"] = {"limits": {GPU: "4"}}
    stored = (await create_pod(api, pod)).body
    (claim,) = await api.items("QuotaClaim", shop)

    await api.create(restored(claim, copy))
    assert (await create_pod(api, restored(stored, copy))).status == 201

    claims = await api.items("QuotaClaim", copy)
    assert [found["status"]["charged"][metric] for found in claims] == ["4"]
    assert claim["metadata"]["labels"] == {"velero.io/exclude-from-backup": "true"}
    cluster.kubectl("delete", "namespace", copy, "--timeout=100s")
    await team.until_used(api, {metric: "4"})
