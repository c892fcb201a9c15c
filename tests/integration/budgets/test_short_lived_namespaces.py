"""Namespaces that a CI system creates and deletes stay in the bill, but not in the server's memory.

The run with 10,000 namespaces takes several minutes, and is left out of CI. Select it with `-m exhaustive`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from functools import partial
from itertools import cycle
from pathlib import Path

import pytest

from apis.meta.storage.keys import UNCACHED
from storage.paging import read_pages
from tests.helpers.clients.api import Answer, Object
from tests.helpers.etcd.backend import open_backend
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.meter.spending_oracle import amounts_of
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.server.heap_probe import HeapProbe
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import (
    QUOTA_NAMESPACE,
    TimedInstallation,
    budget_spent,
    read_bill,
    timed_installation,
)
from tests.helpers.waiting import until

START = datetime(2031, 3, 10, 0, tzinfo=UTC)
PREFIX = "short-lived-"
TEAMS = ("each", "together", "nobody")
"""The first has a quota of scope `project`, the second a shared one, and the third has none."""
CPU_HOURS = 2
"""What each namespace spends. It is also the budget of the quota of scope `project`."""
WAVE = 300
"""How many namespaces exist at the same time."""
AT_ONCE = 6


def a_budget(team: str, scope: str, cpu_hours: int) -> Object:
    quota = a_quota(name=team, scope=scope, metrics={"cpu": "100k"}, selects={"team": team})
    quota["spec"]["budget"] = {"metrics": {"cpu": str(cpu_hours)}}
    return quota


def a_job(namespace: str) -> Object:
    return a_claim(metrics={"cpu": str(CPU_HOURS)}, namespace=namespace, binding=None)


async def for_all(names: Sequence[str], request: Callable[[Object], Awaitable[Answer]]) -> None:
    async def has_succeeded(name: str) -> bool:
        answer = await request(a_job(name))
        # On a busy machine, a request can time out. Its repetition may then find that it has succeeded after all.
        assert answer.status in (200, 201, 404, 409, 503, 504), answer
        return answer.status < 500

    for start in range(0, len(names), AT_ONCE):
        batch = names[start : start + AT_ONCE]
        await asyncio.gather(*(until(partial(has_succeeded, name)) for name in batch))


async def live_for_an_hour(installation: TimedInstallation, clock: SetClock, names: Sequence[str]) -> None:
    teams = dict(zip(names, cycle(TEAMS)))

    async def start(job: Object) -> Answer:
        namespace = job["metadata"]["namespace"]
        installation.label(namespace, {"team": teams[namespace]})
        return await installation.apis[0].create(job)

    await for_all(names, start)
    clock.set(clock.now + timedelta(hours=1))
    await for_all(names, installation.apis[0].delete_object)
    for name in names:
        installation.cluster.remove_namespace(name)


async def cached_keys(installation: TimedInstallation) -> list[str]:
    """Returns the keys of short-lived namespaces in the part of etcd that the watch cache holds."""
    async with open_backend([installation.etcd_url]) as store:
        revision = await store.current_revision()
        pages = read_pages(store, "", revision=revision, end_before=UNCACHED)
        return [record.key async for page in pages for record in page if PREFIX in record.key]


async def remembering(probe: HeapProbe, server: ServerProcess) -> list[str]:
    """Returns the classes of the controllers and the watch cache whose objects still know a short-lived namespace.

    Other parts of the server may know some of the last ones, in caches of a fixed size. So may the watch cache's log
    of departures, which has a fixed size too.
    """
    parts = ("quotaapi.controllers.", "quotaapi.kube.work_queue.", "storage.cache.")
    holders = (holder for holder in await probe.holders(server, PREFIX) if holder.startswith(parts))
    return [holder for holder in holders if not holder.startswith("storage.cache.departures.")]


@pytest.mark.parametrize(
    "count",
    [
        pytest.param(210, marks=pytest.mark.slow),
        pytest.param(10_002, marks=[pytest.mark.exhaustive, pytest.mark.timeout(3600)]),
    ],
)
async def test_they_are_billed_and_forgotten_and_get_no_new_budget(
    tmp_path: Path, own_etcd_url: str, count: int
) -> None:
    clock = SetClock(tmp_path / "clock", START)
    probe = HeapProbe(tmp_path / "probe")
    names = [f"{PREFIX}{number}" for number in range(count)]
    async with timed_installation(tmp_path, own_etcd_url, [probe.program(clock)]) as installation:
        [api] = installation.apis
        [server] = installation.servers
        await api.have(a_budget("each", "project", CPU_HOURS), a_budget("together", "shared", 10**6))
        for start in range(0, count, WAVE):
            await live_for_an_hour(installation, clock, names[start : start + WAVE])
        assert await remembering(probe, server)

        async def is_forgotten() -> bool:
            # The leader's rounds follow the clock, so it must keep moving.
            clock.set(clock.now + timedelta(minutes=1))
            return not (await cached_keys(installation) or await remembering(probe, server))

        clock.set(clock.now + timedelta(days=2))
        await until(is_forgotten, seconds=60 + count / 10)
        spent = {"cpu": Fraction(CPU_HOURS)}
        bill = await read_bill(api, {"metrics": "cpu"})
        assert {row["name"]: amounts_of(row["spent"]) for row in bill["rows"]} == dict.fromkeys(names, spent)
        for team in TEAMS[:2]:
            bill = await read_bill(api, {"quota": f"{QUOTA_NAMESPACE}/{team}", "groupBy": "label:team"})
            by_team = {row["name"]: amounts_of(row["spent"]) for row in bill["rows"]}
            assert by_team == {team: {"cpu": CPU_HOURS * count // len(TEAMS)}}

        installation.label(names[0], {"team": "each"})
        installation.label("unheard-of", {"team": "each"})
        assert (await api.create(a_job(names[0]))).status == 403
        assert (await api.create(a_job("unheard-of"))).status == 201

        async def shows_the_old_spending() -> bool:
            [applied] = await api.items("AppliedQuota", names[0])
            return budget_spent(applied) == spent

        await until(shows_the_old_spending)
    assert_exact(own_etcd_url, "--history")
