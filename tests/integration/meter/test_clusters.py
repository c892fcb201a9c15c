"""The life of a MeteredCluster, with a real meter: reporting, a rollout, a handover and retirement."""

import asyncio
import subprocess

import pytest

from apis.garden.v1beta1.metering.claim_owners import METER_FINALIZER
from apis.garden.v1beta1.metering.meter_status import is_ready
from quotaapi import __version__
from quotaapi.meter.installation.configuration import CLUSTER_ANNOTATION, CONFIGURATIONS, NAME
from tests.helpers.clients.api import Answer, Object
from tests.helpers.facts import mentions
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.process import run_meter
from tests.helpers.objects.builders import a_core, a_metered_cluster
from tests.helpers.waiting import until

CLUSTER = "meteredclusters/local"
MERGE = {"Content-Type": "application/merge-patch+json"}
TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}


@pytest.fixture
async def team(metered: MeteredCluster) -> str:
    """A namespace that uses one of its two pods, in a cluster with two nodes."""
    for name in ("a", "b"):
        node = a_core("Node", name, status={"allocatable": {"cpu": "1500m", "memory": "2Gi"}})
        node["spec"] = {"unschedulable": True}  # Cordoned nodes count too, as the guide to capacity says.
        await metered.kube.request("POST", "/api/v1/nodes", node)
    namespace = await metered.namespace({"pods": "2"})
    await metered.start_meter("--reservation-timeout=1s")
    await metered.enforce()
    await metered.until_reason("Charged")
    assert (await metered.create_pod("first", namespace)).status == 201
    return namespace


async def status_of(metered: MeteredCluster) -> Object:
    return dict((await metered.api.request("GET", CLUSTER)).body["status"])


async def until_answered(metered: MeteredCluster, team: str, status: int) -> Answer:
    """Repeats the dry run of a pod until it gets this status code."""
    answers = []

    async def is_answered() -> bool:
        answers.append(await metered.create_pod("probe", team, dry_run=True))
        return answers[-1].status == status

    await until(is_answered)
    return answers[-1]


async def test_a_lost_node_adds_no_capacity(metered: MeteredCluster) -> None:
    async def allocatable() -> Object | None:
        return (await status_of(metered)).get("allocatable")

    for name, cpus, ready in (("ready", "1", "True"), ("unhealthy", "2", "False"), ("lost", "4", "Unknown")):
        status = {"allocatable": {"cpu": cpus}, "conditions": [{"type": "Ready", "status": ready}]}
        await metered.kube.request("POST", "/api/v1/nodes", a_core("Node", name, status=status))
    await metered.start_meter()
    await metered.enforce()
    await until(allocatable)

    assert await allocatable() == {"cpu": "3"}


async def test_a_cluster_reports_its_state_and_follows_its_action(metered: MeteredCluster, team: str) -> None:
    async def cells() -> list[object]:
        return list((await metered.api.request("GET", CLUSTER, headers=TABLE)).body["rows"][0]["cells"])

    async def has_heartbeat() -> bool:
        return str((await cells())[4]).removesuffix("s").isdecimal()

    await until(has_heartbeat)
    assert (await cells())[:4] == ["local", "True", "Deny", __version__]
    assert (await status_of(metered))["allocatable"] == {"cpu": "3", "memory": "4Gi"}
    await metered.create_pod("second", team)

    await metered.api.request("PATCH", CLUSTER, {"spec": {"action": "Warn"}}, headers=MERGE)
    await metered.until_reason("OnlyWarns")
    assert (await metered.create_pod("third", team)).status == 201
    await metered.until_used(team, {"pods": "3"})

    await metered.api.request("PATCH", CLUSTER, {"spec": {"action": "Deny"}}, headers=MERGE)
    await metered.until_reason("Charged")
    assert (await metered.create_pod("fourth", team)).status == 403
    assert (await status_of(metered))["observedGeneration"] == 3


@pytest.mark.usefixtures("verified")
async def test_deleting_a_cluster_releases_its_claims_and_stops_its_meter(metered: MeteredCluster, team: str) -> None:
    async def is_gone() -> bool:
        return (await metered.api.request("GET", CLUSTER)).status == 404

    preview = await metered.api.request("DELETE", CLUSTER, params={"dryRun": "All"})
    assert mentions(" ".join(preview.warnings), "local", "1", "claims", "failurePolicy")
    assert is_ready(await status_of(metered))

    assert (await metered.api.request("DELETE", CLUSTER)).warnings == preview.warnings
    await until(is_gone)
    assert await metered.used(team) == {"pods": "0"}
    assert mentions((await until_answered(metered, team, 503)).body["message"], "MeteredCluster", "local")

    await metered.api.have(a_metered_cluster("local"))
    await metered.until_used(team, {"pods": "1"})
    await until_answered(metered, team, 201)


async def test_a_meter_writes_nothing_under_another_clusters_name(metered: MeteredCluster, team: str) -> None:
    async def hand_over(uid: str) -> None:
        await metered.api.request("PATCH", f"{CLUSTER}/status", {"status": {"clusterUID": uid}}, headers=MERGE)

    own = (await status_of(metered))["clusterUID"]
    await hand_over("another")
    refusal = await until_answered(metered, team, 503)
    assert mentions(refusal.body["message"], "kubectl patch meteredcluster local", own)
    before = await status_of(metered)

    await metered.delete_pod("first", team)
    replica = await metered.start_meter()
    await until(lambda: 'quotaapi_meter_ready{meter="pods"} 0' in replica.request("GET", "/metrics")[1])
    assert await metered.used(team) == {"pods": "1"}
    assert await status_of(metered) == before

    await hand_over(own)
    await metered.until_used(team, {"pods": "0"})


async def test_only_the_owner_of_a_name_releases_its_claims_by_uninstalling(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "2"})
    meter = await metered.start_meter()
    await metered.enforce()
    await metered.create_pod("first", team)
    meter.kill9()
    own = (await status_of(metered))["clusterUID"]

    for owner, code, pods in (("another", 1, "1"), (own, 0, "0")):
        await metered.api.request("PATCH", f"{CLUSTER}/status", {"status": {"clusterUID": owner}}, headers=MERGE)
        done = await asyncio.to_thread(run_meter, "--uninstall", *meter.arguments)
        assert (done.returncode, await metered.used(team)) == (code, {"pods": pods}), done.stderr

    assert await status_of(metered) == {"clusterUID": own, "conditions": []}


async def test_uninstalling_with_a_misspelled_name_fails_but_repeating_it_does_not(metered: MeteredCluster) -> None:
    meter = await metered.start_meter()
    await metered.enforce()
    meter.kill9()

    async def uninstall(name: str) -> subprocess.CompletedProcess[str]:
        return await asyncio.to_thread(run_meter, "--uninstall", *meter.arguments, f"--cluster={name}")

    misspelled = await uninstall("lokal")

    assert misspelled.returncode == 1
    assert mentions(misspelled.stderr, "lokal", "local", "--cluster")
    assert [(await uninstall("local")).returncode for _ in range(2)] == [0, 0]

    # In a Shoot, the tenant may have a meter of their own.
    theirs: Object = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    theirs["metadata"] = {"name": NAME, "annotations": {CLUSTER_ANNOTATION: "theirs"}}
    await metered.kube.request("POST", CONFIGURATIONS, theirs)

    assert (await uninstall("local")).returncode == 0
    assert (await metered.kube.request("GET", f"{CONFIGURATIONS}/{NAME}")).status == 200


@pytest.mark.usefixtures("verified")
@pytest.mark.parametrize("ending", ["retire", "uninstall"])
async def test_a_claim_that_a_finalizer_keeps_stops_counting(metered: MeteredCluster, ending: str) -> None:
    team = await metered.namespace({"pods": "2"})
    await metered.create_pod("first", team)
    meter = await metered.start_meter()
    await metered.enforce()
    await metered.create_pod("second", team)
    await metered.until_used(team, {"pods": "2"})
    meter.kill9()

    async def set_finalizers(*finalizers: str) -> None:
        for claim in await metered.api.items("QuotaClaim", team):
            patch = {"metadata": {"finalizers": finalizers}}
            assert (await metered.api.patch("QuotaClaim", team, claim["metadata"]["name"], patch)).status == 200

    await set_finalizers(METER_FINALIZER, "example.com/stay")
    if ending == "retire":
        await metered.api.request("DELETE", CLUSTER)
    else:
        assert (await asyncio.to_thread(run_meter, "--uninstall", *meter.arguments)).returncode == 0

    await metered.until_used(team, {"pods": "0"})
    assert len(await metered.api.items("QuotaClaim", team)) == 2
    await set_finalizers()


async def test_a_meter_ends_if_its_cluster_returns_as_a_shoot(metered: MeteredCluster) -> None:
    meter = await metered.start_meter()
    reference = {"namespace": "garden-dev", "name": "dev"}
    changed = await metered.api.request("PATCH", CLUSTER, {"spec": {"shootRef": reference}}, headers=MERGE)
    assert changed.causes == [("spec.shootRef", "FieldValueForbidden")]

    await metered.api.request("DELETE", CLUSTER, params={"releaseFinalizer": "true"})
    await metered.api.have(a_metered_cluster("local", shootRef=reference))

    await until(lambda: "spec.shootRef" in meter.log() and not meter.is_ready())
    assert "Traceback" not in meter.log()
