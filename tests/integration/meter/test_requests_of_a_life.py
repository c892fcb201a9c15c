"""The requests that a meter sends for the whole life of a pod, and for a volume's new price."""

import asyncio
from collections import Counter
from pathlib import Path
from uuid import uuid4

import pytest
from aiohttp import web
from prometheus_client.parser import text_string_to_metric_families

from apis.garden.v1beta1.metering.meter import VOLUME_CLAIMS
from apis.meta.unstructured import at
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import STARTED, states
from tests.helpers.objects.builders import a_core
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

MERGE = {"Content-Type": "application/merge-patch+json"}
LIVES = 10
"""A watch that is late makes the meter read, so it may take several pods until one has an undisturbed life."""


class CountingCluster(FakeKubeApiserver):
    """Counts the reads of single pods, and of single volumes and their claims."""

    reads = 0
    volume_reads = 0

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        self.reads += request.path.endswith("/pods") and "metadata.name" in request.query_string
        self.volume_reads += "/persistentvolume" in request.path and "metadata.name" in request.query_string
        return await super()._handle(request)


@pytest.fixture
def fake(tmp_path: Path) -> CountingCluster:
    return CountingCluster(tmp_path)


async def requests(server: ServerProcess, fake: CountingCluster) -> Counter[str]:
    """Returns the requests so far that concern single objects. A live read of a Meter is a list."""
    response = await asyncio.to_thread(server.request, "GET", "/metrics")
    counts = Counter({"LIST pods": fake.reads})
    for family in text_string_to_metric_families(response.text):
        for name, labels, value, *_ in family.samples:
            if name == "apiserver_request_total" and labels["subresource"] in ("", "status"):
                verb = labels["verb"]
                resource = labels["resource"]
                if resource == ("meters" if verb == "LIST" else "quotaclaims"):
                    counts[f"{verb} {resource}/{labels['subresource']}".rstrip("/")] += int(value)
    return counts


async def live(metered: MeteredCluster, team: str) -> None:
    name = uuid4().hex

    async def until_state(state: str) -> None:
        async def has_state() -> bool:
            return await states(metered, team) == {name: state}

        await until(has_state)

    assert (await metered.create_pod(name, team)).status == 201
    await metered.patch_pod(name, team, {"spec": {"nodeName": "node"}})
    await metered.patch_pod(f"{name}/status", team, STARTED)
    await until_state("Running")
    await metered.patch_pod(f"{name}/status", team, {"status": {"phase": "Succeeded"}})
    await metered.until_no_claims(team)
    assert await metered.used(team) == {"pods": "0", "count/pods": "0"}
    await metered.delete_pod(name, team)


@pytest.mark.slow
async def test_a_life_costs_three_writes_and_no_read(
    metered: MeteredCluster, server: ServerProcess, fake: CountingCluster
) -> None:
    team = await metered.namespace({"pods": "1", "count/pods": "1"})
    await metered.start_meter()
    await metered.enforce(prices=[{"metric": "pods", "perHour": "1"}])
    expected = Counter(["POST quotaclaims", "PATCH quotaclaims/status", "DELETE quotaclaims"])

    costs: list[Counter[str]] = []
    while expected not in costs and len(costs) < LIVES:
        before = await requests(server, fake)
        await live(metered, team)
        costs.append(await requests(server, fake) - before)

    assert costs[-1] == expected


async def test_counting_an_existing_pod_costs_one_write(
    metered: MeteredCluster, server: ServerProcess, fake: CountingCluster
) -> None:
    team = await metered.namespace({"pods": "0"})
    await metered.create_pod("old", team)
    await metered.patch_pod("old", team, {"spec": {"nodeName": "node"}})
    await metered.patch_pod("old/status", team, STARTED)
    before = await requests(server, fake)

    await metered.start_meter()
    await metered.enforce(prices=[{"metric": "pods", "perHour": "1"}])

    assert await states(metered, team) == {"old": "Running"}
    cost = await requests(server, fake) - before
    assert (cost["POST quotaclaims"], cost["PATCH quotaclaims/status"]) == (1, 0)


async def test_a_new_price_for_the_class_of_a_volume_costs_no_read(
    metered: MeteredCluster, fake: CountingCluster
) -> None:
    team = await metered.namespace({})
    size = {"storage": "1Gi"}
    claims = f"/api/v1/namespaces/{team}/{VOLUME_CLAIMS}"
    spec = {"storageClassName": "iron", "volumeName": "disk", "resources": {"requests": size}}
    volume = a_core("PersistentVolume", "disk", spec={"storageClassName": "gold"})
    assert (await metered.kube.request("POST", "/api/v1/persistentvolumes", volume)).status == 201
    claim = a_core("PersistentVolumeClaim", "data", team, spec=spec)
    assert (await metered.kube.request("POST", claims, claim)).status == 201
    bound = {"status": {"phase": "Bound", "capacity": size}}
    assert (await metered.kube.request("PATCH", f"{claims}/data/status", bound, headers=MERGE)).status == 200
    price = {"metric": "gold.storageclass.storage.k8s.io/requests.storage", "per": "1Gi"}

    async def until_cost(expected: str) -> None:
        async def has_cost() -> bool:
            found = await metered.api.items("QuotaClaim", team)
            return [at(claim, "status", "running", "cost") for claim in found] == [expected]

        await until(has_cost)

    await metered.start_meter()
    await metered.enforce(VOLUME_CLAIMS, prices=[price | {"perHour": "1"}])
    await until_cost("1")
    before = fake.volume_reads

    patch = {"spec": {"prices": [price | {"perHour": "2"}]}}
    assert (await metered.api.request("PATCH", f"meters/{VOLUME_CLAIMS}", patch, headers=MERGE)).status == 200

    await until_cost("2")
    assert fake.volume_reads == before


async def test_a_claim_only_uses_the_class_of_a_volume_that_it_can_get(metered: MeteredCluster) -> None:
    gold = "gold.storageclass.storage.k8s.io/requests.storage"
    team = await metered.namespace({gold: "1Gi"})
    for name, owner in (("free", {}), ("taken", {"claimRef": {"namespace": team, "name": "other"}})):
        volume = a_core("PersistentVolume", f"{team}-{name}", spec={"storageClassName": "gold"} | owner)
        assert (await metered.kube.request("POST", "/api/v1/persistentvolumes", volume)).status == 201
    await metered.start_meter()
    await metered.enforce(VOLUME_CLAIMS)

    async def claim(name: str) -> int:
        spec = {"volumeName": f"{team}-{name}", "resources": {"requests": {"storage": "500Gi"}}}
        body = a_core("PersistentVolumeClaim", name, team, spec=spec)
        return (await metered.kube.request("POST", f"/api/v1/namespaces/{team}/{VOLUME_CLAIMS}", body)).status

    assert (await claim("taken"), await claim("free")) == (201, 403)
