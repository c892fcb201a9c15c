"""How much work a large program's predictions take, and that saving it changes no result. A machine costs 1 an hour."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import contextmanager
from datetime import timedelta
from unittest.mock import Mock, patch

import pytest

from apis.garden.v1beta1.register import APPLIED_QUOTA
from apis.meta.types.times import format_rfc3339
from quotaapi.apiserver.endpoints.request.list_options import list_query
from quotaapi.quotaserver.prediction import ends, survey
from quotaapi.quotaserver.prediction.future import RunningBudget
from quotaapi.quotaserver.prediction.reader import PredictionReader
from tests.helpers.in_process.trial import PROJECT, Trial, a_trial
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_request, a_shoot


def a_budget(cost: int, period: str = "Once", **more: str) -> dict:
    return {"metrics": {"cost": str(cost), **more}, "period": period, "whenSpent": "Expire"}


def a_selecting_quota(name: str, budget: dict, team: str = "dev") -> dict:
    quota = a_quota(name=name, scope="project", selects={"team": team})
    quota["spec"]["budget"] = budget
    return quota


@pytest.fixture
async def trial() -> AsyncIterator[Trial]:
    """Yields two projects with two machines each. Each has a share of 100, under a total of 1,000."""
    async with a_trial() as started:
        world = started.world
        await world.delete("cloudprofiles", "", "aws")
        await world.create_namespace("other", "", team="other")
        await started.bind("total", "each")
        await started.edit_quota("total", budget=a_budget(1000))
        await started.edit_quota("each", budget=a_budget(100))
        await world.have(a_priced_profile(small="1", gp2="0"), a_binding(namespace="other", quotas=["total", "each"]))
        await world.have(*(a_shoot(name, namespace=project) for name in "ab" for project in (PROJECT, "other")))
        yield started


@pytest.fixture
def _large(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(survey, "FEW_OBJECTS", 1)


@contextmanager
def calls(owner: object, name: str) -> Iterator[Mock]:
    with patch.object(owner, name, autospec=True, side_effect=getattr(owner, name)) as spy:
        yield spy


async def make_survey(trial: Trial) -> None:
    await trial.dates()
    await trial.report(survey.make_survey(trial.world.registry.sources, trial.world.now))


async def predictions(trial: Trial) -> list:
    """Returns all that the sponsor is told about the future."""
    world = trial.world
    applied = await trial.report(world.registry.served["appliedquotas"].list("", list_query(APPLIED_QUOTA, "")))
    usage = await trial.report(world.usage("groupBy=object"))
    return [
        [record.object()["status"].get("budget") for record in applied.records],
        {row["name"]: row["object"].get("end") for row in usage["rows"]},
        (await trial.report(world.bill(f"groupBy=quota&from={world.now:%Y-%m}-01")))["forecast"],
    ]


@pytest.mark.usefixtures("_large")
async def test_the_sponsors_reports_only_predict_the_projects_that_have_changed(trial: Trial) -> None:
    await make_survey(trial)
    await trial.set_date(1, "a")

    with calls(PredictionReader, "shoots") as read:
        await predictions(trial)

    assert {call.args[1] for call in read.call_args_list} == {PROJECT}


async def _end_grant_sooner(trial: Trial) -> None:
    await trial.revoke("earlier")
    until = format_rfc3339(trial.world.now + timedelta(hours=51))
    await trial.approve(a_request(name="earlier", quota="each", budget={"cost": "20"}, until=until))


async def _pass_a_clusters_end(trial: Trial) -> None:
    await trial.set_date(1, "a")
    await trial.stop_leader()
    trial.world.wait(days=1)
    trial.world.now -= timedelta(minutes=1)
    await make_survey(trial)
    trial.world.now += timedelta(minutes=10)


async def _pass_the_budgets_end(trial: Trial) -> None:
    await trial.stop_leader()
    trial.world.now += timedelta(hours=59, minutes=59)
    await make_survey(trial)
    trial.world.now += timedelta(minutes=10)


CHANGES: dict[str, Callable[[Trial], Awaitable[object]]] = {
    "a new cluster": lambda trial: trial.create("c"),
    "a deleted cluster": lambda trial: trial.world.delete("shoots", PROJECT, "a"),
    "an earlier date": lambda trial: trial.set_date(1, "a"),
    "a raised share": lambda trial: trial.edit_quota("each", budget=a_budget(200)),
    "a share without a budget": lambda trial: trial.edit_quota("each", budget=None),
    "a lowered total": lambda trial: trial.edit_quota("total", budget=a_budget(40)),
    "a grant": lambda trial: trial.approve(a_request(quota="each", budget={"cost": "50"})),
    "a grant that ends sooner": _end_grant_sooner,
    "a binding without the share": lambda trial: trial.bind("total"),
    "a quota that selects the project": lambda trial: trial.world.have(a_selecting_quota("new", a_budget(10))),
    "a budget for a quota that had none": lambda trial: trial.edit_quota("plain", budget=a_budget(10)),
    "a cluster that is overdue": _pass_a_clusters_end,
    "a budget that has run out": _pass_the_budgets_end,
}


@pytest.mark.usefixtures("_large")
@pytest.mark.parametrize("change", CHANGES)
async def test_the_survey_never_gives_a_project_another_result_than_predicting_it(trial: Trial, change: str) -> None:
    await trial.world.have(a_quota(name="plain", scope="project", selects={"team": "dev"}))
    await trial.approve(a_request(name="earlier", quota="each", budget={"cost": "20"}))
    await make_survey(trial)
    before = await predictions(trial)

    await CHANGES[change](trial)

    after = await predictions(trial)
    with patch.object(ends, "still_valid", return_value=None):
        assert after == await predictions(trial) != before


@pytest.mark.usefixtures("_large")
@pytest.mark.parametrize("quotas", [("each", "total"), ("total", "each")])
async def test_the_total_is_named_if_it_runs_out_together_with_the_share(trial: Trial, quotas: tuple[str, ...]) -> None:
    await trial.bind(*quotas)
    await trial.edit_quota("total", budget=a_budget(200))
    await make_survey(trial)

    found = await predictions(trial)

    assert {end["quota"] for end in found[1].values()} == {"garden-trial/total"}
    with patch.object(ends, "still_valid", return_value=None):
        assert found == await predictions(trial)


@pytest.mark.usefixtures("_large")
async def test_a_members_report_does_not_wait_for_a_slow_survey(trial: Trial) -> None:
    await make_survey(trial)
    trial.world.now += timedelta(minutes=14)
    await trial.create("c")

    async with trial.world.registry.sources.survey.lock, asyncio.timeout(600):
        usage = await trial.report(trial.world.usage("groupBy=object", within=PROJECT))

    assert {row["object"]["end"]["reason"] for row in usage["rows"]} == {"BudgetRunningOut"}


async def test_one_projects_budgets_cost_another_projects_reports_nothing(trial: Trial) -> None:
    invented = {f"example.com/m{number}": "1" for number in range(249)}
    for number in range(4):
        await trial.world.have(a_selecting_quota(f"own-{number}", a_budget(1000, "Week", **invented), "other"))
    with calls(RunningBudget, "check") as of_survey:
        await make_survey(trial)
    await trial.create("c")

    with calls(RunningBudget, "check") as of_reports:
        await trial.report(trial.world.usage("groupBy=object", within=PROJECT))
        await trial.report(trial.world.bill(within=PROJECT))

    assert 1000 < of_survey.call_count < 1100
    assert {call.args[0].quota.name for call in of_reports.call_args_list} == {"each"}


@pytest.mark.parametrize("period", ["Day", "Week"])
async def test_a_budget_that_always_lasts_is_only_checked_once(trial: Trial, period: str) -> None:
    await trial.edit_quota("total", budget=None)
    await trial.edit_quota("each", budget=a_budget(400, period), clusterLifetimeDays=None)

    with calls(RunningBudget, "check") as check:
        await make_survey(trial)

    assert check.call_count == 2
