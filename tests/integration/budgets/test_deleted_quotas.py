"""A running server removes the spending records of a deleted quota, and nothing else."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from apis.garden.storage_keys import RETIRED_SPENDING
from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.backend import open_backend
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.meter.spending_oracle import amounts_of
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import (
    QUOTA_NAMESPACE,
    TimedInstallation,
    budget_spent,
    read_bill,
    timed_installation,
)
from tests.helpers.waiting import until

START = datetime(2031, 3, 10, tzinfo=UTC)
FIRST_DAY = {"from": "2031-03-10", "to": "2031-03-10", "metrics": "cpu"}
TEAM = {"team": "ci"}
WITHOUT_DELAY = """
import sys
from quotaapi.controllers.billing import history_pruning
from tests.helpers.server.set_clock import serve
history_pruning._SETTLE_SECONDS = 0
sys.exit(serve(*sys.argv[1:]))
"""
"""A server that doesn't wait for a minute after a quota is deleted."""


def a_budget(name: str) -> Object:
    quota = a_quota(name=name, scope="project", selects=TEAM)
    quota["spec"]["budget"] = {"metrics": {"cpu": "100"}, "period": "Once"}
    return quota


async def retired(installation: TimedInstallation) -> set[str]:
    """Returns `NAMESPACE/QUOTA` for each retired spending record in etcd."""
    async with open_backend([installation.etcd_url]) as store:
        page = await store.range(RETIRED_SPENDING)
    keys = (record.key.removeprefix(RETIRED_SPENDING) for record in page.records)
    return {key.replace(f"{QUOTA_NAMESPACE}.", "") for key in keys}


async def spend_and_leave(installation: TimedInstallation, clock: SetClock, namespace: str) -> None:
    """Lets a namespace spend one CPU hour and leave its quotas. Waits until its records are retired."""
    [api] = installation.apis
    quotas = await api.items("Quota")
    records = {f"{namespace}/{quota['metadata']['name']}" for quota in quotas}
    claim = a_claim(metrics={"cpu": "1"}, namespace=namespace, binding=None)
    installation.label(namespace, TEAM)
    await api.have(claim)
    clock.set(clock.now + timedelta(hours=1))
    assert (await api.delete_object(claim)).status == 200
    # The namespace stays until the next day, so that the day is billed to its quotas.
    clock.set(clock.now + timedelta(days=1))
    installation.label(namespace, {})

    async def are_retired() -> bool:
        # The leader's rounds follow the clock, so it must keep moving.
        clock.set(clock.now + timedelta(minutes=1))
        return records <= await retired(installation)

    await until(are_retired)


async def delete_and_wait(installation: TimedInstallation, quota: str, record: str) -> None:
    async def is_removed() -> bool:
        return record not in await retired(installation)

    assert (await installation.apis[0].delete("Quota", QUOTA_NAMESPACE, quota)).status == 200
    await until(is_removed)


async def first_day(api: Api) -> list[object]:
    """Returns the first day's spending in the whole bill, and in the bill of the quota `reused`."""
    queries = (FIRST_DAY, FIRST_DAY | {"quota": f"{QUOTA_NAMESPACE}/reused"})
    bills = [await read_bill(api, query) for query in queries]
    return [{row["name"]: amounts_of(row["spent"]) for row in bill["rows"]} for bill in bills]


@pytest.mark.slow
async def test_only_the_records_of_a_deleted_quota_are_removed(tmp_path: Path, own_etcd_url: str) -> None:
    clock = SetClock(tmp_path / "clock", START)
    program = ("-c", WITHOUT_DELAY, *clock.program()[2:])
    async with timed_installation(tmp_path, own_etcd_url, [program]) as installation:
        [api] = installation.apis
        await api.have(a_budget("reused"), a_budget("other"))
        await spend_and_leave(installation, clock, "early")
        billed = [{"early": {"cpu": 1}}] * 2
        assert await first_day(api) == billed

        await delete_and_wait(installation, "reused", "early/reused")
        assert await retired(installation) == {"early/other"}
        assert await first_day(api) == billed

        # Deleting `other` causes another pass, which sees a record of the new quota with the old name.
        await api.have(a_budget("reused"))
        await spend_and_leave(installation, clock, "late")
        await delete_and_wait(installation, "other", "late/other")
        assert await retired(installation) == {"late/reused"}
        assert await first_day(api) == billed

        for namespace, spent in (("early", 0), ("late", 1)):
            installation.label(namespace, TEAM)

            async def shows_its_spending(namespace: str = namespace, spent: int = spent) -> bool:
                applied = await api.items("AppliedQuota", namespace)
                return [budget_spent(quota).get("cpu", 0) for quota in applied] == [spent]

            await until(shows_its_spending)
    assert_exact(own_etcd_url, "--history")
