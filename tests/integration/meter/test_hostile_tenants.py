"""Tenants and department admins try to run pods for free."""

from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest
from aiohttp import web

from admission.quota.model.selection import MAX_QUOTAS
from tests.helpers.clients.api import Object
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import GATES, STARTED, create, pod
from tests.helpers.objects.builders import a_core, a_pod, a_quota
from tests.helpers.waiting import until

MERGE = {"Content-Type": "application/merge-patch+json"}
LONG_DELETED = {"deletionTimestamp": "2020-01-01T00:00:00Z", "deletionGracePeriodSeconds": 1}


class RacedCluster(FakeKubeApiserver):
    """Runs `before_read` whenever the meter reads a single pod.

    That happens after the meter has read the claim, and before it writes the claim.
    """

    before_read: Callable[[], Awaitable[None]] | None = None

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if self.before_read and request.path.endswith("/pods") and "metadata.name" in request.query_string:
            await self.before_read()
        return await super()._handle(request)


@pytest.fixture
def fake(tmp_path: Path) -> RacedCluster:
    return RacedCluster(tmp_path)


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


async def test_repeating_a_create_holds_up_neither_spending_nor_charge(
    metered: MeteredCluster, fake: RacedCluster
) -> None:
    async def repeat_create() -> None:
        assert (await create(metered, pod("miner", team))).status == 409

    async def spends_four_cpus() -> bool:
        return bool((await running(metered, team))["miner"]["requests.cpu"] == "4")

    team = await metered.namespace({"requests.cpu": "10"})
    await metered.start_meter()
    await metered.enforce()
    assert (await create(metered, pod("miner", team))).status == 201
    fake.before_read = repeat_create
    await repeat_create()

    await start(metered, team, "miner")
    await until_running(metered, team, "miner")

    # A price can also rise without a review.
    resized = {"name": "main", "resources": {"requests": {"cpu": "4"}}}
    await metered.patch_pod("miner/status", team, {"status": {"containerStatuses": [resized]}})
    await metered.until_used(team, {"requests.cpu": "4"})
    await until(spends_four_cpus)
    fake.before_read = None


async def test_invented_resources_displace_no_metric_that_is_charged(metered: MeteredCluster) -> None:
    async def is_full() -> bool:
        return len((await running(metered, team))["crowded"]) == 32

    devices = {"nvidia.com/gpu": "8", "vendor.example.com/fpga": "2"}
    invented = {f"a.example.com/n{number}": "1" for number in range(40)}
    limits = {f"requests.{name}": amount for name, amount in devices.items()}
    team = await metered.namespace(limits)
    await metered.start_meter()
    await metered.enforce()
    assert (await create(metered, a_pod("crowded", team, invented | devices))).status == 201
    await start(metered, team, "crowded")
    await until_running(metered, team, "crowded")

    names = {f"requests.{name}": "100" for name in invented}
    selects = {"kubernetes.io/metadata.name": team}
    await metered.api.have(a_quota(name="decoy", namespace=team, scope="shared", metrics=names, selects=selects))
    await until(is_full)

    assert await metered.used(team) == limits
    assert limits.items() <= (await running(metered, team))["crowded"].items()
    assert (await create(metered, a_pod("next", team, {"nvidia.com/gpu": "1"}))).status == 403


@pytest.mark.slow
async def test_no_pod_or_quota_makes_the_server_refuse_a_claim_for_a_pod_that_exists(metered: MeteredCluster) -> None:
    """A single refused claim would make the Meter unready for everyone."""
    team = await metered.namespace({"pods": "0", "quotaclaims": "0"})
    invented = {f"a.example.com/n{number}": "1e999" for number in range(70)}
    hostile = a_pod("x" * 253, team, invented | {"memory": "1m", "nvidia.com/gpu": "1m"})
    owner = {"kind": "ü/" * 200, "name": "\0 " * 200, "uid": "1", "controller": True}
    hostile["metadata"]["ownerReferences"] = [owner]
    assert (await create(metered, hostile)).status == 201
    await start(metered, team, "x" * 253)
    # This many quotas block all new usage in the namespace. Quotas from the same second are ordered by name,
    # so these names must sort after `quota`. Otherwise, that quota could be the one that is left out.
    crowd = a_quota(
        namespace=team,
        scope="shared",
        metrics={f"requests.{name}": "0" for name in list(invented)[:40]},
        selects={"kubernetes.io/metadata.name": team},
    )
    for number in range(MAX_QUOTAS + 1):
        crowd["metadata"]["name"] = f"surplus-{number}"
        assert (await metered.api.create(crowd)).status == 201

    await metered.start_meter("--reservation-timeout=1s")
    await metered.enforce()

    await metered.until_reason("Charged")
    assert (await metered.used(team))["pods"] == "1"


async def test_slices_count_as_gpus_and_other_resources_are_reported(metered: MeteredCluster) -> None:
    team = await metered.namespace({"requests.nvidia.com/gpu": "8"})
    node = a_core("Node", "node", status={"capacity": {"vendor.example.com/fpga": "4"}})
    await metered.kube.request("POST", "/api/v1/nodes", node)
    await metered.start_meter()
    await metered.enforce(
        prices=[{"metric": "requests.a.example.com/priced", "perHour": "0"}], gpuWeights={"nvidia.com/gpu.shared": 0.25}
    )
    for requests in ({"nvidia.com/mig-7g.80gb": "16"}, {"nvidia.com/gpu.shared": "64"}):
        assert (await create(metered, a_pod("large", team, requests))).status == 403

    invented = [f"b.example.com/n{number:02}" for number in range(30)]
    names = ["nvidia.com/gpu.shared", "vendor.example.com/fpga", "a.example.com/priced", *invented]
    assert (await create(metered, a_pod("mixed", team, dict.fromkeys(names, "1")))).status == 201
    await start(metered, team, "mixed")

    async def is_reported() -> bool:
        return "uncontrolled" in await metered.entry()

    await until(is_reported)
    assert (await metered.entry())["uncontrolled"] == [
        {"metric": f"requests.{name}", "objects": 1} for name in ("vendor.example.com/fpga", *invented[:19])
    ]
    assert await metered.used(team) == {"requests.nvidia.com/gpu": "250m"}


async def test_a_spent_budget_refuses_a_pod_whose_name_is_still_charged(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "10"})
    await metered.start_meter("--reservation-timeout=1h")
    await metered.enforce()
    assert (await create(metered, pod("web-0", team))).status == 201
    await start(metered, team, "web-0")
    await until_running(metered, team, "web-0")
    # This create's reservation keeps the claim charged, like a meter that hasn't seen the deletion yet.
    assert (await create(metered, pod("web-0", team))).status == 409
    await metered.delete_pod("web-0", team)
    await until_running(metered, team)
    spent = {"spec": {"budget": {"metrics": {"requests.cpu": "1n"}}}}
    path = f"namespaces/{team}/quotas/quota"
    assert (await metered.api.request("PATCH", path, spent, headers=MERGE)).status == 200
    assert await metered.used(team) == {"pods": "1"}

    assert (await create(metered, pod("web-0", team))).status == 403
    assert (await create(metered, pod("web-0", team, schedulingGates=GATES))).status == 201
    ungated = {"spec": {"schedulingGates": None}}
    assert (await metered.patch_pod("web-0", team, ungated)).status == 403

    await metered.delete_pod("web-0", team)
    assert (await create(metered, a_pod("web-0", team, {"memory": "1Gi"}))).status == 201


async def test_deleting_a_referenced_object_before_the_start_does_not_make_a_pod_free(metered: MeteredCluster) -> None:
    team = await metered.namespace({"cost": "100"})
    await metered.start_meter()
    configmaps = [{"apiVersion": "v1", "resource": "configmaps"}]
    await metered.enforce(
        references=[{"name": "plan", "resources": configmaps, "objectName": "object.metadata.name"}],
        charges=[{"metrics": "{'cost': references.plan.price}"}],
    )
    path = f"/api/v1/namespaces/{team}/configmaps"
    plan = a_core("ConfigMap", "web", team) | {"price": 7}
    assert (await metered.kube.request("POST", path, plan)).status == 201
    assert (await metered.create_pod("web", team)).status == 201

    async def is_unpriced() -> bool:
        return (await metered.create_pod("web", team, dry_run=True)).status == 403

    assert (await metered.kube.request("DELETE", f"{path}/web")).status == 200
    await until(is_unpriced)
    await start(metered, team, "web")
    await until_running(metered, team, "web")

    assert (await running(metered, team))["web"]["cost"] == "7"
