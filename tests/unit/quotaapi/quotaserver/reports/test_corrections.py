"""What Corrections do to bills and budgets. Each test starts at noon on 29 January."""

from collections.abc import AsyncIterator, Iterator
from decimal import Decimal

import pytest
import pytest_asyncio

from apis.garden.v1beta1.reports.correction import CORRECTION
from apis.meta.encoding.codec import Decoded, decode_json
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.console.exports.bill_export import exported
from quotaapi.console.model.bill_values import parse_bill
from quotaapi.console.plugin.bill.report import _rounded, amount_text
from quotaapi.console.web.models.bill_columns import group_columns
from quotaapi.console.web.models.tables import Cell
from quotaapi.quotaserver.ledger_indexes import LEDGERS_BY_QUOTA
from tests.helpers.facts import mentions
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import World, a_world, costs
from tests.helpers.objects.builders import a_binding, a_claim, a_quota, an_object
from tests.helpers.status_errors import raises_status

DAY = "2026-01-29"
JANUARY = "to=2026-01-31"
FEBRUARY = "from=2026-02-01"


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as empty:
        yield empty


def budgeted(name: str, period: str = "Month", *, scope: str = "shared", selects: bool = True) -> Object:
    """Returns a quota with a budget of 100, which selects the team of the same name."""
    quota = a_quota(name=name, scope=scope, selects={"team": name} if selects else None)
    quota["spec"]["budget"] = {"metrics": {"cost": "100"}, "period": period}
    return quota


def refs(*names: str) -> list[Object]:
    return [{"namespace": "garden-trial", "name": name} for name in names]


async def spend(world: World, namespace: str, cost: str, team: str, hours: int = 1) -> None:
    await world.create_namespace(namespace, cost, team=team)
    world.wait(hours=hours)
    await world.delete("quotaclaims", namespace, "claim")


async def create(world: World, name: str, spec: Object, *, dry_run: bool = False) -> Object:
    """Creates a Correction, and returns its status with the response's `warnings`."""
    body = Decoded(an_object("Correction", name=name, spec=spec | {"reason": "A test."}))
    written = await world.registry.served["corrections"].create(USER, "", body, WriteOptions(dry_run=dry_run))
    stored = decode_json(written.body).value
    assert (CORRECTION.schema.prune(stored), CORRECTION.schema.validate(stored)) == ([], [])
    return {**stored["status"], "warnings": list(written.warnings)}


def terms(cost: str, when: str = DAY, **more: object) -> Object:
    return {"namespace": "shop", "date": when, "metrics": {"cost": cost}, **more}


def budgets(status: Object) -> dict[str, tuple[str, str]]:
    return {change["quotaRef"]["name"]: (change["before"], change["after"]) for change in status["budgetChanges"]}


async def refused_at(world: World, spec: Object) -> list[str]:
    with pytest.raises(StatusError) as refusal:
        await create(world, "refused", spec)
    return [cause["field"] for cause in (refusal.value.details or {})["causes"]]


async def admits(world: World, namespace: str, binding: str | None = None) -> bool:
    try:
        await world.have(a_claim("next", {"cost": "1"}, namespace=namespace, binding=binding))
    except StatusError as refusal:
        if refusal.code != 403:
            raise
        return False
    await world.delete("quotaclaims", namespace, "next")
    return True


async def test_a_credit_for_last_month_leaves_it_closed_and_goes_to_its_owners(world: World) -> None:
    await world.have(budgeted("a"), budgeted("b"))
    await spend(world, "shop", "10", "a", hours=48)
    world.wait(days=3)
    await world.relabel("shop", team="b")
    await world.record_days()
    queries = [f"{JANUARY}&{more}" for more in ("interval=day", "groupBy=quota", "groupBy=label:team")]
    closed = [await world.bill(query) for query in queries]

    status = await create(world, "credit", terms("-400", "2026-01"))

    for query, before in zip(queries, closed, strict=True):
        after = await world.bill(query)
        (later,) = after.pop("laterCorrections")
        assert (later["correction"]["name"], later["roundedCost"]) == ("credit", "-400.00")
        assert after | {"metadata": {}} == before | {"metadata": {}}
    assert "laterCorrections" not in await world.bill(JANUARY, quota="garden-trial/b")
    assert (status["bookingDate"], status["budgetChanges"]) == ("2026-02-03", [])
    assert status["spendingChanges"] == [{"metric": "cost", "before": "480", "change": "-400", "after": "80"}]
    bill = await world.bill(FEBRUARY)
    assert bill["total"]["roundedCost"] == "-400.00"
    assert (bill["total"]["periodCost"], bill["forecast"]["cost"]) == ("0", "0.00")
    assert bill["rows"][-1]["labels"] == {"team": "a"}
    assert (await world.bill(FEBRUARY, quota="garden-trial/a"))["total"]["spent"] == {"cost": "-400"}
    assert (await world.bill(FEBRUARY, quota="garden-trial/b"))["rows"] == []


async def test_credits_for_a_month_and_for_its_days_share_the_remaining_spending(world: World) -> None:
    await spend(world, "shop", "10", "a", hours=48)
    await create(world, "day", terms("-100"))

    assert await refused_at(world, terms("-381", "2026-01")) == ["spec.metrics[cost]"]
    await create(world, "month", terms("-370", "2026-01"))
    assert await refused_at(world, terms("-11", "2026-01-30")) == ["spec.metrics[cost]"]
    await create(world, "rest", terms("-10", "2026-01-30"))


async def test_a_credit_for_the_day_of_a_move_warns(world: World) -> None:
    await world.have(budgeted("a"))
    await world.create_namespace("shop", "1", team="a")
    world.wait(days=1)
    await world.relabel("shop", team="b")

    (warning,) = (await create(world, "day", terms("-1", "2026-01-30")))["warnings"]
    assert "garden-trial/a" in warning


@pytest.mark.parametrize(("period", "changes"), [("Day", False), ("Week", False), ("Month", True), ("Once", True)])
async def test_a_budget_changes_only_if_its_period_contains_the_whole_month(
    world: World, period: str, *, changes: bool
) -> None:
    await world.have(budgeted("a", period))
    await spend(world, "shop", "1000", "a")

    status = await create(world, "credit", terms("-990", "2026-01", quotas=refs("a")))

    assert await admits(world, "shop") == bool(budgets(status)) == changes
    assert bool(status["warnings"]) != changes


async def test_after_a_move_the_dry_run_shows_the_wrong_budget_and_the_right_one_can_be_named(world: World) -> None:
    await world.have(budgeted("a"), budgeted("b"))
    await world.create_namespace("stays", "", team="a")
    await spend(world, "shop", "1000", "a")
    await spend(world, "other", "1000", "b")
    await world.relabel("shop", team="b")

    assert budgets(await create(world, "credit", terms("-1000"), dry_run=True)) == {"b": ("1000", "0")}
    assert budgets(await create(world, "credit", terms("-1000", quotas=[]), dry_run=True)) == {}
    assert budgets(await create(world, "credit", terms("-1000", quotas=refs("a")))) == {"a": ("1000", "0")}

    assert (await admits(world, "stays"), await admits(world, "other")) == (True, False)


@pytest.mark.parametrize("scope", ["shared", "project"])
async def test_an_undo_does_not_charge_a_budget_that_the_credit_did_not_reach(world: World, scope: str) -> None:
    await spend(world, "shop", "1000", "a")
    await world.have(budgeted("a", scope=scope))
    await world.follow("shop")

    await create(world, "credit", terms("-900"))
    status = await create(world, "undo", {"undoes": "credit"})

    assert (budgets(status), await admits(world, "shop")) == ({}, True)
    assert costs(await world.bill()) == [("shop", "1000"), ("shop", "-900"), ("shop", "900")]
    assert await refused_at(world, {"undoes": "credit"}) == ["spec.undoes"]
    assert await refused_at(world, {"undoes": "undo"}) == ["spec.undoes"]


@pytest.mark.parametrize(("period", "expected"), [("Month", {}), ("Year", {"a": ("10", "1000")})])
async def test_an_undo_skips_periods_that_have_ended(world: World, period: str, expected: Object) -> None:
    await world.have(budgeted("a", period))
    await spend(world, "shop", "1000", "a")
    await create(world, "credit", terms("-990"))
    world.wait(days=5)

    assert await refused_at(world, terms("5", undoes="credit")) == ["spec.metrics"]
    assert budgets(await create(world, "undo", {"undoes": "credit"})) == expected
    assert await admits(world, "shop") == (not expected)
    assert (await world.bill(JANUARY))["total"]["spent"] == {"cost": "10"}


async def test_a_charge_that_has_been_credited_cannot_be_undone_as_well(world: World) -> None:
    await spend(world, "shop", "10", "a")
    await create(world, "charge", terms("50"))
    await create(world, "credit", terms("-60"))

    assert await refused_at(world, {"undoes": "charge"}) == ["spec.undoes"]


@pytest.mark.parametrize("scope", ["secret", "project"])
@pytest.mark.parametrize("days", [0, 1])
async def test_a_quota_with_bindings_is_corrected_like_the_bill(world: World, scope: str, days: int) -> None:
    await world.create_namespace("shop", "")
    await world.have(
        budgeted("trial", scope=scope, selects=False),
        a_binding(namespace="shop", quotas=["trial"]),
        a_claim(metrics={"cost": "1000"}, namespace="shop"),
    )
    world.wait(hours=1)
    await world.delete("quotaclaims", "shop", "claim")
    world.wait(days=days)
    await world.record_days()
    assert not await admits(world, "shop", "binding")

    assert budgets(await create(world, "credit", terms("-990"))) == {"trial": ("1000", "10")}

    assert await admits(world, "shop", "binding")
    for bill in (await world.bill(), await world.bill(quota="garden-trial/trial")):
        assert bill["total"]["spent"] == {"cost": "10"}


async def test_a_quota_with_bindings_is_credited_at_most_what_the_namespace_spent_under_it(world: World) -> None:
    await world.have(budgeted("trial", scope="secret", selects=False))
    for namespace, cost in (("shop", "5"), ("other", "70")):
        await world.create_namespace(namespace, "1000")
        await world.have(
            a_binding(namespace=namespace, quotas=["trial"]), a_claim("bound", {"cost": cost}, namespace=namespace)
        )
    world.wait(hours=1)

    with raises_status(422, "garden-trial/trial", "at most 5"):
        await create(world, "first", terms("-500") | {"quotas": refs("trial")})
    first = await create(world, "first", terms("-5") | {"quotas": refs("trial")})
    assert budgets(first) == {"trial": ("75", "70")}
    assert budgets(await create(world, "second", terms("-500"))) == {}
    assert budgets(await create(world, "undo", {"undoes": "first"})) == {"trial": ("70", "75")}


async def test_an_accounts_total_needs_no_budget_to_be_named(world: World) -> None:
    await world.have(a_quota(name="total", metrics={"cpu": "1"}), a_quota(name="unused", metrics={"cpu": "1"}))
    await world.create_namespace("shop", "1")
    await world.have(a_binding(namespace="shop", quotas=["total"]), a_claim("bound", {"cost": "5"}, namespace="shop"))
    world.wait(hours=1)

    status = await create(world, "credit", terms("-2", quotas=refs("total", "unused")))

    (warning,) = status["warnings"]
    assert mentions(warning, "garden-trial/unused")


@pytest.mark.parametrize("days", [0, 1])
async def test_a_recreated_namespace_does_not_see_the_corrections_of_its_predecessor(world: World, days: int) -> None:
    async def seen(**scope: str) -> list[str]:
        return [row["correction"]["name"] for row in (await world.bill(**scope))["rows"] if "correction" in row]

    await spend(world, "shop", "10", "a")
    await create(world, "early", terms("-1", "2026-01"))
    assert await seen(within="shop") == ["early"]
    world.wait(days=days)
    await spend(world, "shop", "10", "b")
    await create(world, "undo", {"undoes": "early"})
    await create(world, "own", terms("-1", f"{world.now:%F}"))
    if days:
        await create(world, "late", terms("-1"))

    assert await seen(within="shop") == ["own"]
    assert len(await seen()) == 3 + days


async def test_a_full_refund_can_be_the_rounded_amount(world: World) -> None:
    await spend(world, "shop", "463.309644444", "a")

    assert await refused_at(world, terms("-463.32")) == ["spec.metrics[cost]"]
    await create(world, "refund", terms("-463.31"))
    assert (await world.bill())["total"]["spent"] == {"cost": "0"}
    assert await refused_at(world, terms("-0.01")) == ["spec.metrics[cost]"]
    await create(world, "undo", {"undoes": "refund"})
    assert (await world.bill())["total"]["spent"] == {"cost": "463.309644444"}


@pytest.mark.parametrize(("day", "is_listed"), [(DAY, False), ("2026-01-30", True), ("2026-01-31", False)])
async def test_the_bill_of_one_day_lists_only_that_days_later_corrections(
    world: World, day: str, is_listed: bool
) -> None:
    await spend(world, "shop", "10", "a", hours=72)
    await create(world, "credit", terms("-1", "2026-01-30"))

    assert ("laterCorrections" in await world.bill(f"from={day}&to={day}")) == is_listed


async def test_the_days_of_a_budget_include_only_the_corrections_that_changed_it(world: World) -> None:
    await world.have(budgeted("a"))
    await spend(world, "shop", "50", "a")
    await create(world, "both", terms("-20"))
    await create(world, "bill-only", terms("-5", quotas=[]))

    bill = await world.bill("interval=day", quota="garden-trial/a")

    assert bill["total"]["spent"] == {"cost": "25"}
    assert bill["budgetDays"] == [{"date": DAY, "spent": {"cost": "30"}}]


async def test_a_refusal_names_the_largest_credit_in_cents(world: World) -> None:
    await spend(world, "shop", "463.309644444", "a")

    with raises_status(422, "463.31"):
        await create(world, "refund", terms("-500"))


async def test_the_preview_of_a_second_credit_mentions_the_first(world: World) -> None:
    await spend(world, "shop", "1000", "a")
    await create(world, "first", terms("-200", "2026-01"))

    for when in ("2026-01", DAY):
        (warning,) = (await create(world, "second", terms("-200", when), dry_run=True))["warnings"]
        assert "cost=-200" in warning


@pytest.mark.parametrize("when", [DAY, "2026-01"])
async def test_a_namespace_that_only_ran_during_a_gap_can_be_charged(world: World, when: str) -> None:
    await world.have(budgeted("a"))
    await world.create_namespace("shop", "", team="a")
    world.wait(days=1)

    assert await refused_at(world, terms("-30", when)) == ["spec.date"]
    assert budgets(await create(world, "gap", terms("30", when))) == {"a": ("0", "30")}

    for bill in (await world.bill(within="shop"), await world.bill("label=team=a", quota="garden-trial/a")):
        assert bill["total"]["spent"] == {"cost": "30"}
    assert budgets(await create(world, "undo", {"undoes": "gap"})) == {"a": ("30", "0")}


async def test_a_month_is_credited_to_each_owner_in_proportion(world: World) -> None:
    async def net(group_by: str) -> dict[str, str]:
        rows = (await world.bill(f"groupBy={group_by}"))["rows"]
        return {row["name"].rpartition("/")[2]: row["net"]["cost"] for row in rows if "net" in row}

    await world.have(budgeted("a"), budgeted("b"))
    await world.create_namespace("shop", "1", team="a")
    world.wait(hours=12)
    await world.have(a_quota(name="child", namespace="teams", scope="shared", selects={}, parent="garden-trial/a"))
    await world.follow("shop")
    world.wait(days=1)
    await world.relabel("shop", team="b")
    world.wait(hours=4)

    assert budgets(await create(world, "half", terms("-20", "2026-01"))) == {"a": ("36", "18"), "b": ("4", "2")}
    assert await net("quota") == {"a": "18", "child": "12", "b": "2"}
    await create(world, "rest", terms("-20", "2026-01"))
    assert await net("quota") == {"a": "0", "child": "0", "b": "0"}
    await create(world, "undo", {"undoes": "half"})
    assert await net("label:team") == {"a": "18", "b": "2"}


async def test_a_refund_gives_nothing_to_an_owner_that_was_refunded_before(world: World) -> None:
    await world.have(budgeted("a"), budgeted("b"))
    await spend(world, "shop", "120", "a")
    await create(world, "first", terms("-120", "2026-01"))
    world.wait(days=1)
    await world.relabel("shop", team="b")
    await world.have(a_claim("next", {"cost": "120"}, namespace="shop", binding=None))
    world.wait(hours=1)

    assert budgets(await create(world, "second", terms("-120", "2026-01"))) == {"b": ("120", "0")}

    rows = (await world.bill("groupBy=label:team"))["rows"]
    assert {row["name"]: row["net"]["cost"] for row in rows if "net" in row} == {"a": "0", "b": "0"}
    assert [row["name"] for row in rows if "correction" in row] == ["a", "b"]


async def test_a_days_credit_is_limited_to_what_its_owner_still_owes(world: World) -> None:
    await world.have(budgeted("a"), budgeted("b"))
    await spend(world, "shop", "120", "a")
    world.wait(days=1)
    await world.relabel("shop", team="b")
    await world.have(a_claim("next", {"cost": "120"}, namespace="shop", binding=None))
    world.wait(hours=1)
    await create(world, "half", terms("-120", "2026-01"))

    assert await refused_at(world, terms("-61")) == ["spec.metrics[cost]"]
    assert budgets(await create(world, "rest", terms("-60"))) == {"a": ("60", "0")}

    rows = (await world.bill("groupBy=label:team"))["rows"]
    assert {row["name"]: row["net"]["cost"] for row in rows if "net" in row} == {"a": "0", "b": "60"}


async def costs_of_teams(world: World) -> list[str]:
    """Returns what the teams a and b are billed, and checks that their quotas' bills agree with their labels' rows."""
    by_label = dict.fromkeys("ab", Decimal(0))
    for team, cost in costs(await world.bill("groupBy=label:team")):
        by_label[team] += Decimal(cost)
    for team, total in by_label.items():
        assert Decimal((await world.bill(quota=f"garden-trial/{team}"))["total"]["spent"].get("cost", 0)) == total
    return list(map(str, by_label.values()))


@pytest.mark.parametrize("when", [DAY, "2026-01"])
async def test_a_refunded_day_stays_with_its_team_when_the_namespace_moves(world: World, when: str) -> None:
    await world.have(budgeted("a"), budgeted("b"))
    await spend(world, "shop", "100", "a")
    await create(world, "first", terms("-60", when))
    await world.relabel("shop", team="b")
    await create(world, "second", terms("-40", when))
    assert await costs_of_teams(world) == ["0", "0"]

    world.wait(days=1)
    assert await costs_of_teams(world) == ["0", "0"]
    await world.record_days()
    assert await costs_of_teams(world) == ["0", "0"]
    assert not world.registry.reader.by_hidden_index(LEDGERS_BY_QUOTA, "garden-trial/a")


async def test_after_a_credit_and_a_move_the_old_team_pays_until_midnight(world: World) -> None:
    await world.have(budgeted("a"), budgeted("b"))
    await world.create_namespace("shop", "1", team="a")
    world.wait(hours=2)
    await create(world, "credit", terms("-2"))
    await world.relabel("shop", team="b")

    forecast = (await world.bill("groupBy=label:team"))["forecast"]
    assert forecast["rows"] == [{"name": "a", "cost": "10.00"}, {"name": "b", "cost": "48.00"}]
    world.wait(days=2, hours=10)
    assert await costs_of_teams(world) == ["10", "48"]


@pytest.mark.parametrize("action", ["credit for yesterday", "dry run", "undo", "credit before today's spending"])
async def test_today_still_moves_if_no_correction_has_relied_on_its_owners(world: World, action: str) -> None:
    await world.have(budgeted("a"), budgeted("b"))
    await spend(world, "shop", "10", "a")
    await create(world, "old", terms("-1", "2026-01"))
    world.wait(days=1)
    if action == "credit before today's spending":
        await create(world, "new", terms("-1", "2026-01"))
    await world.have(a_claim(metrics={"cost": "7"}, namespace="shop", binding=None))
    world.wait(hours=1)
    if action == "credit for yesterday":
        await create(world, "new", terms("-1"))
    elif action == "dry run":
        await create(world, "new", terms("-1", "2026-01"), dry_run=True)
    elif action == "undo":
        await create(world, "new", {"undoes": "old"})

    await world.relabel("shop", team="b")

    assert (await costs_of_teams(world))[1] == "7"


def rounded_corrections(rows: list[Object]) -> list[str]:
    return [row["roundedCost"] for row in rows if "correction" in row]


def rounded_sum(rows: list[Object]) -> Decimal:
    return sum((Decimal(row.get("roundedCost", 0)) for row in rows), Decimal(0))


@pytest.mark.parametrize(("spent", "shown"), [("153.9755", "-153.98"), ("153.9745", "-153.97")])
@pytest.mark.parametrize("days_later", [0, 4], ids=["in the same month", "in the next month"])
async def test_a_full_refund_is_shown_as_it_was_billed(world: World, spent: str, shown: str, days_later: int) -> None:
    await spend(world, "shop", spent, "a")
    world.wait(days=days_later)
    await spend(world, "web", "10.006", "a")
    await spend(world, "lab", "20.004", "b")
    await spend(world, "ci", "30.004", "c")

    await create(world, "refund", terms("-153.98"))

    month = FEBRUARY if days_later else JANUARY
    for query in ("groupBy=label:team", "groupBy=namespace", "groupBy=item", "interval=day"):
        bill = await world.bill(f"{month}&{query}")
        assert rounded_corrections(bill["rows"]) == [shown], query
        assert rounded_sum(bill["rows"]) == Decimal(bill["total"]["roundedCost"])
        assert parse_bill(bill).earlier_corrections == (Decimal(shown) * 10**9 if days_later else 0)
    by_quota = await world.bill(f"{month}&groupBy=quota")
    assert rounded_corrections(by_quota["rows"]) == [shown]
    assert any(shown in line for line in exported(parse_bill(by_quota)))
    if days_later:
        assert rounded_corrections((await world.bill(JANUARY))["laterCorrections"]) == [shown]
    else:
        assert rounded_sum([row for row in (await world.bill())["rows"] if row["name"] == "shop"]) == 0


def amounts_by_correction(bill: Object, metric: str) -> Iterator[dict[tuple[str, str], Decimal]]:
    """Yields each correction's amount by its row's name and its own: in the web UI, the plugin and the CSV file."""
    parsed = parse_bill(bill)
    keys = [(row.name, row.correction_name) for row in parsed.rows if row.correction]
    column = next(column for column in group_columns(parsed, [metric], Cell) if column.key == metric)
    header, *lines = exported(parsed)
    position = next(index for index, title in enumerate(header) if title.removeprefix("exclusive ").startswith(metric))
    for texts in (
        [column.cell(row).text for row in parsed.rows if row.correction],
        [
            amount_text(nanos, parsed.unit(metric))
            for row, nanos in zip(parsed.rows, _rounded(parsed, metric), strict=False)
            if row.correction
        ],
        [line[position] for line in lines if line[header.index("correction")]],
    ):
        yield {key: Decimal(text.replace(",", "")) for key, text in zip(keys, texts, strict=True)}


@pytest.mark.parametrize("metric", ["cost", "example.com/seats"])
@pytest.mark.parametrize("undone_after", [0, 1], ids=["at once", "a day later"])
@pytest.mark.parametrize("refunded_after", [0, 4], ids=["in the same month", "in the next month"])
async def test_a_refund_and_its_undo_show_the_same_amount(
    world: World, refunded_after: int, undone_after: int, metric: str
) -> None:
    await world.have(a_quota(name="a", scope="shared", metrics={metric: "1M"}, selects={"team": "a"}))
    for namespace, amount in (("shop", "55401.581"), ("web", "10.003"), ("lab", "20.002")):
        await world.create_namespace(namespace, "", team="a")
        await world.have(a_claim(metrics={metric: amount}, namespace=namespace, binding=None))
    world.wait(hours=1)
    for namespace in ("shop", "web", "lab"):
        await world.delete("quotaclaims", namespace, "claim")
    world.wait(days=refunded_after)
    for namespace, amount in (("shop", "-55401.59"), ("web", "-10.01"), ("lab", "-20.01")):
        await create(world, namespace, {"namespace": namespace, "date": DAY, "metrics": {metric: amount}})
    world.wait(days=undone_after)

    await create(world, "undo", {"undoes": "shop"})

    month = f"{FEBRUARY if refunded_after else JANUARY}&metrics={metric}"
    for query in ("", "groupBy=label:team", "groupBy=quota", "interval=day", *["groupBy=item"] * (metric == "cost")):
        bill = await world.bill(f"{month}&{query}")
        for shown in amounts_by_correction(bill, metric):
            undos = {row: amount for (row, name), amount in shown.items() if name == "undo"}
            assert {row: -shown[row, "shop"] for row in undos} == undos, query
            assert max(undos.values()) == Decimal("55401.58"), query
        if metric == "cost" and query != "groupBy=quota":
            assert rounded_sum(bill["rows"]) == Decimal(bill["total"]["roundedCost"]), query
    by_day = f"from=2026-01-01&metrics={metric}&interval=day"
    pages = await world.pages("bills", f"{by_day}&limit=1")
    assert [row for page in pages for row in page["rows"]] == (await world.bill(by_day))["rows"]


async def test_a_refund_gives_up_a_cent_if_no_other_row_can_take_it(world: World) -> None:
    await spend(world, "shop", "153.972", "a")
    world.wait(days=4)
    await spend(world, "web", "200", "a")

    await create(world, "refund", terms("-153.98"))

    bill = await world.bill(FEBRUARY)
    assert (rounded_corrections(bill["rows"]), bill["total"]["roundedCost"]) == (["-153.97"], "46.03")


async def test_full_refunds_of_last_month_take_back_what_it_was_billed(world: World) -> None:
    namespaces = ["a", "b"]
    for namespace in namespaces:
        await spend(world, namespace, "1.002", "vision")
    world.wait(days=4)
    await spend(world, "shop", "5.003", "other")
    for namespace in namespaces:
        await world.correct(namespace, namespace, "2026-01", "-1.01")

    january = await world.bill("to=2026-01-31")
    february = await world.bill("from=2026-02-01")

    refunded = -sum(Decimal(row["roundedCost"]) for row in february["rows"] if "correction" in row)
    earlier = Decimal(february["total"]["roundedPeriodCost"]) - Decimal(february["total"]["roundedCost"])
    assert refunded == earlier == Decimal(january["total"]["roundedCost"]) == len(namespaces)


@pytest.mark.parametrize("costs", [("1.008", "1.004"), ("1.004", "1.008")])
async def test_each_of_several_refunds_takes_back_what_its_namespace_was_billed(
    world: World, costs: tuple[str, str]
) -> None:
    for namespace, cost in zip("ab", costs, strict=True):
        await spend(world, namespace, cost, "vision")
    world.wait(days=4)
    for namespace in "ab":
        await world.correct(namespace, namespace, "2026-01", "-1.01")

    billed = {row["name"]: Decimal(row["roundedCost"]) for row in (await world.bill(JANUARY))["rows"]}
    february = (await world.bill(FEBRUARY))["rows"]

    assert {row["name"]: -Decimal(row["roundedCost"]) for row in february if "correction" in row} == billed
