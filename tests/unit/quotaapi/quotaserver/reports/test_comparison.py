"""The bill of a calendar month shows the change from the month before. Spending begins on January 29 at noon."""

from datetime import timedelta
from decimal import Decimal

import pytest

from admission.enforcement.gaps import Gap, encode_gaps
from apis.garden.storage_keys import gaps_key
from apis.meta.storage.transaction import Put, Transaction
from apis.meta.values import Object
from tests.helpers.in_process.world import World
from tests.helpers.objects.builders import a_claim
from tests.helpers.objects.departments import RESEARCH

JANUARY = "from=2026-01-01&to=2026-01-31"
FEBRUARY = "from=2026-02-01&to=2026-02-28"
MARCH = "from=2026-03-01"


def change(row: Object) -> tuple[object, object]:
    return row.get("previousCost"), row.get("costChange")


def changes(bill: Object) -> dict[str, tuple[object, object]]:
    return {row["name"]: change(row) for row in bill["rows"] if "correction" not in row}


async def test_a_closed_month_is_compared_with_the_whole_month_before(world: World, later) -> None:
    await world.delete("quotaclaims", "loose", "claim")
    await later(4)
    await world.delete("quotaclaims", "speech", "claim")
    await later(27)
    await world.delete("quotaclaims", "shop", "claim")
    await world.create_namespace("new", "1")
    await later(31)

    bill = await world.bill(f"{MARCH}&to=2026-03-31")

    assert changes(bill) == {
        "new": ("0.00", "732.00"),
        "shop": ("6720.00", "-6600.00"),
        "speech": ("72.00", "-72.00"),
        "vision": ("672.00", "72.00"),
    }
    assert change(bill["total"]) == ("7464.00", "-5868.00")
    assert [day["cost"] for day in bill["previousMonth"]["days"][:3]] == ["312.00", "288.00", "264.00"]


async def test_the_month_in_which_the_records_begin_is_not_compared(world: World) -> None:
    world.wait(days=40)

    bill = await world.bill(FEBRUARY)

    assert bill["previousMonth"]["cost"] == "6780.00"
    assert "costChange" not in str(bill)


@pytest.mark.parametrize(("hours", "is_compared"), [(20, True), (30, False)])
async def test_a_month_with_long_gaps_is_not_compared(world: World, hours: int, *, is_compared: bool) -> None:
    world.wait(days=10)
    for cluster in ("east", "west"):
        gap = Gap("", cluster, world.now, world.now + timedelta(hours=hours))
        await world.registry.backend.commit(Transaction({}, [Put(gaps_key(cluster, ""), encode_gaps([gap]))]))
    world.wait(days=30)

    assert ("costChange" in (await world.bill(MARCH))["total"]) == is_compared


async def test_a_month_that_begins_with_idle_days_is_compared(world: World) -> None:
    world.wait(days=1)
    await world.delete("quotaclaims", "shop", "claim")
    world.wait(days=5)
    await world.have(a_claim(metrics={"cost": "1"}, namespace="shop", binding=None))
    world.wait(days=35)

    assert "costChange" in (await world.bill(MARCH, within="shop"))["total"]


async def test_a_running_month_is_compared_up_to_the_same_day_and_time(world: World, later) -> None:
    await later(40)
    bill = await world.bill(MARCH)
    assert changes(bill)["vision"] == ("228.00", "0.00")
    assert (bill["total"]["costChange"], bill["previousMonth"]["cost"]) == ("0.00", "75936.00")
    assert (await world.bill(f"{MARCH}&groupBy=item"))["total"] == bill["total"]

    await later(20)  # February has no 30th.
    assert changes(await world.bill(MARCH))["vision"] == ("672.00", "36.00")


@pytest.mark.parametrize("grouping", ["namespace", "quota", "label:team", "item", "cluster", "workload"])
async def test_a_quota_is_compared_with_its_own_bill(world: World, grouping: str) -> None:
    for month in ("02", "03"):
        world.wait(days=25)
        await world.correct(f"own-{month}", "vision", f"2026-{month}", f"-{int(month)}")
        await world.correct(f"earlier-{month}", "vision", "2026-01", "-20")
    world.wait(days=25)

    bill = await world.bill(f"{MARCH}&to=2026-03-31&groupBy={grouping}", quota=RESEARCH)

    assert change(bill["total"]) == (bill["previousMonth"]["cost"], "215.00") == ("2014.00", "215.00")
    rows = [row for row in bill["rows"] if "parent" not in row]
    expected = 0 if grouping in ("item", "cluster", "workload") else 215
    assert sum(Decimal(row.get("costChange", 0)) for row in rows) == expected


async def test_a_recreated_namespace_is_not_compared_with_its_predecessor(world: World, later) -> None:
    await later(5)
    assert "previousMonth" in await world.bill(FEBRUARY, within="shop")

    await world.create_namespace("shop", "")
    await later(2)

    assert "previousMonth" not in await world.bill(FEBRUARY, within="shop")


async def test_other_bills_have_no_comparison(world: World) -> None:
    world.wait(days=40)
    for asked in (
        JANUARY,
        f"{FEBRUARY}&interval=day",
        f"{FEBRUARY}&metrics=cpu",
        "from=2026-02-02&to=2026-02-28",
        "from=2026-02-01&to=2026-02-27",
        "from=2026-02-01&to=2026-03-31",
        "from=2026-04-01&to=2026-04-30",
        "from=0001-01-01&to=0001-01-31",
    ):
        assert "previous" not in str(await world.bill(asked)), asked

    world.wait(days=361)  # Part of January is now too old.
    assert "previous" not in str(await world.bill(FEBRUARY))
