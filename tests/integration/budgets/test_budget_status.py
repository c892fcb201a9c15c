"""What the API shows of budgets, and requests for more, on a server whose clock the test sets."""

from collections.abc import AsyncIterator, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import pytest_asyncio

from apis.garden.v1beta1.quotas.period import Period
from apis.garden.v1beta1.quotas.refusal_causes import BUDGET_SPENT
from apis.meta.types.times import format_rfc3339, next_month
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.clients.cleanup import empty
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_request, a_shoot, an_object
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

HOUR = timedelta(hours=1)
NAMESPACE = "garden-dev"
USAGE = "garden-trial.quota"
TABLE = {"Accept": "application/json;as=Table;g=meta.k8s.io;v=v1"}


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2031, 1, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def server(module_etcd_url: str, clock: SetClock, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with clock.server(tmp_path_factory.mktemp("server") / "data", module_etcd_url) as process:
        yield process
    assert_exact(module_etcd_url)


@pytest_asyncio.fixture
async def api(server: ServerProcess, clock: SetClock) -> AsyncIterator[Api]:
    """The admin's client, at the start of a month of its own."""
    clock.set(next_month(clock.now))
    async with server.client() as session:
        client = Api(session)
        yield client
        await empty(client)


async def prepare(api: Api, scope: str = "project", **budget: object) -> None:
    """Creates a quota without limits, and a Shoot of 2 CPUs and 8Gi that costs 0.25 an hour."""
    quota = a_quota() | {"spec": {"scope": scope, "budget": {"metrics": budget}}}
    profile = a_priced_profile(small="0.25", gp2="0")
    await api.have(profile, quota, a_binding(quotas=["quota"]), a_shoot(machines=1))


async def applied(api: Api) -> Object:
    status: Object = (await api.get("AppliedQuota", NAMESPACE, USAGE)).body["status"]
    return status


async def review(api: Api, machines: int) -> Object:
    spec = {"shoot": a_shoot(machines=machines)}
    answer = await api.create(an_object("QuotaReview", name="r", namespace=NAMESPACE, spec=spec))
    status: Object = answer.body["status"]
    return status


async def budget_cell(api: Api, plural: str) -> object:
    table = (await api.request("GET", plural, headers=TABLE)).body
    return table["rows"][0]["cells"][[c["name"] for c in table["columnDefinitions"]].index("Budget")]


async def decide(api: Api, **decision: object) -> Answer:
    path = f"namespaces/{NAMESPACE}/quotarequests/request/approval"
    return await api.request("PATCH", path, decision)


@pytest.mark.parametrize("scope", ["project", "secret"])
async def test_computed_kinds_tables_and_metrics_are_as_of_now_without_a_write(
    api: Api, server: ServerProcess, clock: SetClock, scope: str
) -> None:
    start = clock.now
    await prepare(api, scope, cost=25, memory="100Ti")
    kind = ("QuotaUsage", NAMESPACE, USAGE) if scope == "project" else ("Quota", "garden-trial", "quota")
    stored = (await api.get(*kind)).body

    clock.set(start + 10 * HOUR)

    runs_out = format_rfc3339(start + 100 * HOUR)
    status = await applied(api)
    cost = {"state": "BelowThreshold", "hard": "25.00", "spent": "2.50", "running": "0.25"}
    memory = {"state": "BelowThreshold", "hard": "102400Gi", "spent": "80Gi", "running": "8Gi"}
    assert status["percent"] == 10
    predictions = {name: entry.pop("prediction", None) for name, entry in status["budget"]["metrics"].items()}
    is_predicted = scope == "project"
    expected = {"cost": {"exhaustionTime": runs_out}, "memory": {}}
    assert predictions == (expected if is_predicted else dict.fromkeys(expected))
    assert status["budget"] == {
        "observedTime": format_rfc3339(clock.now),
        "period": "Month",
        "renewalTime": format_rfc3339(next_month(start)),
        "metrics": {"cost": cost | {"exhaustionTime": runs_out}, "memory": memory},
    }
    doubled = {"running": "0.50", "exhaustionTime": format_rfc3339(start + 55 * HOUR)}
    assert (await review(api, 2))["quotas"][0]["budget"]["metrics"]["cost"] == cost | doubled
    cell = "cost: 2.50/25.00{}, memory: 80Gi/102400Gi hours".format
    note = f" (runs out {runs_out[:10]}{'' if is_predicted else ' at the current rate'})"
    assert await budget_cell(api, f"{kind[0].lower()}s") == cell("" if is_predicted else note)
    assert await budget_cell(api, "appliedquotas") == cell(note)
    lines = server.request("GET", "/metrics").text.splitlines()
    [spent] = [x for x in lines if x.startswith("quotaapi_quota_budget_spent{") and "cost" in x]
    assert spent.endswith(" 2.5")
    # The leader may have recorded the days of an earlier test meanwhile, which changes only the resourceVersion.
    assert (await api.get(*kind)).body["status"] == stored["status"]


@pytest.mark.parametrize("scope", ["project", "secret"])
async def test_an_increase_is_warned_of_and_a_review_tells_of_a_spent_budget(
    api: Api, clock: SetClock, scope: str
) -> None:
    start = clock.now
    await prepare(api, scope, cpu="100")
    clock.set(start + 40 * HOUR)

    assert (await api.create(a_shoot("empty", 0))).warnings == ()
    [warning] = (await api.create(a_shoot("second", 1))).warnings
    assert mentions(warning, "cpu budget", "80 of 100", "80%")
    # A share's date is the predicted one, which admission doesn't know.
    assert (f"{format_rfc3339(start + 45 * HOUR)} at the current rate" in warning) == (scope == "secret")

    clock.set(start + 46 * HOUR)
    refused = await review(api, 5)
    assert not refused["allowed"]
    [cause] = refused["causes"]
    assert (cause["field"], cause["reason"]) == ("garden-trial/quota[cpu]", BUDGET_SPENT)
    assert refused["workers"] == [{"name": "worker", "largestAutoScalerMax": 1}]
    assert refused["quotas"][0]["budget"]["metrics"]["cpu"]["overdrawn"] == "4"


async def test_a_grant_raises_the_budget_of_every_month_until_it_ends(api: Api, clock: SetClock) -> None:
    await prepare(api, cpu="10")
    unbudgeted = await api.create(a_request(budget={"gpu": 1}))
    assert unbudgeted.causes == [("spec.budget.metrics[gpu]", "FieldValueForbidden")]
    await api.have(a_request(budget={"cpus": 100}))
    clock.set(clock.now + 6 * HOUR)
    renewal = format_rfc3339(next_month(clock.now))
    assert (await api.create(a_shoot("second", 1))).status == 403

    once = await decide(api, decision="Grant", budget={"metrics": {"cpu": 2.5}}, expirationTime=renewal)
    assert (once.status, once.warnings) == (200, ())
    assert (await applied(api))["budget"]["metrics"]["cpu"]["hard"] == "12.5"
    await api.have(a_shoot("second", 1))

    [warning] = (await decide(api, decision="Grant")).warnings
    assert mentions(warning, "month", f"{next_month(clock.now) - HOUR:%F}")
    clock.set(next_month(clock.now) + 5 * HOUR)

    async def stored() -> Object:
        budget: Object = (await api.get("QuotaUsage", NAMESPACE, USAGE)).body["status"]["budget"]
        return budget

    async def has_renewed() -> bool:
        return bool((await stored())["renewalTime"] > renewal)

    await until(has_renewed)
    assert (await stored())["metrics"]["cpu"].items() >= {"hard": "110", "spent": "20"}.items()

    await decide(api, decision="Deny")
    assert (await stored())["metrics"]["cpu"]["overdrawn"] == "10"
    assert (await api.create(a_shoot("third", 1))).status == 403


async def test_a_new_period_counts_what_was_spent_in_it_and_renews_while_no_server_runs(
    own_etcd_url: str, tmp_path: Path
) -> None:
    clock = SetClock(tmp_path / "now", datetime(2031, 12, 28, tzinfo=UTC))  # a Sunday
    with clock.server(tmp_path / "first", own_etcd_url) as server:
        async with server.client() as session:
            await prepare(Api(session), cpu=10_000)
    clock.set(datetime(2032, 1, 2, 6, tzinfo=UTC))

    found = {}
    with clock.server(tmp_path / "second", own_etcd_url) as server:
        async with server.client() as session:
            api = Api(session)
            for period in Period:
                change = {"spec": {"budget": {"period": period}}}
                await api.patch("Quota", "garden-trial", "quota", change)
                budget = (await applied(api))["budget"]
                found[period] = (budget["metrics"]["cpu"]["spent"], budget.get("renewalTime", "")[:10])

    assert found == {
        Period.DAY: ("12", "2032-01-03"),
        Period.WEEK: ("204", "2032-01-05"),
        Period.MONTH: ("60", "2032-02-01"),
        Period.QUARTER: ("60", "2032-04-01"),
        Period.YEAR: ("60", "2033-01-01"),
        Period.ONCE: ("252", ""),
    }
    assert_exact(own_etcd_url)
