"""A bill by team has one row for each namespace or undivided quota, with its own limits, and its outlook adds up."""

from collections.abc import AsyncIterator
from decimal import Decimal

import pytest
import pytest_asyncio

from apis.meta.errors import StatusError
from apis.meta.values import Object
from tests.builders import a_claim, a_quota
from tests.unit.quotaapi.quotaserver.computed.world import World, a_world, costs

GPU = "requests.nvidia.com/gpu"
BY_TEAM = "groupBy=team&outlook=true"
LABELS = {
    "train": {"department": "research", "team": "vision"},
    "notebooks": {"department": "research", "team": "vision"},
    "speech": {"department": "research", "team": "speech"},
    "sandbox": {},
}


def quota(
    name: str, scope: str = "shared", gpus: int = 8, parent: str = "", **selects: str
) -> Object:
    return a_quota(
        name=name,
        namespace="leads" if parent else "platform",
        scope=scope,
        metrics={GPU: str(gpus)},
        selects=selects,
        parent=f"platform/{parent}" if parent else None,
    )


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as made:
        yield made


async def start(world: World, *quotas: Object) -> None:
    """Creates the quotas, and namespaces that cost 1 per hour each."""
    await world.have(*quotas)
    for name, labels in LABELS.items():
        await world.create_namespace(name, "1", **labels)


async def overview(world: World, parameters: str = BY_TEAM, within: str = "") -> Object:
    await world.registry.reader.current_version()
    (bill,) = await world.bill_pages(within, parameters, 1000)
    return bill


def gpu_limits(bill: Object) -> dict[str, str | None]:
    return {team["name"]: team["limits"].get("gpu", {}).get("hard") for team in bill["teams"]}


VISION = quota("vision", team="vision")
RESEARCH = quota("research", gpus=20, department="research")
ONLY_COUNTS = quota("counts") | {
    "spec": {"scope": "shared", "namespaceSelector": {}, "metrics": {}}
}
ALONE = {"speech": None, "sandbox": None}


@pytest.mark.parametrize(
    ("quotas", "expected"),
    [
        ([], dict.fromkeys(LABELS)),
        ([VISION], {"platform/vision": "8"} | ALONE),
        ([VISION, quota("vision-low", gpus=2, team="vision")], {"platform/vision": "2"} | ALONE),
        ([quota("each", "project")], dict.fromkeys(LABELS, "8")),
        ([quota("total"), quota("each", "project", 3)], dict.fromkeys(LABELS, "3")),
        ([VISION, quota("each", "project", 3)], {"platform/vision": "8", "speech": "3", "sandbox": "3"}),
        ([RESEARCH], {"platform/research": "20", "sandbox": None}),
        ([RESEARCH, quota("vision", parent="research", team="vision")], {"leads/vision": "8"} | ALONE),
        ([ONLY_COUNTS], dict.fromkeys(LABELS)),
    ],
    ids=["none", "shared", "two", "project", "total", "default", "department", "divided", "only counts"],
)  # fmt: skip
async def test_each_namespace_is_in_one_team_which_has_only_its_own_limits(
    world: World, quotas: list[Object], expected: dict[str, str | None]
) -> None:
    await start(world, *quotas)
    world.wait(hours=1)

    bill = await overview(world)

    assert gpu_limits(bill) == expected
    assert sorted(name for team in bill["teams"] for name in team["namespaces"]) == sorted(LABELS)
    assert costs(bill) == [(team["name"], str(len(team["namespaces"]))) for team in bill["teams"]]


async def test_a_team_keeps_what_it_has_spent_and_gets_the_days_before_its_quota(
    world: World,
) -> None:
    await start(world)
    world.wait(hours=12)
    await world.have(VISION)
    await world.follow(*LABELS)
    world.wait(days=1)
    await world.relabel("notebooks")
    world.wait(hours=1)

    spent = dict(costs(await overview(world)))

    assert (spent["platform/vision"], spent["notebooks"]) == (str(37 + 24), str(12 + 1))


async def test_a_limit_is_left_out_if_the_team_also_uses_what_it_does_not_count(
    world: World,
) -> None:
    await start(world, VISION)
    await world.have(a_claim("nvidia", {GPU: "8"}, namespace="train", binding=None))
    (team,) = (team for team in (await overview(world))["teams"] if team["limits"])
    assert team["limits"]["gpu"]["state"] == "Exhausted"

    await world.have(a_claim("amd", {"requests.amd.com/gpu": "1"}, namespace="train", binding=None))

    assert gpu_limits(await overview(world))["platform/vision"] is None


async def test_a_team_has_the_budget_that_runs_out_first(world: World) -> None:
    budgets = [quota(name, team="vision") for name in ("large", "small")]
    for budgeted, amount in zip(budgets, ("100", "48"), strict=True):
        budgeted["spec"]["budget"] = {"period": "Month", "metrics": {"cost": amount}}
    await start(world, *budgets)
    world.wait(hours=6)

    (budget,) = (team["budget"] for team in (await overview(world))["teams"] if "budget" in team)

    assert (budget["quota"], budget["spent"]) == ("platform/small", "12.00")
    assert budget["exhaustionTime"] == "2026-01-30T12:00:00Z"


async def test_a_narrow_right_shows_no_other_quota_and_no_shared_limit(world: World) -> None:
    child = quota("vision", parent="research", team="vision")
    await start(world, RESEARCH, child, quota("secret", "project", 1))

    department = await world.quota_bill("platform/research", groupBy="team", outlook="true")
    of_team = await overview(world, within="train")

    assert gpu_limits(department) == {"leads/vision": "8", "speech": None}
    assert "secret" not in str(department)
    assert gpu_limits(of_team) == {"train": "1"}


async def test_the_outlook_adds_up_and_follows_corrections_of_the_previous_month(
    world: World,
) -> None:
    await start(world, VISION)
    await world.have(a_claim("odd", {"cost": "0.0013"}, namespace="speech", binding=None))
    world.wait(days=4)
    await world.record_days()
    before = (await overview(world))["outlook"]
    await world.correct("january", "sandbox", "2026-01-30", "-10")
    await world.correct("february", "train", "2026-02-01", "-5")

    bill = await overview(world)

    outlook = bill["outlook"]
    rows = {row["name"]: row for row in outlook["rows"]}
    assert rows["platform/vision"] == {
        "name": "platform/vision",
        "spent": "67.00",
        "forecast": "1339.00",
    }
    for field, total in (
        ("spent", bill["total"]["roundedCost"]),
        ("forecast", outlook["forecast"]),
    ):
        assert sum(Decimal(row[field]) for row in rows.values()) == Decimal(total)
    assert [day["cost"][:2] for day in outlook["days"]] == ["48", *["96"] * 26]
    assert (before["previous"]["total"], outlook["previous"]["total"]) == ("240.08", "230.08")


@pytest.mark.parametrize(
    "other", ["from=2026-01-02", "interval=day", "groupBy=quota", "metrics=cpu"]
)
async def test_an_outlook_needs_the_cost_of_the_whole_month(world: World, other: str) -> None:
    with pytest.raises(StatusError, match="outlook"):
        await overview(world, f"outlook=true&{other}")
