"""A project that has lost its quota, and has grown beyond it, can get it back."""

import pytest

from apis.garden.v1beta1.gardener.shoot import SPENT_BUDGETS
from apis.meta.values import Object
from tests.helpers.clients.api import Answer, Api
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.waiting import until

pytestmark = pytest.mark.usefixtures("verified")


def project_quota(name: str, cpus: str = "4", **spec: object) -> Object:
    quota = a_quota(name=name, scope="project", metrics={"cpu": cpus})
    return quota | {"spec": quota["spec"] | spec}


def expiring(hours: str, period: str = "Month") -> Object:
    return {"budget": {"metrics": {"cpu": hours}, "period": period, "whenSpent": "Expire"}}


async def bind(api: Api, *names: str) -> Answer:
    return await api.patch("CrossSecretBinding", "garden-dev", "binding", {"quotas": a_binding(quotas=names)["quotas"]})


async def have_eight_cpus(api: Api, *quotas: Object) -> None:
    names = [quota["metadata"]["name"] for quota in quotas]
    await api.have(a_profile(), *quotas, a_binding(quotas=names), a_shoot(machines=4))


async def test_a_project_gets_its_quota_back_and_cannot_grow(api: Api) -> None:
    await api.have(a_profile(), project_quota("q"), a_binding(quotas=["q"]), a_shoot("first", 2))
    [lifted] = (await bind(api)).warnings
    await api.have(a_shoot("second", 2))

    regained = await bind(api, "q")

    assert mentions(lifted, "garden-trial/q", "removed")
    assert regained.status == 200, regained
    [warning] = regained.warnings
    assert mentions(warning, "garden-trial/q", "cpu", "already exceeded", "8 of 4", "new usage will be refused")
    assert await api.namespace_used("garden-dev", "q") == {"cpu": "8"}
    assert len(await api.items("Shoot", "garden-dev")) == 2
    assert (await api.create(a_shoot("third", 1))).status == 403


async def test_a_total_must_still_fit(api: Api) -> None:
    await have_eight_cpus(api)
    await api.have(project_quota("q"), a_quota(name="total", metrics={"cpu": "6"}))

    both = await bind(api, "total", "q")
    total = await bind(api, "total")

    for refused in (both, total):
        assert (refused.status, [shortage.field for shortage in refused.shortages]) == (
            403,
            ["garden-trial/total[cpu]"],
        )
    assert mentions(both.message, "add only the quota garden-trial/q")
    assert "add only" not in total.message
    assert (await bind(api, "q")).status == 200


@pytest.mark.parametrize(
    ("before", "after", "status"),
    [
        ({}, {}, 200),
        ({"clusterLifetimeDays": 7, **expiring("9000")}, {"clusterLifetimeDays": 7, **expiring("9000")}, 200),
        ({"clusterLifetimeDays": 7, **expiring("9000")}, {}, 200),
        ({}, {"budget": {"metrics": {"cpu": "1"}}}, 200),
        ({}, {"budget": {"metrics": {"gpu": "1"}, "whenSpent": "Expire"}}, 200),
        ({}, {"clusterLifetimeDays": 7}, 403),
        ({"clusterLifetimeDays": 7}, {"clusterLifetimeDays": 6}, 403),
        ({}, expiring("9000"), 403),
        (expiring("9000"), expiring("1000"), 403),
        (expiring("9000"), expiring("9000", "Year"), 403),
    ],
)
async def test_a_move_to_an_exceeded_quota_must_not_delete_clusters_sooner(
    api: Api, before: Object, after: Object, status: int
) -> None:
    await have_eight_cpus(api, project_quota("old", "8", **before))
    await api.have(project_quota("new", **after))

    moved = await bind(api, "new")

    assert moved.status == status, moved
    if status == 200:
        assert any(mentions(warning, "garden-trial/new", "8 of 4") for warning in moved.warnings)
        assert not any(mentions(warning, "garden-trial/old", "removed") for warning in moved.warnings)
    else:
        assert [shortage.field for shortage in moved.shortages] == ["garden-trial/new[cpu]"]
        assert mentions(moved.message, "sooner")


async def test_a_shorter_lifetime_of_the_accounts_total_makes_the_new_one_harmless(api: Api) -> None:
    await have_eight_cpus(api, a_quota(name="total", days=3), project_quota("old", "8"))
    await api.have(project_quota("new", clusterLifetimeDays=7))

    assert (await bind(api, "total", "new")).status == 200


async def test_a_regained_budget_that_is_spent_expires_the_clusters(api: Api) -> None:
    await have_eight_cpus(api)
    await api.have(project_quota("q", "8", **expiring("1n")))

    regained = await bind(api, "q")

    async def has_deadline() -> bool:
        shoot = await api.get("Shoot", "garden-dev", "shoot")
        return SPENT_BUDGETS in shoot.body["metadata"].get("annotations", {})

    naming, warning = regained.warnings
    assert mentions(naming, "1 existing Shoot", "garden-dev/shoot", "garden-trial/q")
    assert mentions(warning, "garden-trial/q", "cpu", "budget", "will be deleted")
    await until(has_deadline)
