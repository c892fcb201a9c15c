"""Waiters, batches, conflicts and time-outs, over a backend in memory."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from datetime import timedelta

import pytest

from admission.interface import FencingToken
from admission.quota.dependencies import RequiredKeys
from admission.quota.ledgers.balances import Balances
from apis.meta.storage.record import NO_HEADER
from apis.meta.storage.transaction import (
    Committed,
    Delete,
    OutcomeUnknown,
    Put,
    Snapshot,
    TooLarge,
    Transaction,
    TransactionConflict,
    Unavailable,
)
from tests.helpers.fakes.clock import time_out
from tests.helpers.fakes.memory_backend import Deaf, MemoryBackend
from tests.helpers.in_process.replica import Replica, nth_shoot, prepare, replica
from tests.helpers.objects import builders
from tests.helpers.objects.object_writes import object_write
from tests.helpers.status_errors import exceeded_limits, raises_status
from tests.helpers.waiting import idle, until

QUOTA = "garden.sapcloud.io/quotas/garden-trial/quota"


@pytest.fixture
async def one() -> AsyncIterator[Replica]:
    async with replica(MemoryBackend()) as running:
        await prepare(running)
        yield running


async def burst(replicas: list[Replica], count: int) -> int:
    """How many of `count` concurrent creates were admitted."""
    tasks = [replicas[i % len(replicas)].admits(nth_shoot(i)) for i in range(count)]
    return sum(await asyncio.gather(*tasks))


async def used(one: Replica) -> str:
    snapshot = (await one.stack.transactor.newest([QUOTA]))[QUOTA]
    assert snapshot.record is not None
    cpu: str = snapshot.record.object()["status"]["used"]["cpu"]
    return cpu


async def test_a_burst_admits_exactly_what_fits_in_few_transactions(one: Replica, counted) -> None:
    backend = one.stack.reflector._backend
    assert isinstance(backend, MemoryBackend)
    before = backend.commits

    admitted = await burst([one], 100)

    assert (admitted, await used(one)) == (10, "20")
    assert backend.commits - before == 1
    assert counted("quotaapi_admission_conflicts_total") == 0


async def test_two_replicas_admit_exactly_what_fits() -> None:
    backend = MemoryBackend()
    async with replica(backend) as one, replica(backend) as two:
        await prepare(one)
        await two.stack.reflector.wait_for_revision(backend.revision, 5)

        admitted = await burst([one, two], 60)

        assert admitted == 10


@pytest.mark.parametrize(("lag_seconds", "reports"), [(60, 0), (61, 1)])
async def test_a_clock_is_reported_if_it_is_more_than_a_minute_behind_a_ledger(
    one: Replica, counted, lag_seconds: int, reports: int
) -> None:
    await one.put(nth_shoot(1))
    one.now -= timedelta(seconds=lag_seconds)

    await one.put(nth_shoot(2))

    assert counted("quotaapi_ledger_clock_behind_total") == reports


async def test_a_dry_run_is_judged_and_not_stored(one: Replica) -> None:
    assert await one.put(nth_shoot(1), dry_run=True) is None

    workers = [builders.a_worker(maximum=11)]
    with raises_status(403) as refused:
        await one.put(nth_shoot(1, workers=workers), dry_run=True)
    assert exceeded_limits(refused.value) == {"garden-trial/quota[cpu]": ("22", "0", "20")}
    assert await used(one) == "0"


async def test_a_refusal_is_confirmed_against_what_another_replica_released() -> None:
    backend = MemoryBackend()
    async with replica(backend) as one:
        await prepare(one, cpus="2")
        await one.put(nth_shoot(1))
        async with replica(Deaf(backend, after=backend.revision)) as two:  # type: ignore[arg-type]
            assert await used(two) == "2"
            await one.write(None, "Shoot", "garden-dev", "shoot-1")

            assert await two.admits(nth_shoot(2))


async def test_a_deletion_that_another_replica_was_faster_with_is_a_conflict() -> None:
    """The ledger does not count the shoot any more: no fault of the accounts."""
    backend = MemoryBackend()
    async with replica(backend) as one, replica(backend) as two:
        await prepare(one)
        await one.put(nth_shoot(1))
        await two.stack.reflector.wait_for_revision(backend.revision, 5)
        shoot = "garden.sapcloud.io/shoots/garden-dev/shoot-1"
        old = (await one.stack.transactor.newest([shoot]))[shoot].record
        assert old is not None
        await two.write(None, "Shoot", "garden-dev", "shoot-1")
        await one.stack.reflector.wait_for_revision(backend.revision, 5)
        deletion = object_write(shoot, None, old)
        async with one.stack.transactor.lock_object(shoot):
            with pytest.raises(TransactionConflict):
                await one.evaluator.admit(deletion)


async def test_a_shoot_is_deleted_where_its_ledgers_are_known_from_before_it_was_charged() -> None:
    backend = MemoryBackend()
    async with replica(backend) as one:
        await prepare(one)
        async with replica(Deaf(backend, after=backend.revision)) as two:  # type: ignore[arg-type]
            await one.put(nth_shoot(1))
            shoot = "garden.sapcloud.io/shoots/garden-dev/shoot-1"
            assert not await two.stack.transactor.confirm({shoot: 0})

            await two.write(None, "Shoot", "garden-dev", "shoot-1")

            assert await used(two) == "0"


async def test_a_binding_and_its_quota_can_be_written_while_shoots_are_admitted(one: Replica) -> None:
    other = builders.a_quota(name="other", metrics={"cpu": "200"})
    raised = builders.a_quota(metrics={"cpu": "60"})
    await one.put(other)

    async with asyncio.timeout(10):
        results = await asyncio.gather(
            *(one.admits(nth_shoot(i)) for i in range(20)),
            one.put(builders.a_binding(quotas=["other"])),
            one.put(raised),
            *(one.admits(nth_shoot(i)) for i in range(20, 40)),
        )

    assert all(results)


async def test_a_shoot_is_admitted_while_its_quota_is_edited_without_pause(one: Replica) -> None:
    admitted = asyncio.Event()

    async def edit(cpus: int) -> None:
        while not admitted.is_set():
            await one.put(builders.a_quota(metrics={"cpu": str(cpus)}))

    editing = [asyncio.ensure_future(edit(20 + number)) for number in range(5)]
    try:
        async with asyncio.timeout(5):
            assert await one.admits(nth_shoot(1))
    finally:
        admitted.set()
        await asyncio.gather(*editing)


async def test_who_queues_for_an_object_does_not_hold_up_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("admission.quota.batching.scheduler.STARVING_SECONDS", -1.0)
    async with replica(MemoryBackend()) as one:
        await prepare(one)
        async with one.stack.transactor.lock_object(QUOTA):
            creating = asyncio.ensure_future(one.put(nth_shoot(1)))
            table = one.stack.transactor.table  # type: ignore[attr-defined]
            await until(lambda: table.statistics()["waiting"] != 0)
            one.evaluator.close()

            with pytest.raises(Unavailable):
                await asyncio.wait_for(creating, 5)


async def test_writes_without_ledgers_do_not_wait_for_batches(one: Replica) -> None:
    started = asyncio.Event()
    gate = asyncio.Event()
    backend = one.stack.reflector._backend
    assert isinstance(backend, MemoryBackend)
    direct = backend.commit

    async def slow(transaction: Transaction) -> Committed:
        if any("shoots" in key for key in transaction.guards):
            started.set()
            await gate.wait()
        return await direct(transaction)

    one.stack.transactor._commit = slow  # type: ignore[attr-defined]
    waiting = asyncio.ensure_future(one.admits(nth_shoot(1)))

    await started.wait()
    await asyncio.wait_for(one.put(builders.a_profile(name="gcp")), 5)

    assert not waiting.done()
    gate.set()
    assert await waiting


async def test_a_waiter_that_is_in_no_batch_in_time_is_withdrawn() -> None:
    backend = MemoryBackend()
    started = asyncio.Event()
    gate = asyncio.Event()

    async def commit(transaction: Transaction) -> Committed:
        if any("shoots" in key for key in transaction.guards):
            started.set()
            await gate.wait()
        return await backend.commit(transaction)

    async with replica(backend, commit, timeout_seconds=20) as one:
        await prepare(one)
        first = asyncio.ensure_future(one.put(nth_shoot(1)))
        await started.wait()

        with raises_status(504, "admission", 20):
            await time_out(one.put(nth_shoot(2)), 20, once=lambda: one.evaluator.waiting)

        assert one.evaluator.waiting == 0
        gate.set()
        await first
        assert await used(one) == "2"


@pytest.mark.parametrize("error", [Unavailable("etcd is away"), OutcomeUnknown("lost"), RuntimeError("a bug")])
async def test_what_became_of_a_commit_is_told_to_everybody_in_the_batch(error: Exception) -> None:
    backend = MemoryBackend()

    async def commit(transaction: Transaction) -> Committed:
        if any("shoots" in key for key in transaction.guards):
            raise error
        return await backend.commit(transaction)

    async with replica(backend, commit) as one:
        await prepare(one)

        results = await asyncio.gather(*(one.put(nth_shoot(i)) for i in range(5)), return_exceptions=True)

    assert results == [error] * 5


async def test_a_batch_that_is_too_large_for_the_store_only_fails_the_request_that_causes_it() -> None:
    backend = MemoryBackend()

    async def commit(transaction: Transaction) -> Committed:
        if any(key.endswith("/shoot-1") for key in transaction.guards):
            raise TooLarge("a transaction")
        return await backend.commit(transaction)

    async with replica(backend, commit) as one:
        await prepare(one)

        results = await asyncio.gather(*(one.put(nth_shoot(i)) for i in range(3)), return_exceptions=True)

        assert list(map(type, results)) == [Committed, TooLarge, Committed]
        assert await used(one) == "4"


async def test_a_long_queue_is_admitted_in_batches_of_similar_size() -> None:
    backend = MemoryBackend()
    sizes = []

    async def commit(transaction: Transaction) -> Committed:
        if shoots := sum("/shoots/" in write.key for write in transaction.writes):
            sizes.append(shoots)
        return await backend.commit(transaction)

    async with replica(backend, commit) as one:
        await prepare(one, cpus="80")

        assert await burst([one], 40) == 40

    assert sizes == pytest.approx([20, 20], abs=1)


async def test_without_a_running_scheduler_nothing_is_admitted(one: Replica) -> None:
    one.evaluator.close()

    with pytest.raises(Unavailable):
        await one.put(nth_shoot(1))


class Unplannable:
    """A change that wants other keys than it was queued for, and then cannot tell which."""

    key = "a-ledger"
    size_bytes = 0
    goes_alone = True

    def __init__(self) -> None:
        self._plans = iter(("one", "another"))

    def required_keys(self, known: Mapping[str, Snapshot]) -> RequiredKeys:
        del known
        plan = next(self._plans, None)
        if plan is None:
            raise ValueError("a record of a newer release")
        return RequiredKeys(exclusive=frozenset((plan,)))

    def apply(self, balances: Balances, *, enter: bool) -> None:
        raise AssertionError("it is never planned")


async def test_what_cannot_be_planned_again_fails_alone(one: Replica) -> None:
    with pytest.raises(ValueError, match="newer release"):
        await one.evaluator.admit_change(Unplannable(), seen=None, fencing_token=FencingToken("leader", 0))

    assert await one.admits(nth_shoot(1))


async def test_a_corrupt_ledger_fails_its_own_request_alone(one: Replica) -> None:
    await one.put(nth_shoot(1))
    backend = one.stack.reflector._backend
    assert isinstance(backend, MemoryBackend)
    other = builders.a_binding(name="other", quotas=["quota"])
    await one.put(other)
    ledger = ".ledger/bindings/crosssecretbindings/garden-dev/binding"
    record = (await one.stack.transactor.newest([ledger]))[ledger].record
    assert record is not None
    await one.stack.transactor.commit(Transaction({ledger: record.mod_revision}, [Delete(ledger)]))

    results = await asyncio.gather(
        one.write(None, "Shoot", "garden-dev", "shoot-1"),
        one.put(nth_shoot(2, binding="other")),
        return_exceptions=True,
    )

    assert isinstance(results[0], ValueError)
    assert isinstance(results[1], Committed)


async def test_a_change_that_fails_halfway_leaves_nothing_in_its_batch(one: Replica) -> None:
    class Faulty:
        key = ".internal/half-written"
        size_bytes = 0
        goes_alone = False

        def required_keys(self, known: Mapping[str, Snapshot]) -> RequiredKeys:
            return RequiredKeys(exclusive=frozenset((self.key, QUOTA)))

        def apply(self, balances: Balances, *, enter: bool) -> None:
            balances.put(self.key, b"{}", NO_HEADER)
            raise ValueError("a corrupt ledger")

    leader = await one.stack.transactor.commit(Transaction({}, [Put(".internal/leader", b"{}")]))
    token = FencingToken(".internal/leader", leader.revision)
    async with one.stack.transactor.lock_object(QUOTA):
        failing = asyncio.ensure_future(one.evaluator.admit_change(Faulty(), seen=None, fencing_token=token))
        creating = asyncio.ensure_future(one.admits(nth_shoot(1)))
        await idle()

    with pytest.raises(ValueError, match="corrupt"):
        await failing
    assert await creating
    assert (await one.stack.transactor.newest([Faulty.key]))[Faulty.key].record is None
