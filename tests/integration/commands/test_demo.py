"""The demo's story is admitted, is exact, and ends with something for an administrator to do, on any date."""

import asyncio
import sys
import time
from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.garden.v1beta1.common.fields import QUOTA_ONLY_WARNS
from apis.group import GARDEN_V1BETA1
from apis.meta.types.times import parse_rfc3339
from apis.meta.values import Object
from quotaapi.apiserver.certificates.admin_kubeconfig import AdminAccess
from quotaapi.cli.demo.server import serve_demo
from quotaapi.cli.demo.trial import PROJECTS
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from tests.helpers.waiting import until

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

LISTS = ("shoots", "quotarequests", "quotaclaims", "quotas")
GPU = "requests.nvidia.com/gpu"
BUILDS = "namespaces/shop-ci/bills"


async def read_demo(directory: Path, now: datetime) -> dict[str, Object]:
    """Returns the responses of a demo that starts at `now`, by path."""
    stop = asyncio.Event()
    found = {}

    async def read(admin: AdminAccess) -> None:
        client = await KubeClient.connect(admin.kubeconfig, time.monotonic)
        last_month_end = now.date().replace(day=1) - timedelta(days=1)
        queries: dict[str, dict[str, str]] = {path: {} for path in LISTS}
        queries |= {
            BUILDS: {"to": str(last_month_end), "interval": "day"},
            "bills": {"from": str(now.date() - timedelta(days=1)), "groupBy": "label:cost-center"},
            "namespaces/analytics/bills": {"from": str(last_month_end)},
            "namespaces/analytics/usagereports": {},
            "namespaces/speech/bills": {"to": str(last_month_end), "groupBy": "workload"},
            "appliedquotas": {},
            "refusals": {},
        }
        for path, query in queries.items():
            response = await client.request("GET", f"/apis/{GARDEN_V1BETA1}/{path}", query=query)
            found[path] = response.body
        await client.close()
        stop.set()

    await serve_demo(directory, stop, read, clock=lambda: now)
    return found


@pytest.mark.slow
@pytest.mark.parametrize(
    "now",
    [datetime(2026, 6, 1, tzinfo=UTC), datetime(2025, 8, 31, 23, 59, tzinfo=UTC)],
    ids=["midnight on a Monday that begins a month", "a Sunday that ends the longest two months"],
)
async def test_the_story_ends_in_the_same_state_on_any_date(tmp_path: Path, now: datetime) -> None:
    found = await read_demo(tmp_path, now)
    shoots, requests, claims, quotas = (found[plural]["items"] for plural in LISTS)

    ends = (shoot["metadata"]["annotations"]["shoot.garden.sapcloud.io/expirationTimestamp"] for shoot in shoots)
    assert sorted((parse_rfc3339(end) - now).days for end in ends) == [0, 10, 12]
    phases = Counter(request["status"]["phase"] for request in requests)
    assert phases == {"Pending": 2, "Granted": 2, "Denied": 1}
    assert sum("running" not in claim["status"] for claim in claims) == 3
    status = {quota["metadata"]["name"]: quota.get("status", {}) for quota in quotas}
    assert status["speech"]["used"][GPU] == status["speech"]["hard"][GPU]
    assert (status["language"]["used"][GPU], status["vision"]["used"][GPU]) == ("40", "34")
    not_enforced = {
        name: condition["reason"]
        for name, quota_status in status.items()
        for condition in quota_status.get("conditions", ())
        if condition["type"] == "Enforced" and condition["status"] != "True"
    }
    assert not_enforced == {"recommendations": QUOTA_ONLY_WARNS}
    budgets = {
        quota["spec"]["quotaRef"]["name"]: quota["status"]["budget"]["metrics"]["cost"]
        for quota in found["appliedquotas"]["items"]
        if not quota["status"]["bindings"]
    }
    assert budgets.pop("students")["state"] == "Exhausted"
    overrun = {name: cost["exhaustionTime"] for name, cost in budgets.items() if "exhaustionTime" in cost}
    # In the last minute of a month, no time is left to overrun a budget.
    assert set(overrun) == ({"language"} if now.day == 1 else set())
    assert all(now < parse_rfc3339(moment) for moment in overrun.values())

    today = str(now.date())
    yesterday = str(now.date() - timedelta(days=1))
    assert {
        (row["date"], "{namespace}/{name}".format(**row["quotaRef"]), row["action"])
        for row in found["refusals"]["items"]
    } == {
        (today, "research/speech", "Deny"),
        (today, "research/students", "Deny"),
        (yesterday, "research/speech", "Deny"),
        (yesterday, "research/students", "Deny"),
        (yesterday, "research/vision", "Deny"),
        (yesterday, "data/recommendations", "Warn"),
    }

    (by_label,) = found["bills"]["items"]
    assert {row["name"] for row in by_label["rows"]} == {"cc-100", "cc-200", "cc-300", "cc-400"}
    (credit,) = (row for row in by_label["rows"] if "correction" in row)
    assert (credit["name"], credit["correction"]["createdBy"]) == ("cc-100", "fatima")
    (without_quota,) = found["namespaces/analytics/bills"]["items"]
    (in_use,) = found["namespaces/analytics/usagereports"]["items"]
    assert [row["quotaRefs"] for row in in_use["rows"]] == [[]]
    assert float(without_quota["total"]["spent"]["cost"]) > 0

    workloads = [row["name"] for row in found["namespaces/speech/bills"]["items"][0]["rows"]]
    assert workloads
    assert "" not in workloads

    builds = found[BUILDS]["items"][0]["rows"]
    assert builds[0]["date"].endswith("-01")
    cpu_hours = {(datetime.fromisoformat(row["date"]).weekday(), int(row["spent"]["requests.cpu"])) for row in builds}
    on_weekends = max(hours for weekday, hours in cpu_hours if weekday >= 5)
    assert on_weekends < min(hours for weekday, hours in cpu_hours if weekday < 5)

    verify = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "quotaapi", "verify", "--check-limits", f"--data-dir={tmp_path}"
    )
    assert await verify.wait() == 0


@pytest.mark.slow
async def test_new_prices_apply_to_everything_that_is_running(tmp_path: Path) -> None:
    stop = asyncio.Event()
    running: dict[str, str] = {}

    async def set_prices(admin: AdminAccess) -> None:
        client = await KubeClient.connect(admin.kubeconfig, time.monotonic)
        meter = f"/apis/{GARDEN_V1BETA1}/meters/pods"

        async def has_applied_them() -> bool:
            return bool((await client.request("GET", meter)).body["status"]["observedGeneration"] == 2)

        prices = [{"metric": GPU, "perHour": "1"}]
        await client.request("PATCH", meter, {"spec": {"prices": prices}}, content_type=MERGE_PATCH)
        await until(has_applied_them, seconds=120)
        for project in PROJECTS:  # Their prices come from the CloudProfile.
            await client.request("DELETE", f"/apis/{GARDEN_V1BETA1}/namespaces/{project}/shoots")
        (usage,) = (await client.request("GET", f"/apis/{GARDEN_V1BETA1}/usagereports")).body["items"]
        running.update(usage["total"]["running"])
        await client.close()
        stop.set()

    await serve_demo(tmp_path, stop, set_prices)

    assert running["cost"] == running[GPU]
