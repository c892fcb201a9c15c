"""etcd is paused, slow, loses connections, or responds after the client has given up."""

import asyncio
import random

from tests.faults.rig import Bounds, one_etcd, rig
from tests.helpers.network.fault_proxy import NO_FAULTS, ConnectionFaults, fault_proxy

LONGEST_STOP_SECONDS = 30.0


async def etcd_stands_still(bounds: Bounds) -> None:
    """etcd is paused. With large enough bounds, this takes longer than every timeout of the server."""
    async with one_etcd() as etcd, rig(etcd.endpoint, bounds, replicas=2) as running:  # noqa: SIM117 -- the load within
        async with running.load() as load:
            for _ in range(bounds.rounds):
                await load.some_answers(60)
                etcd.pause()
                await asyncio.sleep(min(bounds.pause_seconds * 4, LONGEST_STOP_SECONDS))
                etcd.resume()
            await load.some_answers(60)


async def etcd_is_slow(bounds: Bounds) -> None:
    await _in(bounds, ConnectionFaults(delay_seconds=0.3))


async def etcd_is_cut_off_in_the_middle_of_answers(bounds: Bounds) -> None:
    await _in(bounds, ConnectionFaults(cut=0.1, lose=0.1, delay_seconds=0.01))


async def etcd_answers_after_its_client_gave_up(bounds: Bounds) -> None:
    await _in(bounds, ConnectionFaults(stuck=0.1, stuck_seconds=4.0))


async def _in(bounds: Bounds, faults: ConnectionFaults) -> None:
    """One replica has these faults on its connection to etcd, another one has not. Both use the same quotas."""
    rng = random.Random(bounds.seed)
    async with (
        one_etcd() as etcd,
        fault_proxy(etcd.port, seed=bounds.seed) as proxy,
        rig(etcd.endpoint, bounds, replicas=2, etcd_servers=(proxy.endpoint, etcd.endpoint)) as running,
        running.load() as load,
    ):
        for _ in range(bounds.rounds):
            await load.some_answers(60)
            proxy.faults = faults
            await asyncio.sleep(bounds.pause_seconds * (1 + rng.random()))
            async with asyncio.timeout(60):
                while (faults.cut or faults.stuck) and not proxy.troubles:
                    await load.some_answers(10)
            proxy.faults = NO_FAULTS
        await load.some_answers(60)
