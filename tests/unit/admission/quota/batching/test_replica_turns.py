"""Replicas that write the same ledger take turns, however slow etcd is. The tests run in virtual time."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import count

import pytest

from apis.meta.storage.transaction import Committed, Snapshot, Transaction, TransactionConflict
from tests.helpers.fakes.clock import VirtualLoop, loop_time
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.in_process.replica import Replica, nth_shoot, prepare, replica

SLOWEST_COMMIT = 1.4
"""As a multiple of the mean."""

_NUMBERS = count()


def simulate(scenario: Callable[[Replica, Replica], Awaitable[None]], commit_seconds: float) -> None:
    """Runs a scenario with two replicas. As with etcd, a conflict takes a second round trip."""
    chance = random.Random(0)
    backend = MemoryBackend()

    async def commit(transaction: Transaction) -> Committed:
        await asyncio.sleep(commit_seconds * chance.uniform(0.6, SLOWEST_COMMIT))
        try:
            return await backend.commit(transaction)
        except TransactionConflict:
            await asyncio.sleep(commit_seconds)
            raise

    async def run() -> None:
        async with (
            replica(backend, commit, jitter=chance.random) as one,
            replica(backend, commit, jitter=chance.random) as two,
        ):
            await prepare(one, cpus="1M")
            await two.stack.reflector.wait_for_revision(backend.revision, 5)
            await scenario(one, two)

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(run())


async def create(server: Replica, delay: float = 0) -> float:
    """Creates a Shoot after `delay` seconds, and returns the seconds that it took."""
    await asyncio.sleep(delay)
    started = loop_time()
    await server.put(nth_shoot(next(_NUMBERS)))
    return loop_time() - started


@pytest.mark.parametrize("commit_seconds", [0.01, 0.25])
def test_two_busy_replicas_rarely_conflict_and_neither_starves(commit_seconds: float, counted) -> None:
    async def scenario(*servers: Replica) -> None:
        waits = await asyncio.gather(
            *(create(server, number * commit_seconds) for number in range(100) for server in servers)
        )

        assert counted("quotaapi_admission_conflicts_total") < counted("quotaapi_admission_batches_total") / 5
        assert max(waits[len(waits) // 2 :]) < 6 * commit_seconds

    simulate(scenario, commit_seconds)


def test_a_replica_that_wins_every_race_is_asked_for_a_turn() -> None:
    backend = MemoryBackend()
    burst = 200

    async def commit(seconds: float, transaction: Transaction) -> Committed:
        await asyncio.sleep(seconds)
        return await backend.commit(transaction)

    async def run() -> int:
        """Returns how many creates the fast replica completes while the slow one needs a single one."""
        async with replica(backend, partial(commit, 0.01)) as fast, replica(backend, partial(commit, 0.06)) as slow:
            await prepare(fast, cpus="1M")
            await slow.stack.reflector.wait_for_revision(backend.revision, 5)
            waiting = asyncio.ensure_future(create(slow))
            overtaken = 0
            while overtaken < burst and not waiting.done():
                await create(fast)
                overtaken += 1
            await waiting
            return overtaken

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        assert runner.run(run()) < burst / 2


def test_a_replica_stops_waiting_once_the_other_is_idle() -> None:
    commit_seconds = 0.01

    async def scenario(one: Replica, two: Replica) -> None:
        first, second = await asyncio.gather(create(one), create(two))
        loser = one if first > second else two

        waits = [await create(loser) for _ in range(5)]

        has_waited = [wait > SLOWEST_COMMIT * commit_seconds for wait in waits]
        assert has_waited == [True, True, False, False, False]

    simulate(scenario, commit_seconds)


def test_a_conflict_over_an_object_costs_one_pause_and_no_turn() -> None:
    commit_seconds = 0.01
    jitter = 0.5
    backend = MemoryBackend()
    conflicts = [True]

    async def commit(transaction: Transaction) -> Committed:
        await asyncio.sleep(commit_seconds)
        shoots = {key: Snapshot(key, None) for key in transaction.guards if "/shoots/" in key}
        if shoots and conflicts and conflicts.pop():
            raise TransactionConflict(shoots, backend.revision)
        return await backend.commit(transaction)

    async def run() -> list[float]:
        async with replica(backend, commit, retries=0, jitter=lambda: jitter) as one:
            await prepare(one)
            return [await create(one), await create(one)]

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        waits = runner.run(run())

    pause_seconds = (1 + jitter) * commit_seconds
    assert waits == pytest.approx([2 * commit_seconds + pause_seconds, commit_seconds])
