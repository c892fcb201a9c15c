"""A meter's claims name the workload and the labels of their objects."""

from apis.meta.values import Object
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.builders import a_core, a_pod
from tests.helpers.waiting import until


async def test_groups_follow_owners_and_labels_whatever_tenants_write(metered: MeteredCluster) -> None:
    team = await metered.namespace({"requests.cpu": "10"})
    await metered.start_meter()
    await metered.enforce(labels=["example.com/team"])
    for name, kind, owner, labels in (
        ("web-1", "ReplicaSet", "web-5d4f", {"pod-template-hash": "5d4f", "example.com/team": "a"}),
        ("web-2", "ReplicaSet", "web-77c8", {"pod-template-hash": "77c8", "example.com/team": "b"}),
        ("odd", "K" * 999, "\x1b/" + "n" * 999, {"private": "yes"}),
    ):
        pod = a_pod(name, team, {"cpu": "1"})
        reference = {"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": name, "controller": True}
        pod["metadata"] |= {"labels": labels, "ownerReferences": [reference]}
        answer = await metered.kube.request("POST", f"/api/v1/namespaces/{team}/pods", pod)
        assert answer.status == 201, answer

    async def counts(by: str) -> dict[str, int]:
        path = f"namespaces/{team}/quotas/quota/usage"
        asked = {"groupBy": by}
        report = (await metered.api.request("GET", path, params=asked)).body["items"][0]
        return {group["name"]: group["count"] for group in report["rows"]}

    async def is_relabelled() -> bool:
        return await counts("object-label:example.com/team") == {"": 2, "c": 1}

    for name, value in (("web-1", "c"), ("web-2", None)):
        patch = {"metadata": {"labels": {"example.com/team": value}}}
        assert (await metered.patch_pod(name, team, patch)).status == 200
    await until(is_relabelled)

    assert await counts("workload") == {f"{team}/Deployment/web": 2, f"{team}/{'K' * 63}/__{'n' * 251}": 1}
    assert await counts("object-label:private") == await counts("creator") == {"": 3}


async def create(metered: MeteredCluster, obj: Object, owner: str = "", labels: Object | None = None) -> int:
    """Creates an object whose controller is `owner`, such as `Pod/driver`, and returns the status code."""
    metadata = obj["metadata"]
    metadata["labels"] = labels or {}
    if owner:
        kind, name = owner.split("/")
        metadata["ownerReferences"] = [{"kind": kind, "name": name, "uid": name, "controller": True}]
    path = f"/api/v1/namespaces/{metadata['namespace']}/{obj['kind'].lower()}s"
    return (await metered.kube.request("POST", path, obj)).status


async def rows(metered: MeteredCluster, team: str, report: str, by: str = "workload") -> dict[str, Object]:
    answer = await metered.api.request("GET", f"namespaces/{team}/quotas/quota/{report}", params={"groupBy": by})
    return {row["name"].removeprefix(f"{team}/"): row for row in answer.body["items"][0]["rows"]}


async def test_a_dag_and_a_dask_cluster_have_one_row_each_in_all_reports(metered: MeteredCluster) -> None:
    team = await metered.namespace({"requests.cpu": "131"})
    await metered.start_meter()
    await metered.enforce(prices=[{"metric": "requests.cpu", "perHour": "1"}])
    dask = {"dask.org/cluster-name": "etl", "pod-template-hash": "5d4f"}
    pods = [
        *((f"task-{number}", "", {"dag_id": "nightly"}) for number in range(100)),
        *((f"worker-{number}", f"ReplicaSet/worker-{number}-5d4f", dask) for number in range(30)),
        ("debug", "", {}),
    ]
    for name, owner, labels in pods:
        assert await create(metered, a_pod(name, team, {"cpu": "1"}), owner, labels) == 201
        await metered.patch_pod(f"{name}/status", team, {"status": {"startTime": "2030-01-01T00:00:00Z"}})
    assert await create(metered, a_pod("late", team, {"cpu": "1"}), labels={"dag_id": "nightly"}) == 403
    expected = {"DAG/nightly": 100, "DaskCluster/etl": 30, "Pod/debug": 1}

    async def are_running() -> bool:
        return {name: row["runningCount"] for name, row in (await rows(metered, team, "usage")).items()} == expected

    async def are_billed() -> bool:
        bill = await rows(metered, team, "bill")
        return {name for name, row in bill.items() if name or row["roundedCost"] != "0.00"} == expected.keys()

    async def is_refusal_recorded() -> bool:
        refusals = (await metered.api.request("GET", f"namespaces/{team}/refusals")).body["items"]
        return [refusal["workload"] for refusal in refusals] == ["DAG/nightly"]

    for holds in (are_running, are_billed, is_refusal_recorded):
        await until(holds)


async def test_objects_follow_the_pod_that_owns_them_and_keep_its_name_afterwards(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "10"})
    await metered.start_meter()
    await metered.enforce(labels=["owner"])
    await metered.enforce("persistentvolumeclaims")
    volume = a_core("PersistentVolumeClaim", "scratch", team, spec={"resources": {"requests": {"storage": "1Gi"}}})

    async def until_counted(by: str, name: str, count: int) -> None:
        async def is_counted() -> bool:
            return bool((await rows(metered, team, "usage", by)).get(name, {}).get("count") == count)

        await until(is_counted)

    assert await create(metered, a_pod("cycle", team), "Pod/cycle") == 201
    # The meter can see an object before its owner.
    assert await create(metered, volume, "Pod/executor") == 201
    assert await create(metered, a_pod("executor", team), "Pod/driver") == 201
    await until_counted("workload", "Pod/driver", 2)
    assert await create(metered, a_pod("driver", team), "Job/etl", {"owner": "ada"}) == 201
    await until_counted("workload", "Job/etl", 3)

    await metered.patch_pod("driver", team, {"metadata": {"labels": {"owner": "bob"}}})
    await until_counted("object-label:owner", "bob", 3)

    await metered.delete_pod("driver", team)
    await until_counted("workload", "Job/etl", 2)
    assert await create(metered, a_pod("helper", team), "Pod/executor") == 201
    await until_counted("workload", "Job/etl", 3)
    await until_counted("workload", "Pod/cycle", 1)

    await metered.finish_pod("executor", team)
    await until_counted("workload", "Job/etl", 2)
    await until_counted("object-label:owner", "bob", 2)
