"""No euro is credited twice, and each reaches the right payer. Tests start at noon on 29 January.

A project has the accounts `aws` and `gcp`, which have the same share.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from dataclasses import replace
from decimal import Decimal

import pytest
import pytest_asyncio

from admission.quota.model.books import Owners
from apis.garden.v1beta1.reports.correction import CORRECTION
from apis.meta.encoding.codec import Decoded, decode_json
from apis.meta.errors import StatusError
from apis.meta.storage.record import NO_HEADER
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.cli.verify.revisions import RevisionRange, verify
from quotaapi.cli.verify.verifier import Verifier
from quotaapi.controllers.quotas.resync import recount_and_repair
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import World, a_world, costs
from tests.helpers.objects.builders import a_binding, a_claim, a_quota, an_object
from tests.helpers.status_errors import raises_status

DAY = "2026-01-29"
MONTH = "2026-01"
AWS = ("aws", "share")
GCP = ("gcp", "share")


def budgeted(name: str) -> Object:
    quota = a_quota(name=name, scope="project" if "share" in name else "secret")
    quota["spec"]["budget"] = {"period": "Once", "metrics": {"cost": "1000"}}
    return quota


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as made:
        await made.create_namespace("a", "", team="one")
        await made.have(*map(budgeted, ("aws", "gcp", "share", "new-share")))
        for name, quotas in {"aws": AWS, "gcp": GCP, "lab": ["share"], "own": []}.items():
            await made.have(a_binding(name=name, namespace="a", quotas=quotas, secret=name))
        yield made


async def start(world: World, **costs: str) -> None:
    await world.have(*(a_claim(name, {"cost": cost}, namespace="a", binding=name) for name, cost in costs.items()))


async def spend(world: World, **costs: str) -> None:
    """Spends an amount on each binding within an hour, and waits until the same time on the next day."""
    await start(world, **costs)
    world.wait(hours=1)
    for name in costs:
        await world.delete("quotaclaims", "a", name)
    world.wait(hours=23)
    await world.record_days()


async def rebind(world: World, binding: str, *quotas: str) -> None:
    changed = {"quotas": a_binding(quotas=quotas)["quotas"]}
    bindings = world.registry.served["crosssecretbindings"]
    await bindings.patch(USER, "a", binding, lambda stored: stored | changed, WriteOptions())


async def create_share_again(world: World, **bindings: tuple[str, ...]) -> None:
    for binding in ("aws", "gcp", "lab"):
        await rebind(world, binding)
    await world.delete("quotas", "garden-trial", "share")
    await world.have(budgeted("share"))
    for binding, quotas in bindings.items():
        await rebind(world, binding, *quotas)


async def send(world: World, name: str, spec: Object, *, dry_run: bool = False) -> Object:
    body = Decoded(an_object("Correction", name=name, spec=spec | {"reason": "A test."}))
    written = await world.registry.served["corrections"].create(USER, "", body, WriteOptions(dry_run=dry_run))
    return dict(decode_json(written.body).value)


async def correct(world: World, when: str, cost: str, quotas: tuple[str, ...] | None = None, name: str = "") -> Object:
    """Creates a Correction, and returns the change of each budget."""
    spec = {"namespace": "a", "date": when, "metrics": {"cost": cost}}
    named = {} if quotas is None else {"quotas": a_binding(quotas=quotas)["quotas"]}
    stored = await send(world, name or f"correction-{world.registry.backend.revision}", spec | named)
    return {change["quotaRef"]["name"]: change["change"] for change in stored["status"]["budgetChanges"]}


async def remaining(world: World, when: str) -> dict[tuple[str, ...], str]:
    survey = {"namespace": "a", "date": when, "metrics": {"cost": "1"}, "quotas": []}
    choices = (await send(world, "survey", survey, dry_run=True))["status"]["quotaChoices"]
    return {
        tuple(one["quotaRef"]["name"] for one in choice["accounts"]): choice["remaining"]["cost"] for choice in choices
    }


async def owed(world: World, group_by: str = "quota", **scope: str) -> dict[str, Decimal]:
    """Returns the bills that aren't zero."""
    sums: Counter[str] = Counter()
    for name, cost in costs(await world.bill(f"groupBy={group_by}", **scope)):
        sums[name.rpartition("/")[2]] += Decimal(cost)
    return {name: cost for name, cost in sums.items() if cost}


async def exclusive(world: World) -> dict[str, str]:
    rows = (await world.bill("groupBy=quota"))["rows"]
    found = {row["name"].partition("/")[2]: row["exclusive"].get("cost", "0") for row in rows}
    return {name: cost for name, cost in found.items() if cost != "0"}


async def violations(world: World) -> list[object]:
    found: list[object] = []
    backend = world.registry.backend
    await verify(backend, RevisionRange(1, backend.revision), Verifier(), found.append)
    return found


async def test_a_days_refund_skips_the_account_that_has_been_refunded(world: World) -> None:
    await spend(world, aws="17.38", gcp="3.64")
    await spend(world, aws="96.35", gcp="19.87")
    await correct(world, MONTH, "-113.73", AWS)

    with raises_status(422, "at most 3.64"):
        await correct(world, DAY, "-21.02")
    assert await correct(world, DAY, "-3.64") == {"gcp": "-3.64", "share": "-3.64"}
    await correct(world, MONTH, "-19.87", GCP)

    assert await owed(world) == await owed(world, "namespace") == {}


async def test_a_credit_reaches_the_team_that_used_both_the_total_and_the_share(world: World) -> None:
    await spend(world, aws="24", gcp="48")
    await rebind(world, "aws", "aws", "new-share")
    await world.relabel("a", team="two")
    await spend(world, aws="48", gcp="24")

    await correct(world, MONTH, "-24", AWS)

    assert await owed(world, "label:team") == {"one": 48, "two": 72}


@pytest.mark.parametrize("cost", ["-6", "6"])
@pytest.mark.parametrize("others", [{}, {"lab": "10"}], ids=["", "the share also ran alone"])
async def test_a_share_cannot_be_named_with_a_total_that_has_spent_nothing(
    world: World, cost: str, others: dict[str, str]
) -> None:
    await spend(world, gcp="10", **others)

    with raises_status(422, "garden-trial/aws", "garden-trial/gcp"):
        await correct(world, DAY, cost, AWS)


async def test_a_total_is_only_credited_what_it_has_spent_with_the_share(world: World) -> None:
    await rebind(world, "gcp", "aws")
    await spend(world, aws="10", lab="20", gcp="30")

    with raises_status(422, "at most 10"):
        await correct(world, DAY, "-30", AWS)
    assert await remaining(world, DAY) == {AWS: "10", ("aws",): "30", ("share",): "20", (): "0"}
    await correct(world, DAY, "-10", AWS)
    await correct(world, DAY, "-20", ("share",))

    assert await owed(world) == {"aws": 30}


@pytest.mark.parametrize(("first", "second"), [(DAY, MONTH), (MONTH, DAY)])
async def test_a_pair_is_not_refunded_for_both_its_day_and_its_month(world: World, first: str, second: str) -> None:
    await rebind(world, "gcp", "aws")
    await spend(world, aws="10", lab="20", gcp="30")
    await correct(world, first, "-10", AWS)

    with raises_status(422, "at most 0"):
        await correct(world, second, "-10", AWS)


async def test_a_share_keeps_the_hours_before_its_total_beside_another_account(world: World) -> None:
    await rebind(world, "aws", "new-share")
    await rebind(world, "gcp", "gcp")
    await start(world, aws="1", gcp="2")
    world.wait(hours=4)
    await rebind(world, "aws", "aws", "new-share")
    await recount_and_repair(world.leader())
    world.wait(hours=6)

    assert await exclusive(world) == {"new-share": "4", "aws": "6", "gcp": "20"}


async def test_a_share_is_not_paired_with_a_total_that_has_spent_the_same(world: World) -> None:
    await rebind(world, "gcp", "gcp")
    await spend(world, aws="24", lab="24", gcp="48")

    assert await exclusive(world) == {"aws": "24", "share": "24", "gcp": "48"}


async def test_a_credit_for_no_quotas_reaches_the_bill_of_the_only_account(world: World) -> None:
    await spend(world, aws="10")
    await spend(world, gcp="20")

    assert await correct(world, DAY, "-6", ()) == {}

    assert await owed(world) == {"aws": 4, "gcp": 20, "share": 24}
    with raises_status(422, "outside", "at most 0"):
        await correct(world, MONTH, "-6", ())


async def test_no_quotas_keep_meaning_what_ran_outside_after_that_is_refunded(world: World) -> None:
    await spend(world, aws="10", own="6")
    await correct(world, DAY, "-6", ())

    with raises_status(422, "outside", "at most 0"):
        await correct(world, DAY, "-6", ())


async def test_a_named_account_that_has_nothing_left_gains_no_budget(world: World) -> None:
    await spend(world, aws="10", gcp="20")
    await spend(world, aws="50")
    await correct(world, DAY, "-10", AWS)

    assert await correct(world, DAY, "-20", ("aws", "gcp", "share")) == {"gcp": "-20", "share": "-20"}


async def test_a_quota_that_is_created_again_only_gets_the_credit_for_its_own_days(world: World) -> None:
    await spend(world, aws="10")
    await create_share_again(world, aws=AWS)
    await spend(world, aws="30")

    assert await correct(world, DAY, "-2", AWS) == {"aws": "-2"}
    assert await correct(world, MONTH, "-38", AWS) == {"aws": "-38", "share": "-30"}

    assert await owed(world) == await owed(world, "namespace", quota="garden-trial/share") == {}


async def test_a_refund_for_today_is_not_repeated_after_its_share_is_created_again(world: World) -> None:
    await world.have(budgeted("zeta-share"))
    await start(world, aws="10", gcp="20")
    world.wait(hours=1)
    await correct(world, DAY, "-10", AWS)
    await rebind(world, "aws", "aws", "zeta-share")
    world.wait(hours=1)
    before = await remaining(world, DAY)

    await create_share_again(world, aws=AWS)

    assert await remaining(world, DAY) == before


async def test_a_credit_for_today_passes_verify_after_its_share_is_created_again(world: World) -> None:
    await start(world, aws="10")
    world.wait(hours=1)
    await world.delete("quotaclaims", "a", "aws")
    await create_share_again(world, aws=AWS)

    await correct(world, DAY, "-10", AWS)

    assert await owed(world) == {}
    assert await violations(world) == []


async def test_a_charged_total_can_be_charged_again_after_a_selector_has_taken_its_name(world: World) -> None:
    await start(world, aws="10")
    world.wait(hours=1)
    await correct(world, MONTH, "5", AWS)
    await rebind(world, "aws", "share")
    await world.delete("quotas", "garden-trial", "aws")
    await world.have(a_quota(name="aws", scope="shared", selects={"team": "one"}))
    await world.follow("a")

    assert await correct(world, MONTH, "3", AWS) == {"share": "3"}
    assert await violations(world) == []


@pytest.mark.parametrize("when", [DAY, MONTH])
@pytest.mark.parametrize("names_quotas", [False, True])
async def test_a_refund_reaches_the_budget_of_a_team_that_was_only_charged(
    world: World, when: str, names_quotas: bool
) -> None:
    for team in ("one", "two"):
        quota = a_quota(name=team, scope="shared", selects={"team": team})
        quota["spec"]["budget"] = budgeted(team)["spec"]["budget"]
        await world.have(quota)
    assert await correct(world, when, "5") == {"one": "5"}
    await world.relabel("a", team="two")
    await spend(world, own="10")
    survey = await send(world, "survey", {"namespace": "a", "date": when, "metrics": {"cost": "1"}}, dry_run=True)
    (choice,) = survey["status"]["quotaChoices"]
    quotas = tuple(quota["name"] for quota in choice["quotas"]) if names_quotas else None

    assert await correct(world, when, "-15", quotas) == {"one": "-5", "two": "-10"}
    assert await violations(world) == []


async def test_a_refund_of_all_choices_leaves_nothing_that_rounding_has_added(world: World) -> None:
    await start(world, aws="1", gcp="1")
    world.now = world.now.replace(minute=40)
    for name in ("aws", "gcp"):
        await world.delete("quotaclaims", "a", name)

    await correct(world, DAY, f"-{sum(map(Decimal, (await remaining(world, DAY)).values()))}")

    assert await owed(world) == await owed(world, "namespace") == {}


async def test_concurrent_credits_start_again_instead_of_failing(world: World) -> None:
    await spend(world, aws="10", gcp="20")
    wanted = [(DAY, "-10", AWS), (MONTH, "-10", AWS), (MONTH, "-5", GCP), (DAY, "-15", GCP)]

    sent = (correct(world, *terms, name=f"race-{number}") for number, terms in enumerate(wanted))
    answers = await asyncio.gather(*sent, return_exceptions=True)

    (refusal,) = (answer for answer in answers if isinstance(answer, StatusError))
    assert "at most 0" in str(refusal)
    assert await owed(world) == {}


@contextmanager
def earlier_release(*, knows_totals: bool) -> Iterator[None]:
    """Stores owners without `partners`. The first releases didn't say which quotas were totals either."""
    encode = Owners.encode

    def encode_less(owners: Owners) -> Object:
        return encode(replace(owners, partners={}) if knows_totals else Owners(owners.quotas, owners.labels))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Owners, "encode", encode_less)
        yield


@pytest.mark.parametrize("knows_totals", [False, True])
async def test_a_charge_for_an_earlier_releases_day_can_be_undone(world: World, knows_totals: bool) -> None:
    with earlier_release(knows_totals=knows_totals):
        await spend(world, aws="10", own="30")
        await correct(world, DAY, "6", AWS, "charge")
        await correct(world, DAY, "-10", AWS)

    await send(world, "undo", {"undoes": "charge"})

    assert await owed(world) == {}


@pytest.mark.parametrize("deleted", [["aws"], ["share"], ["aws", "share"]])
async def test_deleted_quotas_of_the_first_releases_are_refunded_in_full(world: World, deleted: list[str]) -> None:
    with earlier_release(knows_totals=False):
        await spend(world, aws="10")
    for binding in ("aws", "gcp", "lab"):
        await rebind(world, binding)
    for quota in deleted:
        await world.delete("quotas", "garden-trial", quota)

    await correct(world, DAY, "-10")

    assert await owed(world) == {}


async def test_a_share_that_lost_its_total_on_an_earlier_releases_day_is_refunded_in_full(world: World) -> None:
    with pytest.MonkeyPatch.context() as patch:
        encode = Owners.encode
        patch.setattr(Owners, "encode", lambda own: encode(replace(own, partners={}, under_total=False)))
        await start(world, aws="1")
        world.wait(hours=4)
        await rebind(world, "aws", "share")
        world.wait(hours=6)
        await world.delete("quotaclaims", "a", "aws")
        world.wait(days=1)
        await world.record_days()

    await correct(world, DAY, "-10")

    assert await owed(world) == {}


async def test_the_recount_restores_the_partners_for_the_next_day(world: World) -> None:
    await rebind(world, "gcp", "gcp")
    with earlier_release(knows_totals=True):
        await start(world, aws="1", lab="1", gcp="2")
    assert await recount_and_repair(world.leader())
    world.wait(hours=36)

    assert await remaining(world, "2026-01-30") == {AWS: "24", ("gcp",): "48", ("share",): "24", (): "0"}


@pytest.mark.parametrize("cost", ["1e100", "-1e100"])
async def test_an_amount_that_no_quota_could_show_is_refused(world: World, cost: str) -> None:
    await spend(world, aws="10")

    with raises_status(422, "spec.metrics[cost]", "1e30"):
        await correct(world, DAY, cost)


def test_a_stored_correction_with_such_an_amount_can_be_labelled_and_undone() -> None:
    spec = {"namespace": "a", "date": DAY, "metrics": {"cost": "1e100"}, "reason": "A slip."}
    stored = an_object("Correction", name="huge", spec=spec)
    undo = an_object("Correction", name="undo", spec=spec | {"undoes": "huge", "metrics": {"cost": "-1e100"}})

    assert [*CORRECTION.rules(stored, stored), *CORRECTION.rules(undo, None)] == []


async def test_kubectl_lists_a_refund_as_it_was_billed(world: World) -> None:
    await spend(world, aws="5.832")

    stored = await send(world, "refund", {"namespace": "a", "date": DAY, "metrics": {"cost": "-5.84"}})

    (column,) = (column for column in CORRECTION.columns if column.name == "Amounts")
    assert column.cell(stored, NO_HEADER) == "cost: -5.83"
