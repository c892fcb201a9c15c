"""The rows of a bill: groupings, days, corrections and pages."""

from datetime import timedelta
from decimal import Decimal
from typing import Any
from unittest.mock import patch

import pytest

from admission.quota.history.spending_history import KEPT_DAYS
from apis.garden.storage_keys import DAYS, namespace_ledgers_prefix
from apis.garden.v1beta1.register import BILL
from apis.meta.table import cells
from quotaapi.quotaserver.reports.bill.days_reader import DaysReader
from storage.interface import RawPage
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import World, costs
from tests.helpers.objects.builders import a_binding, a_claim, a_correction, a_quota
from tests.helpers.objects.departments import NAMESPACES, RESEARCH, a_team


async def test_every_grouping_has_all_spending(world: World, later) -> None:
    await later(4)

    by_namespace = await world.bill()
    by_label = await world.bill("groupBy=label:department")
    by_quota = await world.bill("groupBy=quota")

    assert costs(by_namespace) == [*(("loose", "9600"), ("shop", "960"), ("speech", "192"), ("vision", "96"))]
    assert costs(by_label) == [("", "9600"), ("research", "288"), ("sales", "960")]
    assert costs(by_quota) == [("", "9600"), ("leads/vision", "96"), (RESEARCH, "288"), ("platform/sales", "960")]
    assert by_namespace["total"] == by_label["total"]
    assert by_label["total"] == {"spent": {"cost": "10848"}, "roundedCost": "10848.00", "correctionCount": 0}
    assert by_namespace["rows"][3]["labels"] == {"department": "research", "team": "vision"}
    assert (by_quota["total"], by_quota["days"]) == (by_label["total"], by_label["days"])


@pytest.mark.parametrize(
    ("label", "namespaces"), [("team=vision", ["shop", "vision"]), ("team=", ["loose", "speech"]), ("team=other", [])]
)
async def test_a_label_selects_the_namespaces_of_one_row(
    world: World, later, label: str, namespaces: list[str]
) -> None:
    await later(4)

    bill = await world.bill(f"label={label}")

    assert [row["name"] for row in bill["rows"]] == namespaces
    assert [row["name"] for row in (await world.usage(f"label={label}"))["rows"]] == namespaces


async def test_a_bill_is_valid_and_covers_this_month_by_default(world: World, later) -> None:
    await later(4)
    await world.correct("credit", "shop", "2026-02-01", "-0.125")

    (bill,) = await world.pages("bills", "limit=500")

    assert (BILL.schema.prune(bill), BILL.schema.validate(bill)) == ([], [])
    assert cells(BILL, bill, None, now=world.now) == [
        *("2026-02-01.2026-02-02", "2026-02-01", "2026-02-02", "4067.88", 1)
    ]
    assert [day["spent"]["cost"] for day in bill["days"]] == ["2712", "1355.875"]
    assert list(bill["units"].items())[:2] == [("cost", "Money"), ("quotaclaims", "Plain")]
    assert (bill["restricted"], bill["warnings"]) == (["cpu", "example.com/secret"], [])


async def test_short_metric_names_select_the_requests_of_pods(world: World, later) -> None:
    gpus = {"requests.nvidia.com/gpu": "1", "requests.amd.com/gpu": "2"}
    metrics = gpus | {"requests.cpu": "1", "limits.cpu": "2"}
    await world.have(a_claim(name="pod", metrics=metrics, namespace="vision", binding=None))
    await later(4)

    async def billed(names: str) -> set[str]:
        return set((await world.bill(f"metrics={names}"))["total"]["spent"])

    assert await billed("gpu") == set(gpus)
    assert await billed("cpu") - {"cpu"} == {"requests.cpu"}
    assert await billed("requests.amd.com/gpu") == {"requests.amd.com/gpu"}


async def test_a_child_quota_cannot_change_the_units_of_other_teams(world: World) -> None:
    gpu = "requests.nvidia.com/gpu"
    disk = "example.com/disk"
    seats = "example.com/seats"
    root = a_quota(name="all", namespace="platform", scope="shared", metrics={disk: "1Ti"}, selects={})
    child = a_team("odd", "vision")
    child["spec"]["metrics"] = {gpu: "1Ki", disk: "1000", seats: "1Ki"}
    await world.have(root, child)
    await world.follow(*NAMESPACES)
    amounts = dict.fromkeys((gpu, disk, seats), "8")
    await world.have(a_claim(name="more", metrics=amounts, namespace="vision", binding=None))
    world.wait(hours=1)

    async def sizes(parameters: str) -> set[str]:
        bill = await world.bill(f"{parameters}&metrics={gpu},{disk},{seats}")
        return {metric for metric, unit in bill["units"].items() if unit == "Bytes"}

    assert await sizes("") == {disk}
    assert await sizes(f"quota={RESEARCH}") == set()
    assert await sizes("quota=leads/odd") == {seats}
    assert await sizes("namespace=vision") == {disk, seats}


async def test_past_days_stay_with_their_quota_and_labels(world: World, later) -> None:
    await later(2)
    questions = [f"to=2026-01-30&groupBy={by}" for by in ("namespace", "label:team", "quota")]
    questions += ["to=2026-01-30&quota=leads/vision", f"to=2026-01-30&quota={RESEARCH}"]
    before = [(await world.bill(question))["rows"] for question in questions]

    await world.delete("quotas", "leads", "vision")
    await world.relabel("speech", department="sales", team="speech")
    await world.follow(*NAMESPACES)
    await later(2)

    assert [(await world.bill(question))["rows"] for question in questions] == before
    assert costs(await world.bill("quota=leads/vision")) == [("vision", "36")]
    assert costs(await world.bill("quota=platform/sales")) == [("shop", "960"), ("speech", "120")]


async def test_a_correction_is_grouped_like_the_day_that_it_corrects(world: World, later) -> None:
    await later(2)
    await world.relabel("vision", department="sales")
    await world.correct("credit", "vision", "2026-01-30", "-20")

    own, credit = (await world.bill("namespace=vision"))["rows"]
    by_label = await world.bill("namespace=vision&groupBy=label:department")
    by_quota = await world.quota_bill(RESEARCH, groupBy="quota", namespace="vision")

    assert (own["spent"], own["net"]) == ({"cost": "48"}, {"cost": "28"})
    assert credit["correction"] == {
        "name": "credit",
        "namespace": "vision",
        "date": "2026-01-30",
        "bookingDate": "2026-01-31",
        "reason": "why credit",
        "createdBy": USER.name,
    }
    assert costs(by_label) == [("research", "36"), ("research", "-20"), ("sales", "12")]
    assert costs(by_quota) == [*(("leads/vision", "36"), ("leads/vision", "-20"), (RESEARCH, "36"), (RESEARCH, "-20"))]
    assert costs(await world.bill("namespace=vision&to=2026-01-29")) == [("vision", "12")]


async def test_a_quota_with_bindings_has_its_own_share_and_enters_no_total(world: World, later) -> None:
    await world.have(
        a_quota(name="trial", scope="project"),
        a_binding(namespace="shop", quotas=["trial"]),
        a_claim("bound", {"cost": "5"}, namespace="shop"),
    )
    await later(2)
    await world.delete("quotaclaims", "shop", "bound")
    credit = a_correction("credit", "shop", "2026-01-30", {"cost": "-1"})
    credit["spec"]["quotas"] = [{"namespace": "garden-trial", "name": "trial"}]
    await world.have(credit)
    await later(2)
    named = "quota=garden-trial/trial"

    assert costs(await world.bill("namespace=shop")) == [("shop", "1200"), ("shop", "-1")]
    assert costs(await world.bill(named)) == [("shop", "240"), ("shop", "-1")]
    assert costs(await world.bill(named, within="shop")) == [("shop", "240"), ("shop", "-1")]
    assert costs(await world.bill(f"{named}&groupBy=label:department")) == [("sales", "240"), ("sales", "-1")]
    assert costs(await world.quota_bill("garden-trial/trial")) == [("shop", "240"), ("shop", "-1")]
    for within in ("", "shop"):
        by_quota = await world.bill("groupBy=quota", within=within)
        assert ("garden-trial/trial", "240") in costs(by_quota)
        assert by_quota["total"] == (await world.bill(within=within))["total"]


async def test_a_day_counts_once_if_a_selector_takes_over_the_name_of_a_bound_quota(world: World, later) -> None:
    await world.have(
        a_quota(name="trial", scope="project"),
        a_binding(namespace="shop", quotas=["trial"]),
        a_claim("bound", {"cost": "5"}, namespace="shop"),
    )
    await later(1)
    await world.delete("quotaclaims", "shop", "bound")
    await world.delete("crosssecretbindings", "shop", "binding")
    await world.delete("quotas", "garden-trial", "trial")
    await world.have(a_quota(name="trial", scope="project", selects={"department": "sales"}))
    await world.follow("shop")
    await later(1)

    bill = await world.bill("quota=garden-trial/trial&to=2026-01-30&interval=day")

    assert costs(bill) == [("shop", "60"), ("shop", "300")]


@pytest.mark.parametrize("interval", ["", "day"])
@pytest.mark.parametrize("grouping", ["namespace", "quota", "item", "workload"])
async def test_every_page_has_the_totals_of_the_whole_bill(world: World, grouping: str, interval: str) -> None:
    await world.create_namespace("fractions", "0.0003")
    world.wait(days=2)
    for name in ("first", "second"):
        await world.correct(name, "shop", "2026-01-29", "-1.004")
    await world.record_days()
    world.wait(days=2)
    asked = f"interval={interval}&groupBy={grouping}&from=2026-01-01&to=2026-12-31"
    (whole,) = await world.pages("bills", asked)

    for limit in (1, 2, 7):
        pages = await world.pages("bills", f"{asked}&limit={limit}")

        assert [page["rows"] for page in pages] == [
            whole["rows"][start : start + limit] for start in range(0, len(whole["rows"]), limit)
        ]
        assert all(page | {"rows": []} == whole | {"rows": []} for page in pages)


async def test_the_bill_of_a_quota_has_pages(world: World) -> None:
    world.wait(days=2)

    pages = await world.pages("bills", "interval=day&limit=4", quota=RESEARCH)

    assert [len(page["rows"]) for page in pages] == [4, 2]


async def test_a_day_that_is_recorded_while_the_bill_is_read_counts_once(world: World) -> None:
    world.wait(days=2)
    expected = await world.bill(f"quota={RESEARCH}")
    backend = world.registry.backend
    read_range = backend.range

    async def record_first(prefix: str, **options: Any) -> RawPage:
        await world.record_days()
        return await read_range(prefix, **options)

    with patch.object(backend, "range", record_first):
        during = await world.bill(f"quota={RESEARCH}")

    assert during["rows"] == expected["rows"]
    assert (await read_range(DAYS)).records


async def test_a_recorded_day_replaces_what_an_outdated_ledger_predicts(world: World) -> None:
    outdated = list(world.registry.sources.cached(namespace_ledgers_prefix("shop")))
    world.wait(hours=2)
    await world.delete("quotaclaims", "shop", "claim")
    world.wait(days=1)
    await world.record_days()

    with patch.object(DaysReader, "ledgers", return_value=outdated):
        bill = await world.bill("namespace=shop&to=2026-01-29")

    assert costs(bill) == [("shop", "20")]


async def test_the_forecast_includes_the_months_own_corrections_and_is_the_same_in_every_grouping(
    world: World, later
) -> None:
    await world.have(
        a_quota(name="trial", scope="project"),
        a_binding(namespace="speech", quotas=["trial"]),
        a_claim("odd", {"cost": "0.0013"}, namespace="speech"),
    )
    await later(4)
    await world.correct("january", "loose", "2026-01-30", "-10")
    await world.correct("own", "loose", "2026-02-01", "-10")
    await world.correct("february", "vision", "2026-02-01", "-5")

    by_namespace = (await world.bill("from="))["forecast"]
    by_quota = (await world.bill("from=&to=2026-02-28&groupBy=quota"))["forecast"]

    assert {row["name"]: row["cost"] for row in by_quota["rows"]} == {
        "": "67190.00",
        "garden-trial/trial": "0.87",
        "leads/vision": "667.00",
        RESEARCH: "2011.87",
        "platform/sales": "6720.00",
    }
    assert by_quota["cost"] == by_namespace["cost"] == str(sum(Decimal(row["cost"]) for row in by_namespace["rows"]))
    assert by_quota["days"] == by_namespace["days"]
    assert [day["cost"][:4] for day in by_quota["days"]] == ["1356", *["2712"] * 26]


@pytest.mark.parametrize("other", ["from=2026-01-02", "to=2026-01-28", "to=2026-02-01", "interval=day", "metrics=cpu"])
async def test_a_forecast_needs_the_cost_of_the_current_month(world: World, other: str) -> None:
    assert "forecast" in await world.bill()
    assert "forecast" not in await world.bill(other)


@pytest.mark.parametrize(("age_days", "warns"), [(KEPT_DAYS, False), (KEPT_DAYS + 1, True)])
async def test_a_bill_warns_if_it_begins_before_the_oldest_stored_day(world: World, age_days: int, warns: bool) -> None:
    day = world.now.date() - timedelta(age_days)

    bill = await world.bill(f"from={day}&to={day}")

    assert bool(bill.get("warnings")) == warns


@pytest.mark.parametrize(
    "asked", ["", "groupBy=item", "interval=day&limit=2", "quota=platform/sales", "namespace=shop", "label=team=vision"]
)
async def test_a_bill_says_when_its_records_begin(world: World, later, asked: str) -> None:
    await later(4)

    for first, expected in (("2025-03-01", [True]), ("2026-01-28", [True]), ("2026-01-29", [])):
        for page in await world.pages("bills", f"from={first}&to=2026-02-28&{asked}"):
            assert ["2026-01-29" in warning for warning in page["warnings"]] == expected


async def test_idle_days_are_not_the_beginning_of_the_records(world: World, later) -> None:
    await later(1)
    await world.delete("quotaclaims", "shop", "claim")
    await later(5)
    await world.have(a_claim(metrics={"cost": "1"}, namespace="shop", binding=None))
    await later(1)

    bill = await world.bill("namespace=shop&from=2026-02-01")

    assert (bill["days"][0]["date"], bill["warnings"]) == ("2026-02-04", [])
