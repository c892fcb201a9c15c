"""Bills and usage reports keep running and pending amounts apart, and their totals add up."""

from collections import Counter
from collections.abc import AsyncIterator, Sequence

import pytest
import pytest_asyncio

from admission.quota.usage import decode
from apis.garden.v1beta1.metric_names import measured
from apis.meta.encoding.codec import Decoded
from apis.meta.storage.record import Record
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from storage.interface import Reader
from tests.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot
from tests.fakes.registry_rig import USER
from tests.unit.quotaapi.quotaserver.computed.world import World, a_world

ALL_METRICS = "metrics=cost,cpu,requests.cpu"
AMOUNTS = ("charged", "running", "pending")


async def have_pod(
    world: World, name: str, cpus: int, *, running: bool, namespace: str = "lab", **spec: object
) -> None:
    """Creates the claim of a pod that costs 1 per CPU and hour. Its workload is named after its first letter."""
    metrics = {"requests.cpu": str(cpus), "cost": str(cpus)}
    reference = {"cluster": "main", "resource": "pods", "name": name, "workload": f"Job/{name[0]}"}
    claim = a_claim(name, metrics, namespace=namespace, binding=None)
    claim["spec"] |= {"objectRef": reference, **spec}
    await world.have(claim)
    if running:
        claims = world.registry.served["quotaclaims"]
        stored = (await claims.get(namespace, name)).object()
        stored["status"] = {"observed": metrics, "running": metrics}
        await claims.update(
            USER, namespace, name, Decoded(stored), WriteOptions(), subresource="status"
        )


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """Job a has never started, job b has started half of its pods, and jobs c and d are running."""
    async with a_world() as made:
        await made.have(
            a_quota(name="all", namespace="platform", scope="shared", selects={"team": "x"})
        )
        await made.create_namespace("lab", "", team="x")
        await have_pod(made, "a1", 100, running=False)
        await have_pod(made, "b1", 4, running=True)
        await have_pod(made, "b2", 4, running=False)
        await have_pod(made, "c1", 5, running=True)
        await have_pod(made, "d1", 1, running=True)
        yield made


def sum_of(parts: Sequence[Object], field: str) -> dict[str, int]:
    total = Counter[str]()
    for part in parts:
        total.update(decode(part[field]))
    return dict(total)


@pytest.mark.parametrize("source", ["bill", "usage report"])
async def test_groups_are_ranked_by_running_amounts_and_add_up_to_their_total(
    world: World, source: str
) -> None:
    if source == "bill":
        found = (await world.bill("objectsBy=workload&sortBy=cost&maxGroups=2"))["inUse"]
    else:
        found = await world.page(
            "platform/all", {"groupBy": "workload", "sortBy": "cost", "limit": "2"}
        )

    parts = [*found["groups"], found["groupsRemainder"]]
    total = found["groupsTotal"]
    assert [part.get("name") for part in parts] == ["lab/Job/c", "lab/Job/b", None]
    assert [(part["runningCount"], part["pendingCount"]) for part in parts] == [
        (1, 0),
        (1, 1),
        (1, 1),
    ]
    assert (total["running"]["cost"], total["pending"]["cost"]) == ("10", "104")
    assert (found["groupsRemainder"]["groupCount"], total["groupCount"]) == (2, 4)
    for field in AMOUNTS:
        assert sum_of(parts, field) == decode(total[field])


async def test_a_complete_list_of_groups_has_no_remainder(world: World) -> None:
    report = await world.page("platform/all", {"groupBy": "workload", "limit": "4"})

    assert (len(report["groups"]), "groupsRemainder" in report) == (4, False)


async def test_pending_objects_are_ranked_after_running_ones(world: World) -> None:
    report = await world.report("platform/all", sortBy="cost", limit="2")

    ranked = [(item["metadata"]["name"], item.get("running")) for item in report["objects"]]
    assert ranked == [("c1", None), ("b1", None), ("d1", None), ("a1", {}), ("b2", {})]


async def test_pods_inside_a_shoot_are_not_added_to_its_machines(world: World) -> None:
    binding = a_binding(quotas=["quota"])
    await world.have(a_priced_profile(small="0.5"), a_quota(), binding, a_shoot(machines=4))
    shoot = (await world.registry.served["shoots"].get("garden-dev", "shoot")).object()
    inside = {
        "shootRef": {"name": "shoot", "uid": shoot["metadata"]["uid"]},
        "secretBindingRef": {"kind": binding["kind"], "name": "binding"},
    }
    await have_pod(world, "inside", 3, running=True, namespace="garden-dev", **inside)
    await have_pod(world, "waiting", 5, running=False, namespace="garden-dev", **inside)
    await have_pod(world, "outside", 1, running=True, namespace="garden-dev")

    async def cpus(parameters: str) -> list[int]:
        total = (await world.bill(f"{ALL_METRICS}&{parameters}"))["inUse"]["total"]
        return [measured(decode(total[field]), "cpu") // NANOS for field in AMOUNTS]

    assert await cpus("namespace=garden-dev") == [9, 9, 0]
    assert await cpus("quota=garden-trial/quota") == [8, 8, 0]
    in_use = (await world.bill("namespace=garden-dev&objectsBy=workload"))["inUse"]
    assert measured(decode(in_use["groupsTotal"]["running"]), "cpu") == (3 + 1) * NANOS


async def test_a_bill_does_not_scan_the_bindings_for_each_shoot(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    count = 10
    await world.have(a_priced_profile(small="0.5"), a_quota())
    await world.have(*(a_binding(name=f"spare-{n}", quotas=["quota"]) for n in range(count)))
    await world.have(a_binding(quotas=["quota"]))
    await world.have(*(a_shoot(name=f"shoot-{n}", machines=1) for n in range(count)))
    await have_pod(world, "outside", 1, running=True, namespace="garden-dev")
    reader = type(world.registry.reader)
    cached = reader.cached
    scanned: list[Record] = []

    def counting(self: Reader, prefix: str) -> Sequence[Record]:
        records = cached(self, prefix) or ()
        scanned.extend(records)
        return records

    monkeypatch.setattr(reader, "cached", counting)

    await world.bill(f"{ALL_METRICS}&namespace=garden-dev")

    assert count <= len(scanned) < count * count


@pytest.mark.parametrize("source", ["bill", "usage report"])
async def test_within_adds_up_only_the_objects_of_one_group(world: World, source: str) -> None:
    if source == "bill":
        found = (await world.bill("objectsBy=creator&within=workload=lab/Job/b"))["inUse"]
    else:
        parameters = {"groupBy": "creator", "within": "workload=lab/Job/b"}
        found = await world.page("platform/all", parameters)

    assert (found["groupsTotal"]["runningCount"], found["groupsTotal"]["pendingCount"]) == (1, 1)
