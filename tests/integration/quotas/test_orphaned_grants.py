"""Grants whose namespace has vanished without being emptied, as it does if someone removes its finalizer."""

import asyncio
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import pytest

from apis.meta.types.times import format_rfc3339
from tests.helpers.clients.api import Answer, Api
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.fakes.clock import NOW
from tests.helpers.objects.builders import a_quota, a_request
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import QUOTA_NAMESPACE, timed_installation
from tests.helpers.waiting import until

GONE = "gone"
TEAM = {"team": "vision"}
END = NOW + timedelta(hours=1)


@pytest.fixture
def clock(tmp_path: Path) -> SetClock:
    return SetClock(tmp_path / "now", NOW)


@pytest.fixture
async def orphaned(tmp_path: Path, own_etcd_url: str, clock: SetClock) -> AsyncIterator[Api]:
    """A server on which a namespace that no longer exists raises a shared quota from 4 CPUs to 12 until `END`."""
    async with timed_installation(tmp_path, own_etcd_url, [clock.program()], {GONE: TEAM}) as installation:
        (api,) = installation.apis
        await api.have(a_quota(scope="shared", metrics={"cpu": "4"}, selects=TEAM))
        await api.have(a_request(namespace=GONE, metrics={"cpu": "8"}, until=format_rfc3339(END)))
        assert (await decide(api, "Grant")).status == 200
        installation.cluster.remove_namespace(GONE)

        async def granting_is_refused() -> bool:
            return (await decide(api, "Grant", metrics={"cpu": "7"}, dry_run=True)).status == 404

        await until(granting_is_refused)
        assert await cpu_limit(api) == "12"
        yield api
        await asyncio.to_thread(assert_exact, own_etcd_url)


async def decide(api: Api, decision: str, *, dry_run: bool = False, **terms: object) -> Answer:
    path = f"namespaces/{GONE}/quotarequests/request/approval"
    params = {"dryRun": "All"} if dry_run else {}
    return await api.request("PUT", path, {"decision": decision, **terms}, params=params)


async def cpu_limit(api: Api) -> str:
    status = (await api.get("Quota", QUOTA_NAMESPACE, "quota")).body["status"]
    return str(status["hard"]["cpu"])


async def test_the_grant_ends_at_its_time(orphaned: Api, clock: SetClock) -> None:
    async def has_ended() -> bool:
        return await cpu_limit(orphaned) == "4"

    clock.set(END)

    await until(has_ended)
    assert (await orphaned.get("QuotaRequest", GONE, "request")).body["status"]["phase"] == "Expired"


async def test_the_grant_can_be_revoked_but_not_granted_again(orphaned: Api) -> None:
    assert (await decide(orphaned, "Deny")).status == 200
    assert (await decide(orphaned, "Grant")).status == 404

    assert await cpu_limit(orphaned) == "4"


async def test_the_grant_does_not_keep_its_quota_from_being_deleted(orphaned: Api) -> None:
    path = f"namespaces/{QUOTA_NAMESPACE}/quotas/quota"

    async def is_gone() -> bool:
        return (await orphaned.request("GET", path)).status == 404

    assert (await orphaned.request("DELETE", path)).status in (200, 202)

    await until(is_gone)
