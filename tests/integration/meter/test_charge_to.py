"""A member's namespaces are charged to the hub's namespace in their label `charge-to`."""

import asyncio
from functools import partial

from tests.helpers.facts import mentions
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.builders import a_pod
from tests.helpers.waiting import until

RUNNING = {"status": {"phase": "Running", "startTime": "2020-01-01T00:00:00Z"}}


async def run_pod(metered: MeteredCluster, name: str, namespace: str) -> None:
    pod = a_pod(name, namespace, {"cpu": "1"})
    pod["spec"]["nodeName"] = "node"
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "uid": "1", "controller": True}
    pod["metadata"]["ownerReferences"] = [owner]
    assert (await metered.kube.request("POST", f"/api/v1/namespaces/{namespace}/pods", pod)).status == 201
    assert (await metered.patch_pod(f"{name}/status", namespace, RUNNING)).status == 200


async def until_spending(metered: MeteredCluster, namespace: str, count: int) -> None:
    async def is_reached() -> bool:
        claims = await metered.api.items("QuotaClaim", namespace)
        return sum(bool(claim["status"].get("running")) for claim in claims) == count

    await until(is_reached)


async def test_namespaces_share_the_quota_of_the_hubs_namespace_and_reports_tell_them_apart(
    metered: MeteredCluster,
) -> None:
    team = await metered.namespace({"pods": "2"})
    staging = await metered.namespace({"pods": "9"})
    await metered.charge_to(staging, team)
    await metered.start_meter("--cluster=east")
    await metered.enforce()

    await run_pod(metered, "web-0", team)
    await run_pod(metered, "web-0", staging)
    refused = await metered.create_pod("third", staging)

    assert refused.status == 403
    assert mentions(refused.body["message"], f"{team}/quota")
    assert await metered.used(staging) == {"pods": "0"}
    for group_by, names in {
        "workload": {f"{team}/east/StatefulSet/web", f"{team}/east/{staging}/StatefulSet/web"},
        "cluster": {"east"},
    }.items():
        path = f"namespaces/{team}/quotas/quota/usage"
        report = await metered.api.request("GET", path, params={"groupBy": group_by})
        assert {row["name"] for row in report.body["items"][0]["rows"]} == names


async def test_running_pods_stay_counted_while_two_replicas_follow_a_label_back_and_forth(
    metered: MeteredCluster,
) -> None:
    old = await metered.namespace({"pods": "6"})
    new = await metered.namespace({"pods": "1"})
    first = await metered.start_meter()
    await metered.enforce()
    names = {f"web-{index}" for index in range(6)}
    for name in names:
        await run_pod(metered, name, old)
    await until_spending(metered, old, 6)
    await metered.start_meter(f"--url=https://127.0.0.1:{first.port}")

    async def flip() -> None:
        for target in (new, old) * 3 + (new,):
            await metered.charge_to(old, target)
            await until(partial(metered.api.items, "QuotaClaim", target))
        await metered.until_no_claims(old)

    async with asyncio.TaskGroup() as tasks:
        flipping = tasks.create_task(flip())
        while not flipping.done():
            claims = (await metered.api.request("GET", "quotaclaims")).body["items"]
            assert {claim["spec"]["objectRef"]["name"] for claim in claims if claim["status"].get("running")} == names

    await metered.until_used(new, {"pods": "6"})
    await metered.until_used(old, {"pods": "0"})
    assert (await metered.create_pod("more", old)).status == 403


async def test_a_claim_that_cannot_move_keeps_following_its_pod(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "5"})
    await metered.start_meter()
    await metered.enforce()
    await run_pod(metered, "web-0", team)
    await run_pod(metered, "web-1", team)
    await until_spending(metered, team, 2)

    async def refuses_pods() -> bool:
        return (await metered.create_pod("new", team, dry_run=True)).status == 403

    await metered.charge_to(team, "Not_A_Namespace")
    await until(refuses_pods)
    await metered.patch_pod("web-0/status", team, {"status": {"phase": "Succeeded"}})

    await until_spending(metered, team, 1)
    await metered.delete_pod("web-0", team)
    await metered.delete_pod("web-1", team)
    await metered.until_no_claims(team)


async def test_a_meter_that_starts_removes_the_second_claim_of_a_pod(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "5"})
    other = await metered.namespace({"pods": "5"})
    meter = await metered.start_meter()
    await metered.enforce()
    await run_pod(metered, "web-0", team)
    await until_spending(metered, team, 1)
    meter.kill9()
    (claim,) = await metered.api.items("QuotaClaim", team)
    metadata = {field: claim["metadata"][field] for field in ("name", "finalizers")}
    await metered.api.have(claim | {"metadata": metadata | {"namespace": other}})

    await metered.start_meter()

    await metered.until_no_claims(other)
    assert await metered.used(team) == {"pods": "1"}
