"""No leaks: memory, tasks and file descriptors do not grow with the number of writes."""

import asyncio
import itertools
import random
from collections.abc import Iterator

from tests.faults.fast_writer import FastWriter
from tests.faults.footprint import Footprint, footprint, metrics
from tests.faults.informer import Informer, watch_briefly
from tests.faults.load import TOTAL
from tests.faults.rig import LARGE_DATABASE, Bounds, Rig, one_etcd, rig
from tests.helpers.clients.api import Api
from tests.helpers.monitoring.metrics import open_watches
from tests.helpers.objects.builders import a_binding, a_quota

ROUNDS = 5
"""Rounds per part of the load."""
PARTS = 4
"""Maximum number of parts until two successive ones leave the same footprint. The first parts still fill bounded caches
and free space in the heap."""
MAX_MEMORY_RATIO = 1.10
"""The maximum increase in memory. With short parts, measured from the second one on, it was 0.4 to 8 %
without a leak, and 27 to 42 % with a server that keeps the record of every write.
"""
SPARE_DESCRIPTORS = 8
"""A margin for keep-alive connections from the test's clients and to etcd."""
WRITERS = 24
INFORMERS = 2
"""Watchers that check every event. The others only read."""


async def nothing_grows(bounds: Bounds) -> None:
    """Shoots are created and deleted while watchers connect and disconnect."""
    # Long enough that every revision is verified before it is compacted.
    compaction = f"{max(5, 6 * bounds.verify_seconds):g}s"
    arguments = (*("--watch-cache-size", str(bounds.window)), *("--etcd-compaction-interval", compaction))
    async with (
        one_etcd(arguments=LARGE_DATABASE) as etcd,
        rig(etcd.endpoint, bounds, arguments=arguments) as running,
        running.verified_continuously(),
    ):
        writers = [FastWriter(running.servers[0], f"writer-{number}") for number in range(WRITERS)]
        await running.apis[0].have(
            a_quota(name="writers", metrics={"shoots": "1M"}),
            *(a_binding(namespace=writer.namespace, quotas=["writers"]) for writer in writers),
        )
        serial = itertools.count()
        writes_per_round = bounds.writes // (2 * ROUNDS)
        found = [await _part(running, writers, serial, writes_per_round) for _ in range(2)]
        while not _is_level(*found[-2:]):
            assert len(found) < PARTS, found
            found.append(await _part(running, writers, serial, writes_per_round))


def _is_level(before: Footprint, after: Footprint) -> bool:
    return (
        after.rss_kib < before.rss_kib * MAX_MEMORY_RATIO
        and after.descriptors <= before.descriptors + SPARE_DESCRIPTORS
        and after.tasks <= before.tasks + SPARE_DESCRIPTORS
    )


async def _part(running: Rig, writers: list[FastWriter], serial: Iterator[int], writes_per_round: int) -> Footprint:
    """Runs some rounds. Returns the footprint after all objects are deleted and all clients have disconnected."""
    for _ in range(ROUNDS):
        await _round(running, writers, serial, writes_per_round)
    return await _settled(running)


async def _round(running: Rig, writers: list[FastWriter], serial: Iterator[int], writes: int) -> None:
    """Returns when all objects are deleted and all clients have disconnected."""
    bounds = running.bounds
    rng = random.Random(bounds.seed + next(serial))
    loop = asyncio.get_running_loop()
    began = loop.time()
    async with running.servers[0].client(connections=bounds.watchers + WRITERS) as session:
        informers = [Informer([session], random.Random(rng.random())) for _ in range(INFORMERS)]
        passing = [watch_briefly(session, random.Random(rng.random())) for _ in range(bounds.watchers - INFORMERS)]
        async with asyncio.TaskGroup() as watching, running.load():
            watchers = [watching.create_task(informer.run()) for informer in informers]
            watchers += [watching.create_task(one) for one in passing]
            shares = [writer.run(Api(session), serial, writes // WRITERS) for writer in writers]
            written = sum(await asyncio.gather(*shares))
            for watcher in watchers:
                watcher.cancel()
        violations = [text for informer in informers for text in informer.violations]
        assert not violations, violations[:20]
    found = await _settled(running)
    seconds = loop.time() - began
    bounds.say(f"{written} fast writes, {written / seconds:.0f}/s: {found.text()}")


async def _settled(running: Rig) -> Footprint:
    """Wait until the clients' watches have ended."""
    session = running.sessions[0]
    async with asyncio.timeout(20):
        while open_watches(await metrics(session)):
            await asyncio.sleep(0.1)  # polls another process
    assert await running.apis[0].used("garden-trial", TOTAL) == {"shoots": "0", "cpu": "0"}
    return await footprint(session, running.servers[0].pid)
