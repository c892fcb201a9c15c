"""A QuotaReview predicts the response to a create or update, and stores nothing."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from random import Random

import pytest
import pytest_asyncio

from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.inspection import fingerprint
from tests.helpers.objects.builders import a_binding, a_shoot, a_worker, an_object
from tests.helpers.objects.review_cases import NAMESPACE, WORLD, Cases, check_verdict, review, try_largest, write

CASES = 150
CONCURRENT_CASES = 400

NAMES = [f"shoot-{number}" for number in range(8)]
WRITERS = (("garden-dev", "binding"), ("garden-dev", "strict"), ("garden-other", "other"))
"""Namespaces and bindings, which share their quotas with the reviewed shoots."""


@pytest_asyncio.fixture
async def world(api: Api) -> AsyncIterator[Api]:
    """Finalizers are removed at the end, so that everything can be deleted."""
    await api.have(*WORLD, a_binding(name="other", namespace="garden-other", quotas=["account"]))
    yield api
    for shoot in await api.items("Shoot"):
        metadata = shoot["metadata"]
        patch = {"metadata": {"finalizers": None}}
        await api.patch("Shoot", metadata["namespace"], metadata["name"], patch)


async def compare(api: Api, shoot: Object, status: Object, outcomes: Counter[str]) -> None:
    """Checks that the dry run and the real request agree with the `status` of the review."""
    check_verdict(status, await write(api, shoot, dry_run=True))
    for trial in await try_largest(api, shoot, status):
        trial.check()
        outcomes["largest" if trial.admitted else "larger"] += 1
    written = await write(api, shoot, dry_run=False)
    check_verdict(status, written)
    outcomes[str(written.status)] += 1


def assert_varied(outcomes: Counter[str]) -> None:
    expected = ("largest", "larger", "200", "201", "403", "422")
    assert min(outcomes[name] for name in expected) > 5, outcomes


@pytest.mark.slow
async def test_review_dry_run_and_real_request_agree(world: Api, etcd_url: str) -> None:
    cases = Cases(Random(1), NAMES)
    outcomes = Counter[str]()

    for _ in range(CASES):
        await cases.disturb(world)
        shoot = cases.shoot()
        before = fingerprint(etcd_url)
        status = await review(world, shoot)
        assert fingerprint(etcd_url) == before
        await compare(world, shoot, status, outcomes)

    assert_varied(outcomes)


async def test_a_limit_range_does_not_hide_the_quotas(world: Api) -> None:
    bounds = {"limits": [{"type": "Worker", "max": {"machines": "5"}}]}
    await world.have(an_object("ShootLimitRange", name="range", namespace=NAMESPACE, spec=bounds))

    status = await review(world, a_shoot(name="new", workers=[a_worker(maximum=7)]))

    assert status["allowed"] is False
    assert "maximum machines usage per Worker is 5, but limit is 7" in status["reason"]
    assert [quota["metrics"]["cpu"]["requested"] for quota in status["quotas"]] == ["14", "14"]
    assert status["workers"] == [{"name": "worker", "largestAutoScalerMax": 5}]


@pytest.mark.exhaustive
@pytest.mark.timeout(3600)
@pytest.mark.usefixtures("verified")
async def test_they_agree_at_every_revision_under_concurrent_writers(world: Api) -> None:
    """Reviews run while other clients write.

    The writers pause before a comparison. A review that is older than their last write is repeated.
    """
    cases = Cases(Random(2), NAMES)
    outcomes = Counter[str]()

    async with writing(world) as pauses:
        for _ in range(CONCURRENT_CASES):
            await cases.disturb(world)
            shoot = cases.shoot()
            while not await compare_paused(world, shoot, pauses, outcomes):
                outcomes["repeated"] += 1

    assert_varied(outcomes)
    assert outcomes["repeated"] > 5, outcomes


async def compare_paused(api: Api, shoot: Object, pauses: Sequence[asyncio.Lock], outcomes: Counter[str]) -> bool:
    """False if something was written after the review."""
    status = await review(api, shoot)
    async with AsyncExitStack() as paused:
        for pause in pauses:
            await paused.enter_async_context(pause)
        if not await is_current(api, status["resourceVersion"]):
            return False
        await compare(api, shoot, status, outcomes)
        return True


@asynccontextmanager
async def writing(api: Api) -> AsyncIterator[Sequence[asyncio.Lock]]:
    """Shoots come and go on the same quotas. Who holds a lock stops one of the writers."""
    pauses = [asyncio.Lock() for _ in WRITERS]

    async def keep_writing(number: int) -> None:
        namespace, binding = WRITERS[number]
        chance = Random(number)
        while True:
            workers = [a_worker(maximum=chance.randint(1, 4))]
            other = a_shoot(name=f"writer-{number}", namespace=namespace, binding=binding, workers=workers)
            async with pauses[number]:
                await api.create(other)
            async with pauses[number]:
                await api.delete_object(other)
            # Some reviews have to end between two writes.
            await asyncio.sleep(chance.random() / 5)

    async with asyncio.TaskGroup() as tasks:
        running = [tasks.create_task(keep_writing(number)) for number in range(len(WRITERS))]
        yield pauses
        for task in running:
            task.cancel()


async def is_current(api: Api, version: str) -> bool:
    """Reports whether all balances and limits are unchanged since `version`.

    Every binding that is charged has a quota of scope `secret`, which contains its balance.
    """
    versions = [int(quota["metadata"]["resourceVersion"]) for quota in await api.items("Quota")]
    return max(versions) <= int(version)
