"""Bills: which days they include, what they cost to read, and what they may reveal."""

import re
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any
from unittest.mock import patch

import pytest
import pytest_asyncio

from admission.quota.books import Books
from admission.quota.history import KEPT_DAYS, books_of
from apis.garden.storage_keys import DAYS
from apis.garden.v1beta1.register import BILL
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot
from apis.meta.table import cells
from apis.meta.values import Object
from quotaapi.quotaserver.computed import days_reader
from storage.interface import RawPage
from tests.builders import a_binding, a_claim, a_meter, a_quota
from tests.fakes.registry_rig import USER
from tests.unit.quotaapi.quotaserver.computed.world import World, a_world, costs

RESEARCH = "platform/research"
NAMESPACES = ("vision", "speech", "shop", "loose")


def a_team(name: str, team: str, parent: str = RESEARCH) -> Object:
    return a_quota(
        name=name, namespace="leads", scope="shared", selects={"team": team}, parent=parent
    )


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """Research pays 1 and 2 an hour in two namespaces, sales pays 10, and a namespace without a quota pays 100."""
    async with a_world() as made:
        for name, metric in (("research", "cpu"), ("sales", "example.com/secret")):
            await made.have(
                a_quota(
                    name=name,
                    namespace="platform",
                    scope="shared",
                    metrics={metric: "20"},
                    selects={"department": name},
                )
            )
        await made.have(a_team("vision", "vision"))
        await made.create_namespace("vision", "1", department="research", team="vision")
        await made.create_namespace("speech", "2", department="research")
        await made.create_namespace("shop", "10", department="sales", team="vision")
        await made.create_namespace("loose", "100")
        yield made


@pytest.fixture(params=["in ledgers", "in the history"])
def later(request: pytest.FixtureRequest, world: World) -> Callable[[int], Awaitable[None]]:
    """Lets days pass, with or without a leader that records them. No bill may depend on that."""

    async def wait(days: int) -> None:
        world.wait(days=days)
        if request.param == "in the history":
            await world.record_days()

    return wait


async def test_every_grouping_has_all_spending(world: World, later) -> None:
    await later(4)

    by_namespace = await world.bill()
    by_label = await world.bill("groupBy=label:department")
    by_quota = await world.bill("groupBy=quota")

    assert costs(by_namespace) == [
        *(("loose", "9600"), ("shop", "960"), ("speech", "192"), ("vision", "96"))
    ]
    assert costs(by_label) == [("", "9600"), ("research", "288"), ("sales", "960")]
    assert costs(by_quota) == [("leads/vision", "96"), (RESEARCH, "288"), ("platform/sales", "960")]
    assert by_namespace["total"] == by_label["total"]
    assert by_label["total"] == {"spent": {"cost": "10848"}, "roundedCost": "10848.00"}
    assert by_namespace["rows"][3]["labels"] == {"department": "research", "team": "vision"}
    assert by_quota.keys().isdisjoint({"total", "days"})
    assert "total" not in by_quota["inUse"]


@pytest.mark.parametrize(
    ("label", "namespaces"),
    [("team=vision", ["shop", "vision"]), ("team=", ["loose", "speech"]), ("team=other", [])],
)
async def test_a_label_selects_the_namespaces_of_one_row(
    world: World, later, label: str, namespaces: list[str]
) -> None:
    await later(4)

    bill = await world.bill(f"label={label}")

    assert [row["name"] for row in bill["rows"]] == namespaces
    assert [row["name"] for row in bill["inUse"]["rows"]] == namespaces


async def test_a_bill_is_valid_and_covers_this_month_by_default(world: World, later) -> None:
    await later(4)
    await world.correct("credit", "shop", "2026-02-01", "-0.125")

    (bill,) = await world.bill_pages("", "limit=500", 1000)

    assert (BILL.schema.prune(bill), BILL.schema.validate(bill)) == ([], [])
    assert cells(BILL, bill, None, now=world.now) == [
        *("2026-02-01.2026-02-02", "2026-02-01", "2026-02-02", "4067.88", 1)
    ]
    assert [day["spent"]["cost"] for day in bill["days"]] == ["2711.875", "1356"]
    assert list(bill["units"].items())[:2] == [("cost", "Money"), ("quotaclaims", "Plain")]
    assert (bill["restricted"], bill["warnings"]) == (["cpu", "example.com/secret"], [])
    assert bill["inUse"]["total"]["running"] == {"cost": "113", "quotaclaims": "4"}
    assert bill["inUse"]["rows"][3]["quotas"] == [RESEARCH, "leads/vision"]
    assert "inUse" not in await world.bill("to=2026-02-01")


async def test_a_child_quota_cannot_change_the_units_of_other_teams(world: World) -> None:
    gpu = "requests.nvidia.com/gpu"
    disk = "example.com/disk"
    seats = "example.com/seats"
    root = a_quota(
        name="all", namespace="platform", scope="shared", metrics={disk: "1Ti"}, selects={}
    )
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


async def test_a_correction_is_a_row_of_its_day_in_every_grouping(world: World, later) -> None:
    await later(2)
    await world.relabel("vision", department="sales")
    await world.correct("credit", "vision", "2026-01-30", "-20")

    own, credit = (await world.bill("namespace=vision"))["rows"]
    by_label = await world.bill("namespace=vision&groupBy=label:department")
    by_quota = await world.quota_bill(RESEARCH, groupBy="quota", project="vision")

    assert (own["spent"], own["net"]) == ({"cost": "48"}, {"cost": "28"})
    assert credit["correction"] == {
        "name": "credit",
        "namespace": "vision",
        "date": "2026-01-30",
        "reason": "why credit",
        "createdBy": USER.name,
    }
    assert costs(by_label) == [("research", "36"), ("research", "-20"), ("sales", "12")]
    assert costs(by_quota) == [
        *(("leads/vision", "36"), ("leads/vision", "-20"), (RESEARCH, "36"), (RESEARCH, "-20"))
    ]
    assert costs(await world.bill("namespace=vision&to=2026-01-29")) == [("vision", "12")]


async def test_a_quota_with_bindings_has_its_own_share_and_enters_no_total(
    world: World, later
) -> None:
    await world.have(
        a_quota(name="trial", scope="project"),
        a_binding(namespace="shop", quotas=["trial"]),
        a_claim("bound", {"cost": "5"}, namespace="shop"),
    )
    await later(2)
    await world.delete("quotaclaims", "shop", "bound")
    await world.correct("credit", "shop", "2026-01-30", "-1")
    await later(2)
    named = "quota=garden-trial/trial"

    assert costs(await world.bill("namespace=shop")) == [("shop", "1200"), ("shop", "-1")]
    assert costs(await world.bill(named)) == [("shop", "240")]
    assert costs(await world.bill(named, within="shop")) == [("shop", "240")]
    assert costs(await world.bill(f"{named}&groupBy=label:department")) == [("sales", "240")]
    assert costs(await world.quota_bill("garden-trial/trial")) == [("shop", "240")]
    for within in ("", "shop"):
        by_quota = await world.bill("groupBy=quota", within=within)
        assert costs(by_quota)[0] == ("garden-trial/trial", "240")


async def test_a_day_counts_once_if_a_selector_takes_over_the_name_of_a_bound_quota(
    world: World, later
) -> None:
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


async def test_pages_by_day_are_bills_of_adjacent_ranges(world: World, later) -> None:
    await later(4)
    asked = "interval=day&from=2026-01-01&to=2026-12-31"

    (whole,) = await world.bill_pages("", asked, 1000)
    pages = await world.bill_pages("", asked, 7)

    assert [page["metadata"]["name"] for page in pages] == [
        *("2026-01-01.2026-01-30", "2026-01-31.2026-02-01", "2026-02-02.2026-12-31")
    ]
    assert [row for page in pages for row in page["rows"]] == whole["rows"]
    assert ["inUse" in page for page in pages] == [False, False, True]


async def test_the_bill_of_a_usage_report_follows_its_lists_and_has_pages(world: World) -> None:
    world.wait(days=2)
    world.registry = replace(world.registry, biller=replace(world.registry.biller, page_rows=4))
    asked = {"include": "projects,bill", "interval": "day", "limit": "1"}

    pages = [await world.page(RESEARCH, asked)]
    while "continue" in pages[-1]:
        pages.append(await world.page(RESEARCH, asked | {"continue": pages[-1]["continue"]}))

    assert [len(page["projects"]) for page in pages] == [1, 1, 0]
    assert [len(page.get("bill", {"rows": []})["rows"]) for page in pages] == [0, 4, 2]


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


# Rights


async def test_a_quotas_report_reveals_nothing_of_another_department(world: World, later) -> None:
    await world.have(
        a_quota(
            name="audit", namespace="platform", scope="shared", metrics={"gpu": "1"}, selects={}
        ),
        a_team("cashiers", "vision", parent="platform/sales"),
        a_quota(name="trial", scope="project"),
        a_binding(namespace="vision", quotas=["trial"]),
        a_claim("bound", {"cost": "5"}, namespace="vision"),
    )
    await world.follow(*NAMESPACES)
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")

    reports = [
        await world.quota_bill(quota, groupBy=by, project=namespace, interval=interval)
        for quota in (RESEARCH, "leads/vision")
        for by in ("namespace", "label:department", "quota")
        for namespace in ("", "shop")
        for interval in ("", "day")
    ]
    reports.append(await world.report(RESEARCH))

    assert costs(reports[0]) == [("speech", "96"), ("vision", "288")]
    assert reports[0]["restricted"] == ["cpu"]
    assert not re.search("shop|sales|cashiers|audit|gpu|trial|secret|hidden|loose", str(reports))
    assert RESEARCH not in str(await world.quota_bill("leads/vision", groupBy="quota"))
    assert await world.quota_bill(RESEARCH, project="shop") == await world.quota_bill(
        RESEARCH, project="missing"
    )


async def test_reusing_the_name_of_a_deleted_quota_reveals_none_of_its_days(
    world: World, later
) -> None:
    await world.have(a_team("shared-name", "vision", parent="platform/sales"))
    await world.follow("shop")
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    await world.delete("quotas", "leads", "shared-name")
    with pytest.raises(StatusError, match="not found"):
        await world.quota_bill("leads/shared-name")

    await world.have(a_team("shared-name", "vision"))
    before_the_leader = await world.page("leads/shared-name", {"include": "projects,objects,bill"})
    await world.follow(*NAMESPACES)
    await later(1)
    bill = await world.quota_bill("leads/shared-name")

    assert costs(bill) == [("vision", "36")]
    assert not re.search("shop|sales|hidden", str((before_the_leader, bill)))
    assert costs(await world.bill("quota=leads/shared-name")) == [
        *(("shop", "360"), ("shop", "-1"), ("vision", "36"))
    ]


async def test_a_namespace_that_changes_departments_takes_no_past_day_along(
    world: World, later
) -> None:
    await later(2)
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    await world.relabel("shop", department="research")
    await later(1)

    joined = await world.quota_bill(RESEARCH, project="shop")
    left = await world.quota_bill("platform/sales")

    assert costs(joined) == [("shop", "360")]
    assert not re.search("sales|hidden", str(joined))
    assert (costs(left), left["inUse"]["rows"]) == ([("shop", "360"), ("shop", "-1")], [])


async def test_a_recreated_namespace_reveals_nothing_of_its_predecessor(
    world: World, later
) -> None:
    await later(1)
    await world.delete("quotaclaims", "shop", "claim")
    await world.correct("hidden", "shop", "2026-01-30", "-1")
    world.registry.namespaces.remove("shop")
    gone = await world.bill(within="shop")
    await later(1)

    await world.create_namespace("shop", "", department="research")
    unused = await world.bill("metrics=", within="shop")
    await world.have(a_claim(metrics={"cost": "3"}, namespace="shop", binding=None))
    world.wait(hours=1)
    questions = ("", "groupBy=quota", "groupBy=label:department", "quota=platform/sales")
    used = [await world.bill(question, within="shop") for question in questions]

    assert (gone["rows"], unused["rows"], len(gone["warnings"])) == ([], [], 1)
    assert [costs(bill) for bill in used] == [
        *([("shop", "3")], [(RESEARCH, "3")], [("research", "3")], [])
    ]
    assert not re.search("sales|secret|hidden", str((gone, unused, used)))
    assert costs(await world.bill("namespace=shop")) == [("shop", "243"), ("shop", "-1")]


# Cost


@contextmanager
def accounts_read(world: World) -> Iterator[set[str]]:
    """Collects the keys of all ledgers that are decoded, and of all records that are read from etcd."""
    keys: set[str] = set()
    backend = world.registry.backend
    read = backend.read
    read_range = backend.range

    def decode(ledger: Record) -> Books | None:
        keys.add(ledger.key)
        return books_of(ledger)

    async def spy_read(wanted: Collection[str]) -> tuple[int, dict[str, Snapshot]]:
        keys.update(wanted)
        return await read(wanted)

    async def spy_range(prefix: str, **options: Any) -> RawPage:
        page = await read_range(prefix, **options)
        keys.update((prefix, *(record.key for record in page.records)))
        return page

    with (
        patch.object(backend, "read", spy_read),
        patch.object(backend, "range", spy_range),
        patch.object(days_reader, "books_of", decode),
    ):
        yield keys


@pytest.mark.parametrize("asked", [f"quota={RESEARCH}", "namespace=vision&groupBy=quota"])
async def test_a_teams_bill_reads_nothing_of_other_teams(world: World, asked: str) -> None:
    world.wait(days=4)
    await world.record_days()

    with accounts_read(world) as keys:
        await world.bill(asked)

    assert {".ledger/namespaces/vision/all", "~days/2026-01-30/vision"} <= keys
    assert not re.search("shop|loose", str(keys))


async def test_dates_that_can_have_no_spending_are_not_read(world: World) -> None:
    world.wait(hours=1)

    with accounts_read(world) as keys:
        ever = await world.bill("from=0001-01-01&to=9999-12-31&interval=day")
    with accounts_read(world) as none:
        await world.bill("from=2030-01-01&to=9999-12-31")
        await world.bill("from=0001-01-01&to=2020-01-01")

    assert (ever["total"]["spent"], len(ever["warnings"])) == ({"cost": "113"}, 1)
    assert sum(key.startswith(DAYS) for key in keys) == KEPT_DAYS + 1
    assert not any(key.startswith(DAYS) for key in none)


# Parameters


async def test_a_label_that_is_not_recorded_gets_a_warning(world: World) -> None:
    world.wait(hours=1)

    bill = await world.bill("groupBy=label:owner")

    assert (costs(bill), len(bill["warnings"])) == ([("", "113")], 1)


async def test_a_meter_that_is_out_of_order_gets_a_warning_from_its_first_day(world: World) -> None:
    await world.have(a_meter())
    world.wait(hours=1)

    assert len((await world.bill())["warnings"]) == 1
    assert (await world.bill("to=2026-01-28"))["warnings"] == []


@pytest.mark.parametrize("selector", ["labelSelector=team", "fieldSelector=metadata.name%3Dx"])
async def test_selectors_apply_to_the_bill_as_to_any_object(world: World, selector: str) -> None:
    assert await world.bill_pages("", selector, 1000) == []


async def test_objects_are_grouped_with_or_without_a_quota_and_only_in_the_bills_namespaces(
    world: World,
) -> None:
    for namespace, cpus in (("vision", "1"), ("loose", "3"), ("speech", "2")):
        reference = {"resource": "pods", "name": "train", "workload": "Job/train"}
        await world.have(
            a_claim("train", {"cpu": cpus}, namespace=namespace, binding=None, objectRef=reference)
        )

    async def largest(within: str, limit: int) -> list[str]:
        bill = await world.bill(f"objectsBy=workload&sortBy=cpu&maxGroups={limit}", within=within)
        return [group["name"] for group in bill["inUse"]["groups"]]

    assert await largest("", 2) == ["loose/Job/train", "speech/Job/train"]
    assert await largest("vision", 9) == ["vision/Job/train", ""]


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("month=2026-01", 'unknown parameter "month".* from, to, '),
        ("from=2026-02-30", 'invalid from "2026-02-30"'),
        ("to=20260101", 'invalid to "20260101"'),
        ("from=2026-02-01&to=2026-01-01", 'invalid from "2026-02-01".* 2026-01-01'),
        ("quota=research", 'invalid quota "research"'),
        ("quota=a/b/c", 'invalid quota "a/b/c"'),
        ("namespace=a/b", 'invalid namespace "a/b"'),
        ("namespace=shop", 'invalid namespace "shop".* URL'),
        ("groupBy=owner", 'invalid groupBy "owner"'),
        ("groupBy=label:", 'invalid groupBy "label:"'),
        ("interval=week", 'invalid interval "week"'),
        ("metrics=gpu,gups", 'invalid metrics "gups"'),
        ("objectsBy=team", 'invalid objectsBy "team"'),
        ("objectsBy=workload&quota=platform/research", 'invalid objectsBy "workload".* quota'),
        ("objectsBy=workload&maxGroups=-1", 'invalid maxGroups "-1"'),
        ("continue=x", 'invalid continue "x"'),
    ],
)
async def test_a_wrong_parameter_is_named(world: World, given: str, message: str) -> None:
    with pytest.raises(StatusError, match=message) as raised:
        await world.bill_pages("vision", given, 1000)

    assert raised.value.code == 400
