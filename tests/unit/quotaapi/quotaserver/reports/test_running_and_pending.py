"""Usage reports keep running and pending amounts apart, and their totals add up."""

from collections import Counter
from collections.abc import AsyncIterator, Sequence

import pytest
import pytest_asyncio

from admission.quota.model.usage import decode
from apis.garden.v1beta1.common.metric_names import measured
from apis.garden.v1beta1.reports.groupings import Groupings
from apis.garden.v1beta1.reports.usagereport import USAGE_REPORT
from apis.meta.encoding.codec import Decoded
from apis.meta.storage.record import Record
from apis.meta.table import cells
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from storage.interface import Reader
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import World, a_world
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot

SCOPES = [{}, {"within": "lab"}, {"quota": "platform/all"}]
AMOUNTS = ("used", "running", "pending")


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
        await claims.update(USER, namespace, name, Decoded(stored), WriteOptions(), subresource="status")


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """Job a has never started, job b has started half of its pods, and jobs c and d are running."""
    async with a_world() as made:
        await made.have(a_quota(name="all", namespace="platform", scope="shared", selects={"team": "x"}))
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


@pytest.mark.parametrize("scope", SCOPES, ids=str)
async def test_groups_are_ranked_by_running_amounts_and_add_up_to_their_total(
    world: World, scope: dict[str, str]
) -> None:
    found, _ = await world.pages("usagereports", "groupBy=workload&sortBy=cost&limit=2", **scope)

    parts = [*found["rows"], found["remainder"]]
    total = found["total"]
    assert [part.get("name") for part in parts] == ["lab/Job/c", "lab/Job/b", None]
    assert [(part["runningCount"], part["pendingCount"]) for part in parts] == [(1, 0), (1, 1), (1, 1)]
    assert (total["running"]["cost"], total["pending"]["cost"]) == ("10", "104")
    assert (found["remainder"]["rowCount"], total["rowCount"]) == (2, 4)
    for field in AMOUNTS:
        assert sum_of(parts, field) == decode(total[field])


async def test_a_complete_list_of_groups_has_no_remainder(world: World) -> None:
    (report,) = await world.pages("usagereports", "groupBy=workload&limit=4")

    assert (len(report["rows"]), "remainder" in report) == (4, False)


async def test_pending_objects_are_ranked_after_running_ones(world: World) -> None:
    report = await world.usage("groupBy=object&sortBy=cost&limit=2")

    ranked = [(row["object"]["metadata"]["name"], row["running"].get("cost")) for row in report["rows"]]
    assert ranked == [("c1", "5"), ("b1", "4"), ("d1", "1"), ("a1", None), ("b2", None)]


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
        total = (await world.usage(parameters))["total"]
        return [measured(decode(total[field]), "cpu") // NANOS for field in AMOUNTS]

    assert await cpus("namespace=garden-dev") == [9, 9, 0]
    assert await cpus("quota=garden-trial/quota") == [8, 8, 0]
    in_use = await world.usage("namespace=garden-dev&groupBy=workload")
    assert measured(decode(in_use["total"]["running"]), "cpu") == (3 + 1) * NANOS


async def test_a_report_does_not_scan_the_bindings_for_each_shoot(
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

    def counting(self: Reader, prefix: str, **options) -> Sequence[Record]:
        records = cached(self, prefix, **options) or ()
        scanned.extend(records)
        return records

    monkeypatch.setattr(reader, "cached", counting)

    await world.usage("namespace=garden-dev")

    assert count <= len(scanned) < count * count


@pytest.mark.parametrize("scope", SCOPES, ids=str)
async def test_within_adds_up_only_the_objects_of_one_group(world: World, scope: dict[str, str]) -> None:
    found = await world.usage("groupBy=creator&within=workload=lab/Job/b", **scope)

    assert (found["total"]["runningCount"], found["total"]["pendingCount"]) == (1, 1)


@pytest.mark.parametrize("scope", SCOPES, ids=str)
async def test_every_grouping_is_valid_and_has_the_same_total(world: World, scope: dict[str, str]) -> None:
    for grouping in Groupings.USAGE.choices(["team"], ["app"]):
        report = await world.usage(f"groupBy={grouping}", **scope)

        assert (USAGE_REPORT.schema.prune(report), USAGE_REPORT.schema.validate(report)) == ([], [])
        assert [report["total"][field]["requests.cpu"] for field in AMOUNTS] == ["114", "10", "104"]
        assert cells(USAGE_REPORT, report, None, now=world.now)[1:] == ["0", "0", "10", "0 GiB", "10.00"]
        for field in AMOUNTS:
            assert sum_of(report["rows"], field) == decode(report["total"][field])
