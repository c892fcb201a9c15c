"""A quota gets, changes and loses its parent, on two replicas. `quotaapi verify` checks every revision."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_quota, a_request
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import TimedInstallation, timed_installation
from tests.helpers.waiting import until

START = datetime(2026, 3, 2, tzinfo=UTC)
TEAM = {"team": "vision"}


@pytest.fixture
def clock(tmp_path: Path) -> SetClock:
    return SetClock(tmp_path / "clock", START)


@pytest.fixture
async def installation(tmp_path: Path, own_etcd_url: str, clock: SetClock) -> AsyncIterator[TimedInstallation]:
    namespaces = {"teams": {}, "research": {}, "sales": {}, "lab": TEAM | {"department": "sales"}}
    programs = [clock.program(), clock.program()]
    async with timed_installation(tmp_path, own_etcd_url, programs, namespaces) as running:
        await running.apis[0].have(department("research"), department("sales"))
        yield running
    assert_exact(own_etcd_url, "--history")


def department(name: str) -> Object:
    return a_quota(namespace=name, scope="shared", metrics={"cost": "100"}, selects={"department": name})


async def move(api: Api, namespace: str, parent: str | None) -> Answer:
    """Moves a quota. All of them are called `quota`, so their namespaces identify them."""
    reference = parent and {"namespace": parent, "name": "quota"}
    return await api.patch("Quota", namespace, "quota", {"spec": {"parentRef": reference}})


async def billed_days(api: Api, parent: str) -> list[str]:
    """Returns the days on which the bill of a parent shows the team's quota."""
    path = f"namespaces/{parent}/quotas/quota/bill?groupBy=quota&interval=day"
    rows = (await api.request("GET", path)).body["items"][0]["rows"]
    return [row["date"] for row in rows if row["name"] == "teams/quota"]


async def refused_days(api: Api, parent: str) -> list[str]:
    answer = await api.request("GET", f"namespaces/{parent}/quotas/quota/refusals")
    return [refusal["date"] for refusal in answer.body["items"]]


async def applied_status(api: Api) -> Object | None:
    """Returns the status of the team's quota in the team's namespace, or None if it doesn't apply."""
    await until(lambda: api.has_settled("namespaces/teams/quotas/quota"))
    items = await api.items("AppliedQuota", "lab")
    return next((item["status"] for item in items if item["spec"]["quotaRef"]["namespace"] == "teams"), None)


@pytest.mark.parametrize("scope", ["shared", "project"])
async def test_a_quota_keeps_its_spending_and_grants_and_each_parent_sees_only_its_own_days(
    installation: TimedInstallation, clock: SetClock, scope: str
) -> None:
    api = installation.apis[0]
    quota = a_quota(namespace="teams", scope=scope, metrics={"cost": "2"}, selects=TEAM)
    quota["spec"]["budget"] = {"metrics": {"cost": "1000"}}
    await api.have(quota)
    request = a_request(namespace="lab", metrics={"cost": "1"})
    request["spec"]["quotaRef"]["namespace"] = "teams"
    await api.have(request, a_claim(metrics={"cost": "2"}, namespace="lab", binding=None))
    await api.request("PATCH", "namespaces/lab/quotarequests/request/approval", {"decision": "Grant"})
    too_much = a_claim("more", {"cost": "2"}, namespace="lab", binding=None)
    assert (await api.create(too_much)).status == 403

    for days, parent in enumerate(("sales", "research", None), 1):
        clock.set(START + timedelta(days=days))
        answer = await move(api, "teams", parent)
        assert any(mentions(text, "permissions", "teams") for text in answer.warnings), answer
        loses_namespace = any(mentions(text, "no longer", "lab") for text in answer.warnings)
        assert loses_namespace == (parent == "research")
        if loses_namespace:
            assert await applied_status(api) is None
            installation.label("lab", TEAM | {"department": "research"})

        await until(lambda: applied_status(api))
        status = await applied_status(api) or {}
        assert (status["used"], status["hard"]) == ({"cost": "2"}, {"cost": "3"})
        assert status["budget"]["metrics"]["cost"]["spent"] == f"{48 * days}.00"
        assert (await api.create(too_much)).status == 403

    async def has_all_refusals() -> bool:
        return len(await refused_days(api, "teams")) == 4

    clock.set(clock.now + timedelta(hours=1))
    await until(has_all_refusals)
    assert len(await billed_days(api, "teams")) == 4
    for read in (billed_days, refused_days):
        assert [await read(api, "sales"), await read(api, "research")] == [["2026-03-03"], ["2026-03-04"]]


async def test_simultaneous_moves_never_form_a_cycle(installation: TimedInstallation) -> None:
    first, second = installation.apis
    for other in (first, second) * 5:
        answers = await asyncio.gather(move(first, "sales", "research"), move(other, "research", "sales"))
        assert sorted(answer.status for answer in answers) == [200, 403], answers

        answers = await asyncio.gather(move(first, "sales", None), move(other, "research", None))
        assert [answer.status for answer in answers] == [200, 200], answers
