"""Usage walks around a quota's `warnAtPercent` while one of two replicas is killed again and again."""

import asyncio
import random
from pathlib import Path

import aiohttp
import pytest

from tests.helpers.clients.api import Api
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, a_worker
from tests.helpers.server.process import GROUP_PATH, ServerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(900)]

NAMESPACES = 20
WALKS = 10
"""Of each namespace, one after the other."""
STEPS = 6
LIMIT = 20
MERGE = {"Content-Type": "application/merge-patch+json"}


def expected_warnings(before: int, used: int) -> list[str]:
    """Returns the warnings for a request that changes the CPUs used in this namespace from `before` to `used`."""
    if used <= before or used * 100 < 80 * LIMIT:
        return []
    return [f"quota garden-trial/share: used cpu {used} of {LIMIT} ({used * 100 // LIMIT}%)"]


async def used_cpus(session: aiohttp.ClientSession, namespace: str) -> int:
    usage = await Api(session).get("QuotaUsage", namespace, "garden-trial.share")
    return int(usage.body["status"]["used"]["cpu"])


async def walk(sessions: list[aiohttp.ClientSession], namespace: str, chance: random.Random) -> int:
    """Resize the namespace's shoot at random. Returns how many responses were checked."""
    checked = 0
    path = f"{GROUP_PATH}/namespaces/{namespace}/shoots/shoot"
    before = await used_cpus(sessions[0], namespace)
    for _ in range(STEPS):
        machines = chance.randint(LIMIT // 2 - 4, LIMIT // 2 + 1)
        workers = [a_worker(maximum=machines)]
        patch = {"spec": {"cloud": {"aws": {"workers": workers}}}}
        warnings: list[str] = []
        try:
            async with chance.choice(sessions).patch(path, json=patch, headers=MERGE) as response:
                warnings = [line.split('"')[1] for line in response.headers.getall("Warning", [])]
                status = response.status
        except aiohttp.ClientError:
            status = 0  # this replica was killed
        if status == 200:
            own = [text for text in warnings if "/share:" in text]
            assert own == expected_warnings(before, machines * 2)
            before = machines * 2
            checked = checked + 1
        elif status == 403:
            assert machines * 2 > LIMIT
            assert warnings == []
        else:  # the outcome is unknown
            before = await used_cpus(sessions[0], namespace)
    return checked


async def kill_again_and_again(replica: ServerProcess, stop: asyncio.Event) -> None:
    while not stop.is_set():
        await asyncio.to_thread(replica.kill9)
        await asyncio.to_thread(replica.start)


async def test_condition_usage_and_warnings_agree(tmp_path: Path, own_etcd_url: str) -> None:
    """The responses are compared here, and the conditions of every revision by the verification."""
    with (
        ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as one,
        ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url) as two,
    ):
        async with one.client() as first, two.client() as second:
            await Api(first).have(
                a_profile(),
                a_quota(name="share", scope="project", metrics={"cpu": str(LIMIT)}),
                # It is never exceeded, and its usage is around 80% all the time.
                a_quota(name="total", metrics={"cpu": str(LIMIT * NAMESPACES)}),
            )
            names = [f"garden-{number}" for number in range(NAMESPACES)]
            for name in names:
                binding = a_binding(namespace=name, quotas=["share", "total"])
                await Api(first).have(binding, a_shoot(namespace=name))
            stop = asyncio.Event()

            async def walks(number: int, name: str) -> int:
                chance = random.Random(number)
                return sum([await walk([first, second], name, chance) for _ in range(WALKS)])

            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(kill_again_and_again(two, stop))
                checked = await asyncio.gather(*(walks(*numbered) for numbered in enumerate(names)))
                stop.set()
    assert min(checked) > 0
    assert_exact(own_etcd_url)
