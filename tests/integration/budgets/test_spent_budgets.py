"""What a spent budget refuses, and the ways around it, on a server whose clock the test sets."""

from collections.abc import AsyncIterator, Iterator
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
import pytest_asyncio

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.garden.v1beta1.quotas.refusal_causes import BUDGET_SPENT, ExhaustedBudget
from apis.meta.types.quantity import nano_hours_of
from apis.meta.types.times import format_rfc3339
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.clients.cleanup import empty
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_shoot
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

HOUR = timedelta(hours=1)


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2031, 1, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> AdmissionFolder:
    return AdmissionFolder(tmp_path_factory.mktemp("folder") / "manifests")


@pytest.fixture(scope="module")
def server(
    module_etcd_url: str, clock: SetClock, folder: AdmissionFolder, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[ServerProcess]:
    directory = tmp_path_factory.mktemp("server") / "data"
    with clock.server(directory, module_etcd_url, arguments=folder.arguments) as process:
        yield process


@pytest_asyncio.fixture
async def api(server: ServerProcess, clock: SetClock) -> AsyncIterator[Api]:
    """The admin's client, on the 10th of January of a year of its own."""
    clock.set(datetime(clock.now.year + 1, 1, 10, tzinfo=UTC))
    async with server.client() as session:
        client = Api(session)
        await client.have(a_profile())
        yield client
        await empty(client)


def with_budget(quota: Object, period: str = "Once") -> Object:
    """Gives a quota ten CPU hours. A Shoot with one machine spends them in five hours."""
    quota["spec"]["budget"] = {"metrics": {"cpu": "10"}, "period": period}
    return quota


def is_spent(answer: Answer) -> bool:
    return answer.status == 403 and ("garden-trial/quota[cpu]", BUDGET_SPENT) in answer.causes


@pytest.mark.parametrize("scope", ["project", "secret"])
async def test_deleting_and_recreating_gives_no_new_budget(api: Api, clock: SetClock, scope: str) -> None:
    binding = a_binding(quotas=["quota"])
    await api.have(with_budget(a_quota(scope=scope)), binding, a_shoot(machines=1))
    clock.set(clock.now + 6 * HOUR)

    await api.delete_object(a_shoot())
    assert await api.items("QuotaUsage") == []
    assert is_spent(await api.create(a_shoot()))
    await api.delete_object(binding)
    clock.set(clock.now + timedelta(100))
    await api.have(binding)

    refused = await api.create(a_shoot("other"))
    [budget] = refused.shortages
    assert isinstance(budget, ExhaustedBudget)
    assert (budget.spent, budget.budget, budget.renews_at) == (nano_hours_of("12"), nano_hours_of("10"), None)
    assert is_spent(await api.create(a_claim(metrics={"cpu": "1m"})))
    await api.have(a_claim(metrics={"memory": "1Gi"}))


@pytest.mark.parametrize("scope", ["project", "shared"])
async def test_a_label_that_is_taken_off_and_put_on_again_gives_no_new_budget(
    api: Api, clock: SetClock, folder: AdmissionFolder, scope: str
) -> None:
    async def is_applied(*, expected: bool) -> bool:
        return bool(await api.items("AppliedQuota", "garden-dev")) == expected

    async def label(team: str, uid: str) -> None:
        metadata = {"name": "garden-dev", "uid": uid, "labels": {"team": team}}
        folder.write({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        await until(partial(is_applied, expected=team == scope))

    await api.have(with_budget(a_quota(scope=scope, selects={"team": scope})))
    await label(scope, "first")
    await api.have(a_claim(metrics={"cpu": "10"}, binding=None))
    clock.set(clock.now + HOUR)

    await label("none", "first")
    await api.delete_object(a_claim())
    await label(scope, "recreated")

    assert is_spent(await api.create(a_claim(metrics={"cpu": "1"}, binding=None)))


async def test_a_monthly_budget_admits_again_in_the_first_second_of_the_month(api: Api, clock: SetClock) -> None:
    quota = with_budget(a_quota(scope="project"), "Month")
    await api.have(quota, a_binding(quotas=["quota"]), a_shoot(machines=1))
    february = clock.now.replace(month=2, day=1)

    clock.set(february - timedelta(seconds=1))
    refused = await api.create(a_shoot("second"))
    clock.set(february)

    assert is_spent(refused)
    assert mentions(refused.message, format_rfc3339(february))
    await api.have(a_shoot("second"))


async def test_a_spent_budget_refuses_a_later_expiration_but_not_an_earlier_one(api: Api, clock: SetClock) -> None:
    async def expire_in(days: int) -> Answer:
        annotations = {EXPIRATION: format_rfc3339(clock.now + timedelta(days))}
        return await api.patch("Shoot", "garden-dev", "shoot", {"metadata": {"annotations": annotations}})

    await api.have(with_budget(a_quota(days=30)), a_binding(quotas=["quota"]), a_shoot(machines=1))
    assert [(await expire_in(days)).status for days in (5, 10)] == [200, 200]
    clock.set(clock.now + 5 * HOUR)

    assert is_spent(await expire_in(20))
    assert (await expire_in(3)).status == 200


async def test_what_is_observed_is_charged_although_the_budget_is_spent(api: Api, clock: SetClock) -> None:
    await api.have(with_budget(a_quota()), a_binding(quotas=["quota"]), a_claim(metrics={"cpu": "10"}))
    clock.set(clock.now + HOUR)

    answer = await api.patch("QuotaClaim", "garden-dev", "claim/status", {"status": {"observed": {"cpu": "15"}}})

    assert answer.status == 200
    assert await api.used("garden-trial", "quota") == {"cpu": "15"}


async def test_a_hibernated_shoot_spends_nothing_and_needs_budget_to_wake(api: Api, clock: SetClock) -> None:
    async def hibernate(*, enabled: bool) -> Answer:
        return await api.patch("Shoot", "garden-dev", "shoot", {"spec": {"hibernation": {"enabled": enabled}}})

    async def report(**status: object) -> str:
        """Writes the Shoot's status, and returns the CPUs that it spends afterwards."""
        answer = await api.patch("Shoot", "garden-dev", "shoot/status", {"status": status})
        assert answer.status == 200, answer
        quota = (await api.get("Quota", "garden-trial", "quota")).body["status"]
        assert quota["used"]["cpu"] == "2"
        return str(quota["budget"]["metrics"]["cpu"]["running"])

    await api.have(with_budget(a_quota()), a_binding(quotas=["quota"]), a_shoot(machines=1))
    await hibernate(enabled=True)
    assert await report(hibernated=True) == "0"
    clock.set(clock.now + 100 * HOUR)
    woken = await hibernate(enabled=False)
    assert woken.status == 200
    assert await report(observedGeneration=woken.body["metadata"]["generation"]) == "2"
    await hibernate(enabled=True)
    assert await report(lastOperation={"progress": 50}) == "2"

    clock.set(clock.now + 6 * HOUR)
    assert await report(hibernated=False) == "2"
    assert await report(hibernated=True) == "0"
    assert is_spent(await hibernate(enabled=False))
    assert await report(hibernated=False) == "2"
