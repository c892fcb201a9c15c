"""A Shoot is only deleted for a reason that still holds. Times are in days since its creation."""

from collections.abc import AsyncIterator, Awaitable, Callable

import pytest

from tests.helpers.in_process.trial import PROJECT, Trial, a_trial
from tests.helpers.objects.builders import a_quota, a_request
from tests.helpers.status_errors import raises_status

Edit = Callable[[Trial], Awaitable[None]]

BUDGET = {"metrics": {"cpu": "40"}, "period": "Once", "whenSpent": "Expire"}
"""The Shoot spends 48 CPU hours a day."""

longer_lifetimes = pytest.mark.parametrize(
    ("edit", "date"),
    [
        pytest.param(lambda trial: trial.grant(30), 44, id="granted"),
        pytest.param(lambda trial: trial.set_lifetime(30), 30, id="raised"),
        pytest.param(lambda trial: trial.set_lifetime(None), None, id="removed"),
        pytest.param(lambda trial: trial.bind("total"), None, id="moved"),
    ],
)


@pytest.fixture
async def trial() -> AsyncIterator[Trial]:
    async with a_trial() as made:
        await made.create()
        yield made


async def assert_lives_until(trial: Trial, date: int | None, *, today: int) -> None:
    assert await trial.dates() == {"shoot": date}
    await trial.wait((date or 200) - today - 1)
    assert await trial.dates() == {"shoot": date}
    await trial.wait(1)
    assert await trial.dates() == ({} if date else {"shoot": None})


@longer_lifetimes
async def test_the_date_follows_a_longer_lifetime(trial: Trial, edit: Edit, date: int | None) -> None:
    await trial.wait(13)
    await edit(trial)
    await assert_lives_until(trial, date, today=13)


@longer_lifetimes
async def test_the_lifetime_is_checked_before_the_deletion(trial: Trial, edit: Edit, date: int | None) -> None:
    await trial.lead(only_deletes=True)
    await edit(trial)
    await trial.wait(15)
    await assert_lives_until(trial, date, today=15)


@pytest.mark.parametrize(("days", "date"), [(None, None), (30, 90), (100, 100)])
async def test_a_sponsors_extension_stays_until_the_lifetime_allows_more(trial: Trial, days, date) -> None:
    await trial.set_date(90)
    await trial.set_lifetime(days)
    await assert_lives_until(trial, date, today=0)


@pytest.mark.parametrize(("days", "mistake"), [(None, 3), (140, 14)])
async def test_a_shortening_can_be_undone(trial: Trial, days: int | None, mistake: int) -> None:
    await trial.set_lifetime(days)
    await trial.set_date(days)
    await trial.wait(20)
    await trial.set_lifetime(mistake)
    assert await trial.dates() == {"shoot": 21}

    await trial.set_lifetime(days)

    await assert_lives_until(trial, days, today=20)


async def test_the_other_quotas_lifetime_still_applies(trial: Trial) -> None:
    await trial.set_lifetime(14, "total")
    await trial.bind("each", "total")
    await trial.grant(30)
    await assert_lives_until(trial, 14, today=0)


@pytest.mark.parametrize("days", [30, None])
async def test_a_chosen_date_stays(trial: Trial, days: int | None) -> None:
    await trial.set_date(13)
    await trial.set_lifetime(days)
    await assert_lives_until(trial, 13, today=0)


async def have_selecting_budget(trial: Trial, scope: str, granted_hours: int) -> None:
    """Adds the quota `team`, and lets a day pass."""
    quota = a_quota(name="team", scope=scope, selects={"team": "dev"})
    quota["metadata"]["finalizers"] = ["example.com/backup"]
    quota["spec"]["budget"] = dict(BUDGET)
    await trial.world.have(quota)
    if granted_hours:
        await trial.approve(a_request(quota="team", budget={"cpu": str(granted_hours)}))
    await trial.wait(1)


async def correct_selector(trial: Trial) -> None:
    await trial.edit_quota("team", namespaceSelector={"matchLabels": {"team": "other"}})


async def correct_label(trial: Trial) -> None:
    namespaces = trial.world.registry.namespaces
    namespaces.put(PROJECT, {"team": "other"}, namespaces.cluster[PROJECT]["metadata"]["uid"])


@pytest.mark.parametrize("correct", [correct_selector, correct_label])
@pytest.mark.parametrize("scope", ["shared", "project"])
@pytest.mark.parametrize("granted_hours", [0, 1])
async def test_a_deadline_ends_when_the_namespace_leaves(trial: Trial, correct: Edit, scope, granted_hours) -> None:
    await have_selecting_budget(trial, scope, granted_hours)
    assert await trial.dates() == {"shoot": 2}

    await correct(trial)

    await assert_lives_until(trial, 14, today=1)


@pytest.mark.parametrize("correct", [correct_selector, correct_label])
async def test_a_correction_counts_although_no_leader_has_applied_it(trial: Trial, correct: Edit) -> None:
    await have_selecting_budget(trial, "shared", 0)
    await trial.stop_leader()
    await correct(trial)
    await trial.wait(2)

    await trial.lead(only_deletes=True)
    await trial.lead()

    await assert_lives_until(trial, 14, today=3)


async def test_a_due_shoot_is_deleted_if_its_namespace_only_seemed_to_leave(trial: Trial) -> None:
    await have_selecting_budget(trial, "shared", 0)
    await trial.lead(only_deletes=True)
    await correct_selector(trial)
    await trial.wait(1)
    assert await trial.dates() == {"shoot": 2}

    await trial.edit_quota("team", namespaceSelector={"matchLabels": {"team": "dev"}})

    assert await trial.dates() == {}


async def test_a_deadline_ends_when_the_binding_leaves(trial: Trial) -> None:
    await trial.edit_quota("total", budget=BUDGET)
    await trial.bind("each", "total")
    await trial.wait(1)
    assert await trial.dates() == {"shoot": 2}

    await trial.bind("each")

    await assert_lives_until(trial, 14, today=1)


@pytest.mark.parametrize("scope", ["shared", "project"])
async def test_deleting_a_quota_with_a_selector_and_a_finalizer_deletes_no_shoot(trial: Trial, scope: str) -> None:
    await have_selecting_budget(trial, scope, 10_000)
    await trial.world.delete("quotas", "garden-trial", "team")
    await assert_lives_until(trial, 14, today=1)


async def test_a_deleted_quota_stays_in_force_while_a_binding_names_it(trial: Trial) -> None:
    await trial.edit_quota("each", budget=BUDGET)
    await trial.world.delete("quotas", "garden-trial", "each")
    await trial.wait(1)
    await assert_lives_until(trial, 2, today=1)


async def test_a_removed_date_follows_the_lifetime_again(trial: Trial) -> None:
    await trial.set_date(3)
    await trial.set_date(None)
    assert await trial.dates() == {"shoot": 14}

    await trial.grant(30)

    await assert_lives_until(trial, 44, today=0)


async def test_a_date_can_be_removed_after_the_lifetime_was_shortened(trial: Trial) -> None:
    await trial.set_date(10)
    await trial.set_lifetime(5)
    assert await trial.dates() == {"shoot": 5}

    await trial.set_date(None)
    await trial.set_lifetime(30)

    await assert_lives_until(trial, 30, today=0)


async def test_a_date_can_be_removed_while_a_budget_is_spent(trial: Trial) -> None:
    await trial.set_date(3)
    await trial.edit_quota("each", budget=BUDGET | {"whenSpent": "Deny"})
    await trial.wait(1)
    with raises_status(403, "budget"):
        await trial.set_date(4)

    await trial.set_date(None)

    await assert_lives_until(trial, 14, today=1)


@pytest.mark.parametrize("days", [14, None])
async def test_a_date_can_be_removed_during_a_deadline_which_stays(trial: Trial, days: int | None) -> None:
    await trial.set_lifetime(days)
    await trial.set_date(5)
    await trial.edit_quota("each", budget=BUDGET)
    await trial.wait(1)

    await trial.set_date(None)
    assert await trial.dates() == {"shoot": 2}

    await trial.edit_quota("each", budget=None)
    await assert_lives_until(trial, days, today=1)


async def test_an_update_without_a_date_keeps_a_sponsors_extension(trial: Trial) -> None:
    await trial.set_date(90)
    await trial.set_date(None)
    await assert_lives_until(trial, 90, today=0)


@pytest.mark.parametrize(("is_raised", "dates"), [(True, {"shoot": 14}), (False, {})])
async def test_a_budget_can_be_raised_after_an_outage(trial: Trial, is_raised: bool, dates: object) -> None:
    await trial.edit_quota("each", budget=BUDGET)
    await trial.wait(1)
    await trial.be_away(3)
    await trial.lead()
    assert await trial.dates() == {"shoot": 2}

    if is_raised:
        await trial.edit_quota("each", budget={"metrics": {"cpu": "10000"}})
    await trial.wait(1)

    assert await trial.dates() == dates


@pytest.mark.parametrize(
    ("budget", "away", "lost", "date"),
    [
        pytest.param(None, 0, 20, 14, id="due-before-the-restore"),
        pytest.param(None, 0, 13, 14, id="due-at-the-restore"),
        pytest.param(None, 20, 2, 14, id="overdue-in-the-backup"),
        pytest.param(BUDGET, 0, 3, 2, id="spent-budget"),
    ],
)
async def test_a_restore_keeps_a_shoot_for_a_grace_period(
    trial: Trial, budget, away: int, lost: int, date: int
) -> None:
    await trial.edit_quota("each", budget=budget)
    await trial.wait(1)
    await trial.be_away(away)
    await trial.restore(lost)

    trial.world.wait(hours=23)
    await trial.lead()
    assert await trial.dates() == {"shoot": date}

    trial.world.wait(hours=1)
    assert await trial.dates() == {}


async def test_a_sponsor_can_extend_a_shoot_after_an_outage(trial: Trial) -> None:
    await trial.be_away(20)
    await trial.lead()
    await trial.set_date(30)
    await assert_lives_until(trial, 30, today=20)


async def test_a_shoot_that_becomes_due_after_an_outage_gets_no_extra_time(trial: Trial) -> None:
    await trial.be_away(14)
    await trial.lead()
    assert await trial.dates() == {}


@longer_lifetimes
@pytest.mark.parametrize("only_deletes", [False, True])
async def test_once_access_has_ended_a_longer_lifetime_moves_no_date(
    trial: Trial, edit: Edit, date: int | None, only_deletes: bool
) -> None:
    # Without a leader, the edit only reaches the Shoot after the access has ended.
    await trial.stop_leader()
    await edit(trial)
    await trial.end_access()

    await trial.lead(only_deletes=only_deletes)

    await assert_lives_until(trial, 14, today=0)


async def test_once_access_has_ended_a_shorter_lifetime_still_applies(trial: Trial) -> None:
    await trial.end_access()

    await trial.set_lifetime(7)

    await assert_lives_until(trial, 7, today=0)
