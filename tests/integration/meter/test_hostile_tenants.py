"""Tenants and department admins try to run pods for free."""

from tests.builders import a_core
from tests.harness.api import Object
from tests.harness.metered_cluster import MeteredCluster
from tests.integration.meter.test_billing import STARTED, create, pod
from tests.waiting import until

MERGE = {"Content-Type": "application/merge-patch+json"}
LONG_DELETED = {"deletionTimestamp": "2020-01-01T00:00:00Z", "deletionGracePeriodSeconds": 1}


async def running(metered: MeteredCluster, team: str) -> dict[str, Object]:
    """Returns the amounts that each running pod spends, by its name."""
    claims = await metered.api.items("QuotaClaim", team)
    return {
        claim["spec"]["objectRef"]["name"]: claim["status"]["running"]
        for claim in claims
        if claim["status"].get("running")
    }


async def until_running(metered: MeteredCluster, team: str, *names: str) -> None:
    async def are_running() -> bool:
        return (await running(metered, team)).keys() == set(names)

    await until(are_running)


async def start(metered: MeteredCluster, team: str, name: str) -> None:
    assert (await metered.patch_pod(f"{name}/status", team, STARTED)).status == 200


async def test_a_deleted_pod_is_charged_unless_its_node_is_lost(metered: MeteredCluster) -> None:
    async def set_ready(node: str, status: str) -> None:
        patch = {"status": {"conditions": [{"type": "Ready", "status": status}]}}
        answer = await metered.kube.request("PATCH", f"/api/v1/nodes/{node}", patch, headers=MERGE)
        assert answer.status == 200

    team = await metered.namespace({"pods": "3"})
    nodes = {"ready": "True", "unhealthy": "False", "silent": "Unknown"}
    await metered.start_meter()
    await metered.enforce()
    for name, status in nodes.items():
        await metered.kube.request("POST", "/api/v1/nodes", a_core("Node", name))
        await set_ready(name, status)
        assert (await create(metered, pod(name, team, nodeName=name))).status == 201
        await start(metered, team, name)
    await until_running(metered, team, *nodes)

    for name in nodes:
        assert (await metered.patch_pod(name, team, {"metadata": LONG_DELETED})).status == 200
    await until_running(metered, team, "ready", "unhealthy")
    await metered.until_used(team, {"pods": "2"})

    await set_ready("silent", "True")
    await set_ready("ready", "Unknown")
    await metered.kube.request("DELETE", "/api/v1/nodes/unhealthy")
    await until_running(metered, team, "silent")
    await metered.until_used(team, {"pods": "1"})
