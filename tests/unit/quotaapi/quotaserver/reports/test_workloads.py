"""A bill by workload or object label names what spent the money, and always adds up to the books."""

import random
from collections import Counter
from collections.abc import AsyncIterator
from datetime import timedelta
from decimal import Decimal
from unittest.mock import patch

import pytest
import pytest_asyncio

from apis.garden.storage_keys import WORKLOADS
from apis.garden.v1beta1.reports.bill import WORKLOAD_DAYS, WORKLOADS_PER_DAY
from apis.meta.storage.transaction import OutcomeUnknown, Unavailable
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.quotaserver.reports.bill import workloads
from tests.helpers.in_process.controllers import context_of
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import START, World, a_world, costs
from tests.helpers.objects.builders import a_binding, a_claim, a_job_claim, a_meter, a_quota
from tests.helpers.status_errors import raises_status

BY_WORKLOAD = "groupBy=workload"
BY_OWNER = "groupBy=object-label:owner"


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """The namespace `lab` belongs to team a, and `shop` to team b. Nothing is running."""
    async with a_world() as made:
        await made.have(a_meter(labels=["owner"]))
        for team, namespace in (("a", "lab"), ("b", "shop")):
            await made.have(a_quota(name=team, namespace="platform", scope="shared", selects={"team": team}))
            await made.create_namespace(namespace, "", team=team)
        yield made


async def wait(world: World, **duration: float) -> None:
    """Moves the clock. The recorder catches up first, as it would if that much time really passed."""
    await world.registry.sources.workloads.catch_up()
    world.now += timedelta(**duration)


async def run(world: World, claim: Object, hours: float) -> None:
    await world.have(claim)
    await wait(world, hours=hours)
    await world.delete("quotaclaims", claim["metadata"]["namespace"], claim["metadata"]["name"])


async def store(world: World) -> None:
    await world.registry.sources.workloads.catch_up()
    await world.record_days()
    await world.registry.sources.workloads.flush()


async def crash(world: World, hours: int = 0) -> None:
    await world.kill_workloads()
    world.wait(hours=hours)
    await world.registry.reader.current_version()
    await world.start_workloads()


def revisions(world: World) -> dict[str, int]:
    records = world.registry.backend.records
    return {key: record.mod_revision for key, record in records.items() if key.startswith(WORKLOADS)}


async def test_todays_bill_names_running_and_deleted_workloads_and_their_owners(world: World) -> None:
    bare = {"resource": "pods", "name": "debug"}
    pending = a_job_claim("pending", "1000")
    pending["spec"]["objectRef"]["cluster"] = "east"
    await world.have(
        a_job_claim("serve", "1", "shop", owner="ada", invented="x"),
        a_claim("debug", {"cost": "2"}, namespace="lab", binding=None, objectRef=bare),
        a_claim("plain", {"cost": "4"}, namespace="lab", binding=None),
        pending,
    )
    await run(world, a_job_claim("train", "10", owner="ada"), hours=2)
    await wait(world, hours=1)

    bill = await world.bill(f"{BY_WORKLOAD}&metrics=")
    unlisted = await world.bill("groupBy=object-label:invented")

    assert costs(bill) == [("", "12"), ("lab/Job/train", "20"), ("lab/Pod/debug", "6"), ("shop/Job/serve", "3")]
    assert bill["total"]["spent"] == {"cost": "41"}
    assert bill["objectLabels"] == ["owner"]
    assert costs(await world.bill(BY_OWNER)) == [("", "18"), ("ada", "23")]
    assert costs(await world.bill(f"{BY_WORKLOAD}&label=team=b")) == [("shop/Job/serve", "3")]
    assert costs(unlisted) == [("", "41")]
    assert any("invented" in warning for warning in unlisted["warnings"])


@pytest.mark.parametrize("parameters", [f"{BY_WORKLOAD}&metrics=cpu", "groupBy=object-label:", "groupBy=creator"])
async def test_a_question_that_workloads_cannot_answer_is_refused(world: World, parameters: str) -> None:
    with raises_status(400):
        await world.bill(parameters)


async def test_the_most_expensive_workloads_of_each_day_equal_an_independent_sum(world: World) -> None:
    chance = random.Random(1)
    running: dict[str, tuple[str, int]] = {}
    expected = Counter[tuple[str, str]]()
    for step in range(350):
        if len(running) > chance.randrange(30):
            pod = chance.choice(sorted(running))
            del running[pod]
            await world.delete("quotaclaims", "lab", pod)
        else:
            job = f"job-{chance.randrange(60)}"
            cost_per_minute = chance.randint(1, 50)
            running[f"pod-{step}"] = job, cost_per_minute
            claim = a_job_claim(job, str(60 * cost_per_minute))
            claim["metadata"]["name"] = f"pod-{step}"
            await world.have(claim)
        minutes = chance.randint(0, 15)
        for minute in range(minutes):
            for job, cost in running.values():
                expected[f"{world.now + timedelta(minutes=minute):%F}", f"lab/Job/{job}"] += cost
        await wait(world, minutes=minutes)
        if step % 40 == 0:
            await store(world)

    bill = await world.bill(f"{BY_WORKLOAD}&interval=day")

    found = {(row["date"], row["name"]): Decimal(row["spent"]["cost"]) for row in bill["rows"]}
    assert len(bill["days"]) == 3
    assert sum(found.values()) == expected.total()
    for day in bill["days"]:
        ranked = [row for row, _ in expected.most_common() if row[0] == day["date"]]
        assert len(ranked) > WORKLOADS_PER_DAY
        assert [found[row] for row in ranked[:20]] == [expected[row] for row in ranked[:20]]


async def test_a_past_day_stays_the_same_and_a_correction_has_its_own_row(world: World) -> None:
    await world.have(a_job_claim("serve", "0.07"), a_job_claim("watch", "0.01"))
    await run(world, a_job_claim("train", "10"), hours=1 / 3)
    await wait(world, days=3)
    past = f"{BY_WORKLOAD}&interval=day&to=2026-01-31"
    rows = (await world.bill(past))["rows"]

    await store(world)
    await world.delete("quotaclaims", "lab", "serve")
    await crash(world, hours=30)
    assert (await world.bill(past))["rows"] == rows
    assert all(row["name"] for row in rows)

    await world.correct("credit", "lab", "2026-01-29", "-4")
    corrected = (await world.bill(BY_WORKLOAD))["rows"]
    negative = [row for row in corrected if Decimal(row["spent"].get("cost", 0)) < 0]
    assert [(row["name"], row["correction"]["name"]) for row in negative] == [("", "credit")]


async def test_a_crash_moves_only_the_unstored_changes_to_the_remainder(world: World) -> None:
    await world.have(a_job_claim("steady", "1"), a_job_claim("ending", "60"))
    await run(world, a_job_claim("early", "5"), hours=1)
    await store(world)
    await wait(world, hours=4)
    await run(world, a_job_claim("lost", "7"), hours=1)
    await world.delete("quotaclaims", "lab", "ending")
    await world.have(a_job_claim("late", "2"))

    await crash(world, hours=48)

    assert dict(costs(await world.bill(BY_WORKLOAD))) == {
        "": "8",
        "lab/Job/early": "5",
        "lab/Job/ending": "359",
        "lab/Job/late": "96",
        "lab/Job/steady": "54",
    }


@pytest.mark.parametrize("error", [Unavailable, OutcomeUnknown])
async def test_a_failed_write_is_repeated_and_counts_once(world: World, error: type[Exception]) -> None:
    await run(world, a_job_claim("train", "1"), hours=20)
    await wait(world)
    transactor = context_of(world.registry.served).transactor
    commit = transactor.commit

    async def fail(transaction) -> None:
        if error is OutcomeUnknown:
            await commit(transaction)
        raise error("etcd is gone")

    with patch.object(transactor, "commit", fail), pytest.raises(error):
        await world.registry.sources.workloads.flush()
    await store(world)
    await crash(world)

    assert costs(await world.bill(BY_WORKLOAD)) == [("lab/Job/train", "20")]


async def test_a_round_is_bounded_and_only_changes_are_written(world: World) -> None:
    for number in range(40):
        await world.create_namespace(f"team-{number}", "")
        await world.have(a_job_claim("serve", "1", f"team-{number}"))
    await wait(world)

    await world.registry.sources.workloads.flush(max_bytes=1)
    assert 0 < len(revisions(world)) < 40
    await store(world)
    written = revisions(world)
    await crash(world, hours=6)
    await store(world)

    assert len(written) == 40
    assert revisions(world) == written


async def test_a_label_counts_from_when_it_is_set_or_a_meter_lists_it(world: World) -> None:
    def give_to_bob(claim: Object) -> Object:
        return claim | {"spec": a_job_claim("train", "1", owner="bob", app="chat")["spec"]}

    await world.have(a_job_claim("train", "1", owner="ada", app="chat"))
    await wait(world, hours=1)
    await world.registry.served["quotaclaims"].patch(USER, "lab", "train", give_to_bob, WriteOptions())
    await wait(world, hours=2)
    await world.have(a_meter("services", labels=["app"]), a_job_claim("serve", "10", app="chat"))
    await wait(world, hours=4)

    assert costs(await world.bill(BY_OWNER)) == [("", "40"), ("ada", "1"), ("bob", "6")]
    assert costs(await world.bill("groupBy=object-label:app")) == [("", "3"), ("chat", "44")]


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("scope", [{"within": "lab"}, {"quota": "platform/b"}], ids=str)
async def test_a_namespace_recreated_on_the_same_day_inherits_no_names(
    world: World, scope: dict[str, str], restarts: bool
) -> None:
    await run(world, a_job_claim("secret", "1", owner="secret"), hours=1)
    await store(world)
    await world.create_namespace("lab", "", team="b")
    await world.follow("lab")
    if restarts:
        await crash(world)

    bills = [await world.bill(question, **scope) for question in (BY_WORKLOAD, BY_OWNER)]
    await run(world, a_job_claim("own", "2"), hours=1)
    await wait(world, days=1)
    await store(world)
    bills.append(await world.bill(BY_WORKLOAD, **scope))

    assert "secret" not in str(bills)
    assert ("lab/Job/own", "2") in costs(bills[-1])


async def test_a_quota_sees_only_the_days_that_it_owned(world: World) -> None:
    await run(world, a_job_claim("before", "1"), hours=1)
    await wait(world, days=1)
    await world.relabel("lab", team="b")
    await run(world, a_job_claim("after", "2"), hours=1)

    assert costs(await world.bill(BY_WORKLOAD, quota="platform/a")) == [("lab/Job/before", "1")]
    assert costs(await world.bill(BY_WORKLOAD, quota="platform/b")) == [("lab/Job/after", "2")]


async def test_a_quota_with_bindings_has_no_workloads(world: World) -> None:
    await world.have(
        a_quota(name="trial", scope="project"),
        a_binding(namespace="lab", quotas=["trial"]),
        a_claim("bound", {"cost": "5"}, namespace="lab"),
    )
    await run(world, a_job_claim("secret", "1"), hours=1)

    bill = await world.bill(BY_WORKLOAD, quota="garden-trial/trial")

    assert costs(bill) == [("", "5")]
    assert any("bindings" in warning for warning in bill["warnings"])


async def test_days_that_are_too_old_are_in_the_remainder(world: World) -> None:
    await world.have(a_job_claim("serve", "1"))
    await wait(world, days=WORKLOAD_DAYS + 1)
    await store(world)

    bill = await world.bill(BY_WORKLOAD)

    assert costs(bill) == [("", "12"), ("lab/Job/serve", str(24 * WORKLOAD_DAYS + 12))]
    assert any(f"before {START + timedelta(1):%F}" in warning for warning in bill["warnings"])


async def test_a_large_bill_names_only_the_most_expensive_rows(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(workloads, "MAX_NAMED_ROWS", 2)
    await world.have(*(a_job_claim(f"job-{cost}", cost) for cost in "1234"))
    await wait(world, hours=1)

    bill = await world.bill(BY_WORKLOAD)

    assert costs(bill) == [("", "3"), ("lab/Job/job-3", "3"), ("lab/Job/job-4", "4")]
    assert any("most expensive" in warning for warning in bill["warnings"])
