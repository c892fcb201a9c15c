"""Three etcd members under load. They are restarted, or the leader is killed, paused, or partitioned."""

import asyncio
import signal
import tempfile
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from tests.faults.rig import Bounds, Rig, rig
from tests.helpers.etcd.three_members import Cluster, Member, three_members

Fault = Callable[[Cluster, Member], None]


async def members_are_restarted_in_turn(bounds: Bounds) -> None:
    """As in a rolling update, each gets SIGTERM, with which etcd 3.5 ends its watches by an error."""
    async with _installation(bounds) as (cluster, running), running.load() as load:
        for member in cluster.members * bounds.rounds:
            await load.some_answers(40)
            await asyncio.to_thread(member.terminate)
            await load.some_answers(40)  # while it is away
            cluster.launch(member)
            await cluster.leader()
        await load.some_answers(40)


async def leader_is_killed(bounds: Bounds) -> None:
    def fault(_cluster: Cluster, leader: Member) -> None:
        leader.kill()

    def end(cluster: Cluster, leader: Member) -> None:
        cluster.launch(leader)

    await _leader(bounds, fault, end)


async def leader_stands_still(bounds: Bounds) -> None:
    def fault(_cluster: Cluster, leader: Member) -> None:
        leader.signal(signal.SIGSTOP)

    def end(_cluster: Cluster, leader: Member) -> None:
        leader.signal(signal.SIGCONT)

    await _leader(bounds, fault, end)


async def leader_is_cut_off(bounds: Bounds) -> None:
    """The old leader still accepts requests, but cannot commit them. Some may be applied after the partition."""

    def fault(cluster: Cluster, leader: Member) -> None:
        cluster.isolate(leader)

    def end(cluster: Cluster, _leader: Member) -> None:
        cluster.heal()

    await _leader(bounds, fault, end)


@asynccontextmanager
async def _installation(bounds: Bounds) -> AsyncIterator[tuple[Cluster, Rig]]:
    async with AsyncExitStack() as ending:
        directory = ending.enter_context(tempfile.TemporaryDirectory(prefix="faults-members-"))
        cluster = await ending.enter_async_context(three_members(Path(directory), bounds.seed))
        running = await ending.enter_async_context(
            rig(
                cluster.members[0].endpoint,
                bounds,
                replicas=2,
                etcd_servers=(cluster.endpoints, ",".join(reversed(cluster.endpoints.split(",")))),
            )
        )
        yield cluster, running


async def _leader(bounds: Bounds, fault: Fault, end: Fault) -> None:
    async with _installation(bounds) as (cluster, running), running.load() as load:
        for _ in range(bounds.rounds):
            await load.some_answers(40)
            leader = await cluster.leader()
            # The proxies' connections may only be cut from the event loop's own thread.
            fault(cluster, leader)
            await cluster.leader(besides=leader)
            await load.some_answers(40)  # while it is away
            end(cluster, leader)
            await cluster.leader()
        await load.some_answers(40)
