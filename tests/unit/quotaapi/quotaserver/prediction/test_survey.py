"""In a large program, a report takes the totals' deadlines from the last survey. A machine costs 1 an hour."""

import asyncio
import gc
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import datetime, timedelta
from unittest.mock import Mock

import pytest

from apis.garden.storage_keys import object_key, resource_prefix
from apis.garden.v1beta1.reports.usagereport import EndReason
from apis.meta.storage.transaction import Unavailable
from apis.meta.types.times import parse_rfc3339
from quotaapi.quotaserver.garbage import collecting_rarely
from quotaapi.quotaserver.prediction import survey
from tests.helpers.in_process.trial import PROJECT, Trial, a_trial
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_request, a_shoot

HOUR = timedelta(hours=1)


async def set_budget(trial: Trial, cost: int, when_spent: str = "Expire") -> None:
    await trial.edit_quota("total", budget={"metrics": {"cost": str(cost)}, "period": "Once", "whenSpent": when_spent})


@pytest.fixture
async def trial(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Trial]:
    """Yields two projects with one machine each, under a total of 100."""
    monkeypatch.setattr(survey, "FEW_OBJECTS", 1)
    async with a_trial() as started:
        world = started.world
        await world.delete("cloudprofiles", "", "aws")
        await world.create_namespace("other", "")
        await started.bind("total")
        await set_budget(started, 100)
        await world.have(a_priced_profile(small="1", gp2="0"), a_binding(namespace="other", quotas=["total"]))
        await world.have(a_shoot(), a_shoot(namespace="other"))
        yield started


async def hours_left(trial: Trial) -> float:
    (row,) = (await trial.report(trial.world.usage("groupBy=object", within=PROJECT)))["rows"]
    return (parse_rfc3339(row["object"]["end"]["time"]) - trial.world.now) / HOUR


@asynccontextmanager
async def surveying(trial: Trial) -> AsyncIterator[None]:
    """Runs the surveys in the background, and waits for the first. The trial's timers only pretend to sleep."""
    task = asyncio.ensure_future(survey.keep_surveying(trial.world.registry.sources, lambda: trial.world.now))
    try:
        await trial.report(asyncio.sleep(1))
        yield
        assert not task.done()
    finally:
        task.cancel()
        await asyncio.wait([task])


async def test_a_report_does_not_read_other_projects_clusters_but_the_background_does(trial: Trial) -> None:
    assert await hours_left(trial) == 50 + 24
    await trial.world.delete("shoots", "other", "shoot")

    assert await hours_left(trial) == 50 + 24
    async with surveying(trial):
        assert await hours_left(trial) == 100 + 24


async def test_the_survey_is_repeated_within_a_minute(trial: Trial) -> None:
    async with surveying(trial):
        await trial.world.delete("shoots", "other", "shoot")
        assert await hours_left(trial) == 50 + 24

        await trial.report(asyncio.sleep(60))

        assert await hours_left(trial) == 100 + 24


async def test_in_a_small_program_a_report_is_never_behind(trial: Trial, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(survey, "FEW_OBJECTS", 5)
    assert await hours_left(trial) == 50 + 24

    await trial.world.delete("shoots", "other", "shoot")

    assert await hours_left(trial) == 100 + 24


async def test_a_survey_is_not_used_after_the_clock_has_jumped(trial: Trial) -> None:
    assert await hours_left(trial) == 50 + 24
    await trial.world.delete("shoots", "other", "shoot")

    trial.world.wait(hours=1)

    assert await hours_left(trial) == 99 + 24


async def test_a_survey_that_is_cancelled_restores_the_garbage_collector(trial: Trial) -> None:
    sources = trial.world.registry.sources
    await trial.dates()
    (total,) = (record for record in sources.cached(resource_prefix("quotas")) if record.key.endswith("/total"))
    usual = gc.get_threshold()
    surveying = asyncio.ensure_future(survey.survey_unless_known(sources, total, trial.world.now))
    await asyncio.sleep(0)
    assert gc.get_threshold() > usual

    with collecting_rarely():  # A report begins later, and ends later.
        surveying.cancel()
        await asyncio.wait([surveying])
        assert gc.get_threshold() > usual

    assert gc.get_threshold() == usual


async def test_a_raise_counts_at_once(trial: Trial) -> None:
    assert await hours_left(trial) == 50 + 24

    await set_budget(trial, 200)

    assert await hours_left(trial) == 100 + 24


async def test_a_grant_counts_at_once(trial: Trial) -> None:
    """A request can't raise an account's total, so this uses a department's, which selects the first project."""
    department = a_quota(name="department", scope="shared", selects={"team": "dev"})
    department["spec"]["budget"] = {"metrics": {"cost": "20"}, "period": "Once", "whenSpent": "Expire"}
    await trial.world.have(department)
    assert await hours_left(trial) == 20 + 24

    await trial.approve(a_request(quota="department", budget={"cost": "20"}))

    assert await hours_left(trial) == 40 + 24


async def test_a_credit_counts_at_once(trial: Trial) -> None:
    trial.world.wait(hours=10)
    assert await hours_left(trial) == 40 + 24

    await trial.world.correct("credit", "other", f"{trial.world.now:%F}", "-10")

    assert await hours_left(trial) == 45 + 24


async def test_a_renewal_counts_at_once(trial: Trial) -> None:
    await trial.edit_quota("total", budget={"metrics": {"cost": "100"}, "period": "Month", "whenSpent": "Expire"})
    renewal = parse_rfc3339("2026-02-01T00:00:00Z")

    async def runs_out() -> datetime:
        (row,) = (await trial.report(trial.world.usage(f"namespace={PROJECT}", quota="garden-trial/total")))["rows"]
        return parse_rfc3339(row["appliedQuota"]["status"]["budget"]["metrics"]["cost"]["prediction"]["exhaustionTime"])

    trial.world.now = renewal - timedelta(seconds=1)
    assert await runs_out() == trial.world.now

    trial.world.now = renewal

    assert await runs_out() == renewal + 50 * HOUR


@pytest.mark.parametrize(("when_spent", "projects"), [("Expire", [PROJECT, "other"]), ("Deny", [])])
async def test_the_alerts_get_each_clusters_prediction(trial: Trial, when_spent: str, projects: list[str]) -> None:
    await set_budget(trial, 100, when_spent)

    async with surveying(trial):
        found = trial.world.registry.sources.survey

    assert {key: (end.time, binding) for key, (end, binding) in found.deletions.items()} == {
        object_key("shoots", name, "shoot"): (
            trial.world.now + (50 + 24) * HOUR,
            object_key("crosssecretbindings", name, "binding"),
        )
        for name in projects
    }
    # It reads both bindings, but only the Shoots under a budget, and that budget.
    assert found.object_count == (5 if projects else 2)


async def test_a_postponed_deadline_ends_with_the_month_even_before_the_leader_withdraws_it(trial: Trial) -> None:
    """February begins after two and a half days, and the other project spends nothing."""
    await trial.world.delete("shoots", "other", "shoot")
    await trial.edit_quota("total", budget={"metrics": {"cost": "24"}, "period": "Month", "whenSpent": "Expire"})
    await trial.wait(1)
    await trial.set_date(4)

    await trial.be_away(2)

    assert await trial.dates() == {"shoot": 4}
    async with surveying(trial):
        ((end, _),) = trial.world.registry.sources.survey.deletions.values()
    assert (end.time, end.reason) == (trial.world.now + (12 + 24) * HOUR, EndReason.BUDGET_RUNNING_OUT)


async def test_a_request_before_the_cache_is_loaded_leaves_no_empty_survey(trial: Trial) -> None:
    """The metrics would call it complete, which ends all announcements, so that their messages are sent again."""
    await trial.dates()
    loaded = trial.world.registry.sources
    (total,) = (record for record in loaded.cached(resource_prefix("quotas")) if record.key.endswith("/total"))
    empty = Mock(synced=False, by_index=Mock(return_value=[]), index_values=Mock(return_value=[]))
    sources = replace(loaded, reader=empty)

    with pytest.raises(Unavailable):
        await survey.survey_unless_known(sources, total, trial.world.now)

    assert not sources.survey.is_current(trial.world.now)
