"""However large the ledgers are, the meter and the controllers can't make etcd grow faster than a fixed rate."""

import asyncio
from collections.abc import Awaitable, Callable

from admission.quota.batching.write_rate import LEDGER_BURST_BYTES, LEDGER_BYTES_PER_SECOND
from admission.quota.model.selection import MAX_CHILD_QUOTAS
from apis.meta.storage.transaction import Committed
from tests.helpers.fakes.clock import VirtualLoop, loop_time
from tests.helpers.in_process.leader_replica import leader_replica
from tests.helpers.in_process.selecting_leader import BLUE, RED, Platform
from tests.helpers.objects.builders import a_claim, long_names

CLAIMS_PER_SECOND = 150


async def divide(platform: Platform) -> None:
    platform.namespaces.put("garden-dev", BLUE)
    await platform.quota("root", labels={})
    await platform.quota("department", parent="root")
    for number in range(MAX_CHILD_QUOTAS - 1):
        await platform.quota(f"team-{number}", parent="department")


def simulate(scenario: Callable[[Platform], Awaitable[None]]) -> None:
    """Runs a scenario in virtual time, with as many child quotas as possible, and then verifies the ledgers."""

    async def run() -> None:
        async with leader_replica() as leader:
            platform = Platform(leader)
            await divide(platform)
            await scenario(platform)
            assert await leader.violations() == []

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        runner.run(run())


async def pad(platform: Platform, namespace: str = "garden-dev") -> None:
    for number in range(4):
        metrics = dict.fromkeys(long_names(f"padding{number}", 32, 128), "1")
        await platform.one.put(a_claim(f"padding-{number}", metrics, binding=None, namespace=namespace))


async def flood(platform: Platform, claims: int) -> tuple[int, float]:
    """Creates claims at even intervals. Returns the bytes that were stored, and the longest wait in seconds."""
    commits: dict[int, Committed] = {}

    async def create(number: int) -> float:
        await asyncio.sleep(number / CLAIMS_PER_SECOND)
        started = loop_time()
        committed = await platform.one.put(a_claim(f"pod-{number}", {"cpu": "1"}, binding=None))
        assert committed is not None
        commits[committed.revision] = committed
        return loop_time() - started

    waits = await asyncio.gather(*map(create, range(claims)))
    return sum(commit.stored_bytes(commit.records) for commit in commits.values()), max(waits)


def test_claims_share_the_writes_of_large_ledgers_and_none_is_refused() -> None:
    async def scenario(platform: Platform) -> None:
        await pad(platform)

        stored, longest_wait = await flood(platform, claims=600)

        allowed = LEDGER_BURST_BYTES + loop_time() * LEDGER_BYTES_PER_SECOND
        assert LEDGER_BURST_BYTES < stored < 1.1 * allowed
        assert longest_wait < 1

    simulate(scenario)


def test_another_department_overtakes_namespaces_with_large_ledgers() -> None:
    async def scenario(platform: Platform) -> None:
        async def create(namespace: str) -> float:
            started = loop_time()
            await platform.one.put(a_claim("pod", {"cpu": "1"}, binding=None, namespace=namespace))
            return loop_time() - started

        padded = [f"padded-{number}" for number in range(50)]
        for namespace in padded:
            platform.namespaces.put(namespace, BLUE)
            await pad(platform, namespace)
        platform.namespaces.put("other", RED)

        *waits, other_wait = await asyncio.gather(*map(create, [*padded, "other"]))

        assert other_wait < max(waits) / 2

    simulate(scenario)


def test_an_ordinary_burst_does_not_wait() -> None:
    async def scenario(platform: Platform) -> None:

        _, longest_wait = await flood(platform, claims=300)

        assert longest_wait == 0

    simulate(scenario)


def test_a_selector_that_keeps_changing_leaves_most_of_the_rate_to_claims() -> None:
    async def scenario(platform: Platform) -> None:
        await pad(platform)

        for labels in (RED, BLUE) * 140:
            await platform.quota("department", labels=labels, parent="root")
            await platform.round()

        _, longest_wait = await flood(platform, claims=50)
        assert longest_wait == 0

    simulate(scenario)
