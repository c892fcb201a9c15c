"""Informers receive every event once and in order, despite restarts, compaction and disconnects."""

import asyncio
import random
from contextlib import aclosing

from apis.garden.storage_keys import parse_object_key, resource_prefix
from storage.interface import RawEvent
from tests.faults.informer import Change, Informer, caught_up
from tests.faults.rig import LARGE_DATABASE, Bounds, one_etcd, rig
from tests.helpers.clients.api import Api
from tests.helpers.etcd.backend import open_backend
from tests.helpers.etcd.filling import compact
from tests.helpers.objects.builders import a_shoot
from tests.helpers.waiting import until


async def informers_miss_nothing(bounds: Bounds) -> None:
    """Replicas are restarted one after the other, and etcd is compacted each time.

    Meanwhile, informers disconnect, resume and read slowly.
    """
    rng = random.Random(bounds.seed)
    async with (
        one_etcd(arguments=LARGE_DATABASE) as etcd,
        rig(etcd.endpoint, bounds, replicas=2, shoot_limit=100 * bounds.clients) as running,
    ):
        informers = [
            Informer(list(running.sessions), random.Random(rng.random()), slow=number % 8 == 0)
            for number in range(bounds.watchers)
        ]
        history: list[Change] = []
        async with asyncio.TaskGroup() as group:
            following = group.create_task(_follow(etcd.endpoint, history))
            tasks = [group.create_task(informer.run()) for informer in informers]
            async with running.load() as load:
                for _ in range(bounds.rounds):
                    for server in running.servers:
                        await load.some_answers(5 * bounds.clients)
                        await asyncio.to_thread(rng.choice([server.stop, server.kill9]))
                        # Only history that `_follow` has already read.
                        await compact(etcd.endpoint, history[-1][0] // 1000)
                        await asyncio.to_thread(server.start)
                await load.some_answers(60)
            newest = await _final_event(running.apis[0])
            for informer in informers:
                informer.slow = False
            await caught_up(informers, newest)
            await until(lambda: history[-1][0] >= newest)
            for task in (following, *tasks):
                task.cancel()
        problems = [text for informer in informers for text in informer.compare(history)]
        assert not problems, problems[:20]
        watched = sum(len(s.changes) for informer in informers for s in informer.sequences)
        lists = sum(len(informer.sequences) for informer in informers)
        bounds.say(
            f"{len(informers)} informers saw {watched} events of a history of {len(history)}, "
            f"{sum(informer.resumed for informer in informers)} resumed, {lists} lists"
        )


async def _final_event(api: Api) -> int:
    """Create one last event, so that informers need not wait for a bookmark. Returns its resourceVersion."""
    answer = await api.create(a_shoot(name="nudge", namespace="garden-a"))
    assert answer.status == 201, answer
    return int(answer.body["metadata"]["resourceVersion"])


async def _follow(etcd_url: str, history: list[Change]) -> None:
    """Record every change of a shoot from etcd's own watch, until cancelled."""
    prefix = resource_prefix("shoots")
    exists: set[str] = set()
    async with open_backend([etcd_url], prefix="/registry") as backend:  # noqa: SIM117 -- the stream needs the backend
        async with aclosing(backend.events(0)) as stream:
            async for _, events in stream:
                mine = [event for event in events if event.key.startswith(prefix)]
                history += [_change(event, exists) for event in mine]


def _change(event: RawEvent, exists: set[str]) -> Change:
    parsed = parse_object_key(event.key)
    assert parsed is not None
    name = f"{parsed[1]}/{parsed[2]}"
    version = event.mod_revision * 1000 + event.position
    if event.record is None:
        exists.discard(name)
        return version, "DELETED", name
    kind = "MODIFIED" if name in exists else "ADDED"
    exists.add(name)
    return version, kind, name
