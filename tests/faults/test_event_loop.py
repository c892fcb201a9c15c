"""Large lists, deletions, selectors and objects do not block the event loop for other requests."""

import asyncio
import math
import os
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AsyncExitStack
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from yarl import URL

from apis.meta.encoding import codec
from tests.builders import MACHINES, a_binding, a_profile, a_quota, a_shoot
from tests.faults.filling import fill
from tests.faults.loop_time import delayed_seconds, held_seconds, loop_seconds
from tests.harness.api import Api
from tests.harness.etcd import running_etcd
from tests.harness.server import GROUP_PATH, ServerProcess

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(480)]

OBJECTS = 10_000
ATTEMPTS = 15
"""One fast attempt is enough: if a request blocked the loop, it would do so every time."""

ACCEPT = {
    "objects": "application/json",
    "a table": "application/json;as=Table;v=v1;g=meta.k8s.io",
    "metadata": "application/json;as=PartialObjectMetadataList;v=v1;g=meta.k8s.io",
}
QUERIES = {
    "from the cache": "resourceVersion=0",
    "consistent": "",
    "selected": "labelSelector=a%3Db",
    "in pages": "limit=500",
    "for people": "pretty=true&resourceVersion=0",
}
DELETED = 2_000
WATCHERS = 50
LARGE = 6
MANY_LARGE = 60
REQUIREMENTS = 5_000
WRITES = 40


Served = tuple[ServerProcess, aiohttp.ClientSession]


@pytest.fixture
async def served(tmp_path: Path) -> AsyncIterator[Served]:
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        ServerProcess(tmp_path / "server", etcd_servers=etcd.endpoint) as server,
    ):
        async with server.client() as session:
            await Api(session).have(a_quota(metrics={"cpu": "1k"}))
            yield server, session


@pytest.fixture
async def full(tmp_path: Path) -> AsyncIterator[Served]:
    """A server with OBJECTS quotas."""
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        ServerProcess(
            tmp_path / "server",
            etcd_servers=etcd.endpoint,
            # On a busy machine, the list as YAML takes longer than the default timeout.
            arguments=("--request-timeout", "300s"),
        ) as server,
    ):
        async with server.client() as session:
            await Api(session).have(a_quota())
            await fill(etcd.endpoint, OBJECTS)
            yield server, session


async def read(session: aiohttp.ClientSession, query: str, accept: str) -> int:
    """Read a response without parsing it. Returns its size."""
    size = 0
    path = f"{GROUP_PATH}/quotas?{query}"
    async with session.get(path, headers={"Accept": accept}) as answer:
        assert answer.status == 200
        async for chunk in answer.content.iter_any():
            size += len(chunk)
    return size


async def delete_many(session: aiohttp.ClientSession) -> int:
    """Delete quotas as a dry run, so that it can be repeated."""
    path = f"{GROUP_PATH}/namespaces/garden-trial/quotas?dryRun=All&limit={DELETED}"
    async with session.delete(path) as answer:
        assert answer.status == 200
        return len((await answer.json())["items"])


LongRequest = Callable[[aiohttp.ClientSession], Coroutine[Any, Any, int]]


def delays(server: ServerProcess) -> float:
    return delayed_seconds(server.pid) + delayed_seconds(os.getpid())


async def longest_wait(served: Served, long_request: LongRequest) -> float:
    """The maximum latency of small requests during the long one, without the time for which the server or this
    test had to wait for a CPU."""
    server, session = served
    loop = asyncio.get_running_loop()
    worst = 0.0
    async with asyncio.TaskGroup() as group:
        running = group.create_task(long_request(session))
        while not running.done():
            began, delayed = loop.time(), delays(server)
            async with session.get("/livez") as answer:
                await answer.read()
            took = loop.time() - began
            worst = max(worst, took - (delays(server) - delayed))
    return worst


async def shortest_wait(served: Served, long_request: LongRequest) -> float:
    """As a share of what is allowed."""
    best = math.inf
    for _ in range(ATTEMPTS):
        best = min(best, await longest_wait(served, long_request) / held_seconds())
        if best < 1:
            break
    return best


async def test_a_list_of_ten_thousand_objects_does_not_delay_other_requests(full: Served) -> None:
    waits: dict[str, float] = {}
    for how, query in QUERIES.items():
        for what, accept in ACCEPT.items():
            reading = partial(read, query=query, accept=accept)
            waits[f"{what}, {how}"] = await shortest_wait(full, reading)
    # Only one combination as YAML, because it takes seconds.
    reading = partial(read, query="resourceVersion=0", accept="application/yaml")
    waits["YAML"] = await shortest_wait(full, reading)

    assert max(waits.values()) < 1, waits


async def test_a_deletion_of_thousands_of_objects_does_not_delay_other_requests(
    full: Served,
) -> None:
    assert await shortest_wait(full, delete_many) < 1


async def loop_time_of_writes(
    server: ServerProcess, session: aiohttp.ClientSession, selector: str
) -> float:
    """The loop's CPU time for WRITES writes that do not match the selectors of WATCHERS watches."""
    path = f"{GROUP_PATH}/namespaces/garden-trial/quotas"
    async with AsyncExitStack() as watching:
        for number in range(WATCHERS):
            mine = f"{path}?watch=1&resourceVersion=0&labelSelector={selector},own!={number}"
            watch = await watching.enter_async_context(session.get(mine))
            assert watch.status == 200, await watch.text()
        before = loop_seconds(server.pid)
        for number in range(WRITES):
            patch = {"metadata": {"labels": {"written": str(number)}}}
            async with session.patch(
                f"{path}/quota",
                data=codec.encode(patch),
                headers={"Content-Type": "application/merge-patch+json"},
            ) as answer:
                assert answer.status == 200, await answer.text()
        return loop_seconds(server.pid) - before


async def test_a_selector_with_thousands_of_requirements_costs_no_more_than_a_short_one(
    served: Served,
) -> None:
    server, session = served
    short = await loop_time_of_writes(server, session, "never=there")
    many = ",".join(f"!k{number}" for number in range(REQUIREMENTS))
    long = min(
        [await loop_time_of_writes(server, session, f"{many},never=there") for _ in range(2)]
    )

    assert long < 3 * short, f"{long * 1000:.0f} ms against {short * 1000:.0f} ms"


async def have_large_shoots(api: Api, shoots: int = LARGE) -> None:
    await api.have(a_profile(), a_binding(quotas=["quota"]))
    for number in range(shoots):
        shoot = a_shoot(name=f"large-{number}")
        shoot["spec"]["preserved"] = [{"number": each} for each in range(30_000)]
        assert (await api.create(shoot)).status == 201


async def loop_time_of_state(
    server: ServerProcess, session: aiohttp.ClientSession, accept: str
) -> float:
    """The loop's CPU time for the initial events of a watch of large shoots; the minimum of three attempts."""
    least = 9.0
    path = f"{GROUP_PATH}/shoots?watch=1"
    for _ in range(3):
        before = loop_seconds(server.pid)
        async with session.get(path, headers={"Accept": accept}) as watch:
            lines = 0
            async for chunk in watch.content.iter_any():
                lines += chunk.count(b"\n")
                if lines == LARGE:
                    break
        least = min(least, loop_seconds(server.pid) - before)
    return least


async def test_large_objects_do_not_block_the_loop_when_watched_as_tables_or_metadata(
    served: Served,
) -> None:
    server, session = served
    await have_large_shoots(Api(session))
    as_stored = await loop_time_of_state(server, session, "application/json")
    for what in ("Table", "PartialObjectMetadata"):
        accept = f"application/json;as={what};v=v1;g=meta.k8s.io"
        worked = await loop_time_of_state(server, session, accept)
        assert worked < 2 * as_stored, f"{what}: {worked * 1000:.0f} ms"


async def delete_shoots(session: aiohttp.ClientSession) -> int:
    """Delete shoots as a dry run. Returns the size of the response."""
    path = f"{GROUP_PATH}/namespaces/garden-dev/shoots?dryRun=All"
    async with session.delete(path) as answer:
        assert answer.status == 200
        size = sum([len(chunk) async for chunk in answer.content.iter_any()])
    assert size > 1_000_000
    return size


async def test_a_deletion_of_large_objects_does_not_delay_other_requests(served: Served) -> None:
    await have_large_shoots(Api(served[1]), MANY_LARGE)

    assert await shortest_wait(served, delete_shoots) < 1


async def test_repricing_large_shoots_does_not_delay_other_requests(served: Served) -> None:
    api, prices = Api(served[1]), count(100)
    await have_large_shoots(api, MANY_LARGE)

    async def reprice(session: aiohttp.ClientSession) -> int:
        cpus = next(prices) * 2 + 1  # odd, so that no sum is written as "1k"
        profile = a_profile(machines={"small": {**MACHINES["small"], "cpu": str(cpus)}})
        path, headers = (
            f"{GROUP_PATH}/cloudprofiles/aws",
            {"Content-Type": "application/merge-patch+json"},
        )
        async with session.patch(path, data=codec.encode(profile), headers=headers) as answer:
            assert answer.status == 200
        async with asyncio.timeout(180):
            while (await api.used("garden-trial", "quota"))["cpu"] != str(MANY_LARGE * cpus):
                await asyncio.sleep(0.1)
        return cpus

    assert await shortest_wait(served, reprice) < 1


async def test_watches_with_different_long_selectors_do_not_delay_other_requests(
    served: Served,
) -> None:
    many, numbers = ",".join(f"!k{number}" for number in range(8_000)), count()

    async def watch(session: aiohttp.ClientSession) -> None:
        path = f"{GROUP_PATH}/quotas?watch=1&labelSelector={many},own{next(numbers)}"
        async with session.get(URL(path, encoded=True)) as answer:
            assert answer.status == 200

    async def burst(session: aiohttp.ClientSession) -> int:
        return len(await asyncio.gather(*(watch(session) for _ in range(4))))

    assert await shortest_wait(served, burst) < 1
