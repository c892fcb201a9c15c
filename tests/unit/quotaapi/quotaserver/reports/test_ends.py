"""When a usage report says that a Shoot ends, and why. A cluster costs 1 an hour, and the grace period is a day."""

from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from apis.garden.v1beta1.gardener.shoot import CHOSEN_EXPIRATION, EXPIRATION
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.trial import PROJECT, Trial, a_trial
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_request, a_shoot

MARCH = datetime(2026, 3, 3, tzinfo=UTC)
"""A Tuesday, 696 hours before April."""


@pytest.fixture
async def trial() -> AsyncIterator[Trial]:
    async with a_trial() as started:
        started.world.now = MARCH
        await started.world.delete("cloudprofiles", "", "aws")
        await started.world.have(a_priced_profile(small="1", gp2="0"))
        await started.set_lifetime(28)
        yield started


def budget(amount: int, period: str = "Month", *, metric: str = "cost", when_spent: str = "Expire") -> Object:
    return {"metrics": {metric: str(amount)}, "period": period, "whenSpent": when_spent}


async def objects(trial: Trial, parameters: str = "", **scope: str) -> dict[str, Object]:
    usage = await trial.report(trial.world.usage(f"groupBy=object&{parameters}", **scope))
    return {row["object"]["metadata"]["name"]: row["object"] for row in usage["rows"]}


async def end(trial: Trial, name: str = "shoot") -> tuple[float, str] | None:
    """Returns the hours until a Shoot ends, and the reason."""
    found = (await objects(trial))[name].get("end")
    return found and ((parse_rfc3339(found["time"]) - trial.world.now) / timedelta(hours=1), found["reason"])


async def forecast(trial: Trial, within: str = PROJECT) -> Decimal:
    bill = await trial.report(trial.world.bill(f"from={trial.world.now:%Y-%m}-01", within=within))
    return Decimal(bill["forecast"]["cost"])


def a_cluster(name: str, machines: int = 1, *, hours: int = 0, **place: str) -> Object:
    """Returns a Shoot. With `hours`, it expires that long after `MARCH`."""
    shoot = a_shoot(name, machines, **place)
    if hours:
        date = format_rfc3339(MARCH + timedelta(hours=hours))
        shoot["metadata"]["annotations"] = {EXPIRATION: date, CHOSEN_EXPIRATION: date}
    return shoot


async def share_the_account(trial: Trial, total: Object, *own_quotas: str) -> None:
    """Gives the total a budget, and binds it in the project and in the namespace `other`."""
    await trial.edit_quota("each", clusterLifetimeDays=None)
    await trial.edit_quota("total", budget=total)
    await trial.bind("total", *own_quotas)
    await trial.world.create_namespace("other", "")
    await trial.world.have(a_binding(namespace="other", quotas=["total"]))


async def test_a_prediction_does_not_replace_the_stored_date(trial: Trial) -> None:
    await trial.edit_quota("each", budget=budget(24))
    await trial.create()

    shoot = (await objects(trial))["shoot"]

    assert shoot["expirationTime"] == "2026-03-31T00:00:00Z"
    assert shoot["end"] == {"time": "2026-03-05T00:00:00Z", "reason": "BudgetRunningOut", "quota": "garden-trial/each"}
    await trial.wait(1)
    assert await end(trial) == (24, "BudgetSpent")


async def test_the_forecast_ends_a_cluster_without_a_lifetime(trial: Trial) -> None:
    await trial.edit_quota("each", clusterLifetimeDays=None, budget=budget(40))
    await trial.create()

    assert await forecast(trial) == 64
    assert list(await objects(trial, "objectFieldSelector=end.time!=")) == ["shoot"]
    assert list(await objects(trial, "objectFieldSelector=end.reason=BudgetRunningOut")) == ["shoot"]
    assert not await objects(trial, "objectFieldSelector=expirationTime!=")


@pytest.mark.parametrize(
    "harmless",
    [budget(24, when_spent="Deny"), budget(24, metric="gpu"), budget(28 * 24 - 24), budget(10**15, "Once")],
    ids=["only refuses", "another metric", "not earlier", "beyond the calendar"],
)
async def test_the_lifetime_counts_if_no_budget_is_earlier(trial: Trial, harmless: Object) -> None:
    await trial.edit_quota("each", budget=harmless)
    await trial.create()

    assert await end(trial) == (28 * 24, "Expiration")


async def test_a_budget_that_renews_within_the_grace_period_sets_no_deadline(trial: Trial) -> None:
    trial.world.now = datetime(2026, 3, 2, tzinfo=UTC)
    await trial.edit_quota("each", budget=budget(7 * 24 - 11, "Week"))
    await trial.create()
    regular = await trial.dates()

    trial.world.wait(hours=7 * 24 - 11)

    assert await trial.dates() == regular
    assert await forecast(trial) == 28 * 24
    assert await end(trial) == (21 * 24 + 11, "Expiration")


async def test_a_stored_deadline_stays_until_the_budget_renews(trial: Trial) -> None:
    await trial.edit_quota("each", budget=budget(24, "Week"))
    await trial.create()
    await trial.wait(1)
    await trial.dates()
    await trial.set_date(42)
    postponed = await trial.dates()

    trial.world.now = datetime(2026, 3, 8, 13, tzinfo=UTC)

    assert await trial.dates() == postponed == {"shoot": 42}
    assert await end(trial) == (11 + 24 + 24, "BudgetRunningOut")


async def test_at_the_end_of_a_month_the_next_budget_counts(trial: Trial) -> None:
    trial.world.now = datetime(2026, 3, 31, tzinfo=UTC)
    await trial.edit_quota("each", budget=budget(100))
    await trial.create()

    assert await end(trial) == (24 + 100 + 24, "BudgetRunningOut")
    assert await forecast(trial) == 24


@pytest.mark.parametrize(("until", "hours"), [(None, 224), (300, 224), (100, 124), (10, 48)])
async def test_a_grant_only_counts_until_it_ends(trial: Trial, until: int | None, hours: int) -> None:
    await trial.edit_quota("each", budget=budget(24))
    await trial.create()
    last = format_rfc3339(MARCH + timedelta(hours=until)) if until else None

    await trial.approve(a_request(quota="each", budget={"cost": "176"}, until=last))

    assert await end(trial) == (hours, "BudgetRunningOut")


async def test_an_accounts_budget_only_ends_its_own_clusters(trial: Trial) -> None:
    await trial.edit_quota("total", budget=budget(24))
    await trial.world.have(a_binding(name="other", quotas=["total"], secret="other"), a_shoot("other", binding="other"))
    await trial.create()

    assert await end(trial, "other") == (48, "BudgetRunningOut")
    assert await end(trial) == (28 * 24, "Expiration")


async def test_a_share_lasts_longer_once_some_clusters_have_ended(trial: Trial) -> None:
    await trial.edit_quota("each", clusterLifetimeDays=None, budget=budget(800))
    await trial.world.have(a_cluster("one", hours=24), a_cluster("two", hours=24), a_cluster("three"))

    assert await forecast(trial) == 744
    assert await end(trial, "three") is None


async def test_a_total_lasts_longer_once_another_projects_cluster_has_ended(trial: Trial) -> None:
    await share_the_account(trial, budget(900))
    await trial.world.have(a_cluster("brief", 2, hours=48, namespace="other"), a_cluster("shoot"))

    assert await forecast(trial, within="") == 792
    assert await forecast(trial) == 696


async def test_a_total_lasts_longer_once_a_share_has_deleted_a_projects_clusters(trial: Trial) -> None:
    await share_the_account(trial, budget(300), "each")
    await trial.edit_quota("each", budget=budget(48))
    await trial.world.have(a_cluster("shoot", 2), a_cluster("lasting", namespace="other"))

    assert await end(trial) == (48, "BudgetRunningOut")
    assert await end(trial, "lasting") == (300 - 2 * 48 + 24, "BudgetRunningOut")


async def test_a_budget_for_two_accounts_lasts_longer_once_one_total_has_deleted_its_clusters(trial: Trial) -> None:
    both = a_quota(name="both", scope="project", selects={"team": "dev"})
    both["spec"]["budget"] = budget(200)
    await trial.edit_quota("total", budget=budget(24))
    await trial.world.have(both, a_binding(name="other", quotas=["total"], secret="other"))
    await trial.wait(0)
    await trial.world.have(a_cluster("shoot"), a_cluster("other", binding="other"))

    assert await end(trial, "other") == (48, "BudgetRunningOut")
    assert await end(trial) == (200 - 48 + 24, "BudgetRunningOut")


@pytest.mark.parametrize("metric", ["cost", "loadbalancer"])
async def test_a_total_lasts_longer_once_the_objects_in_a_shoot_have_ended_with_it(trial: Trial, metric: str) -> None:
    await share_the_account(trial, budget(300, metric=metric))
    await trial.world.have(a_cluster("metered", hours=24), a_cluster("lasting", namespace="other"))
    inside = a_claim("inside", {metric: "3"}, objectRef={"resource": "services", "name": "web", "cluster": "metered"})
    inside["spec"]["shootRef"] = {"name": "metered", "uid": (await objects(trial))["metered"]["metadata"]["uid"]}
    claims = trial.world.registry.served["quotaclaims"]
    created = await claims.create(USER, PROJECT, Decoded(inside), WriteOptions())
    inside["metadata"]["resourceVersion"] = str(created.resource_version)
    inside["status"] = {"running": {metric: "3"}}
    await claims.update(USER, PROJECT, "inside", Decoded(inside), WriteOptions(), subresource="status")

    assert await end(trial, "lasting") == (300 - 4 * 24 + 24, "BudgetRunningOut")


async def test_a_budget_that_february_cannot_spend_runs_out_in_march(trial: Trial) -> None:
    trial.world.now = datetime(2027, 1, 31, tzinfo=UTC)
    await trial.edit_quota("each", clusterLifetimeDays=None, budget=budget(700))
    await trial.create()

    assert await end(trial) == (29 * 24 + 700 + 24, "BudgetRunningOut")


async def test_a_deadline_that_was_postponed_past_the_renewal_ends_nothing(trial: Trial) -> None:
    await trial.edit_quota("each", budget=budget(24, "Week"))
    await trial.create()
    await trial.wait(1)
    await trial.dates()
    await trial.set_date(39)

    assert await trial.dates() == {"shoot": 39}  # At noon on Monday, twelve hours after the renewal.
    assert await end(trial) == (5 * 24 + 24 + 24, "BudgetRunningOut")


async def test_a_quotas_report_does_not_name_another_quota(trial: Trial) -> None:
    department = a_quota(name="department", scope="shared", selects={"team": "dev"})
    department["spec"]["budget"] = budget(24)
    await trial.world.have(department)
    await trial.wait(0)
    await trial.create()

    assert (await objects(trial, within=PROJECT))["shoot"]["end"]["quota"] == "garden-trial/department"
    assert (await objects(trial, quota="garden-trial/each"))["shoot"]["end"] == {
        "time": "2026-03-05T00:00:00Z",
        "reason": "BudgetRunningOut",
    }


async def test_a_report_can_be_limited_to_what_ends_before_a_time(trial: Trial) -> None:
    await trial.create()
    await trial.world.have(a_claim("soon", expirationTime="2026-03-04T02:00:00+02:00"), a_claim("never"))

    assert not await objects(trial, "endsBefore=2026-03-04T00:00:00Z")
    assert list(await objects(trial, "endsBefore=2026-03-04T00:00:01Z")) == ["soon"]
    assert list(await objects(trial, "endsBefore=2026-04-01T00:00:00Z")) == ["soon", "shoot"]
    await trial.create("earliest", date=33)
    assert list(await objects(trial, "endsBefore=2026-04-01T00:00:00Z&limit=1")) == ["earliest", "soon", "shoot"]
    with pytest.raises(StatusError, match=r"endsBefore.*RFC 3339"):
        await objects(trial, "endsBefore=tomorrow")
