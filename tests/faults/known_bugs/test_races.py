"""Regression tests for races that were reported in other systems with quotas, provoked inside one process."""

import asyncio
from collections.abc import Coroutine
from typing import Any

import pytest

from apis.meta.errors import StatusError
from apis.meta.storage.record import Header
from apis.meta.storage.transaction import Committed, Transaction, TransactionConflict, Unavailable
from quotaapi.controllers.quotas.resync import recount_and_repair
from tests.helpers.clients.api import Object
from tests.helpers.fakes.clock import time_out
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.in_process.leader_replica import QUOTA, leader_replica
from tests.helpers.in_process.replica import Replica, replica
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot

pytestmark = [pytest.mark.integration, pytest.mark.timeout(60)]


QUOTAS = ("total", "each")


class Racing:
    """A commit function that first lets another replica write, as often as a test wants."""

    def __init__(self, backend: MemoryBackend) -> None:
        self._backend = backend
        self.before_commit: list[object] = []

    async def __call__(self, transaction: Transaction) -> Committed:
        if self.before_commit:
            await self.before_commit.pop(0)()  # type: ignore[operator]  # a coroutine function
        return await self._backend.commit(transaction)


async def prepare(one: Replica, *quotas: Object) -> None:
    names = [quota["metadata"]["name"] for quota in quotas]
    for obj in (a_profile(), *quotas, a_binding(quotas=names)):
        await one.put(obj)


async def test_a_retry_after_a_conflict_does_not_admit_a_request_that_exceeds_a_quota(counted) -> None:
    """One request fits both quotas, another only one of them. Their batch gets a conflict and is evaluated again."""
    backend = MemoryBackend()
    racing = Racing(backend)
    async with replica(backend) as other, replica(backend, racing) as one:
        await prepare(
            one,
            a_quota(name="total", metrics={"cpu": "20"}),
            a_quota(name="each", scope="project", metrics={"shoots": "3"}),
        )
        await one.put(a_shoot(name="first"))
        racing.before_commit = [lambda: other.put(a_shoot(name="others"))] * 1

        admitted = await asyncio.gather(*(one.admits(a_shoot(name=f"shoot-{n}")) for n in range(8)))

        assert sum(admitted) == 1
        assert counted("quotaapi_admission_conflicts_total") == 1


async def test_a_request_that_timed_out_in_the_queue_is_not_charged_later() -> None:
    backend = MemoryBackend()
    gate = asyncio.Event()
    under_way = asyncio.Event()
    racing = Racing(backend)
    async with replica(backend, racing, timeout_seconds=10) as one:
        await prepare(one, a_quota(name="total", metrics={"cpu": "20"}))

        # The first batch holds the ledgers until the second request has timed out.
        async def held() -> None:
            under_way.set()
            await gate.wait()

        racing.before_commit = [held]
        first = asyncio.ensure_future(one.admits(a_shoot(name="first")))
        await under_way.wait()
        with pytest.raises(StatusError) as late:
            await time_out(one.put(a_shoot(name="late")), 10, once=lambda: one.evaluator.waiting)
        assert (late.value.code, "nothing was stored" in str(late.value)) == (504, True)
        gate.set()
        assert await first

        # Whatever was waiting has had its turn when this one has.
        assert await one.admits(a_shoot(name="next"))
        quota = await one.stack.transactor.newest(["garden.sapcloud.io/quotas/garden-trial/total"])
        [snapshot] = quota.values()
        assert snapshot.record is not None
        assert snapshot.record.object()["status"]["used"] == {"cpu": "4"}


async def test_a_resync_from_an_old_list_does_not_overwrite_newer_charges[T](counted) -> None:
    """A ledger is wrong. Clients are charged to it while the resync repairs it."""
    async with leader_replica() as leader:
        await leader.one.put(a_shoot(name="first"))
        await leader.corrupt(QUOTA, Header(charge={"cpu": "7"}))
        late = iter([a_shoot(name="second")])

        async def carry_out(write: Coroutine[Any, Any, T]) -> T:
            for shoot in late:
                await leader.one.put(shoot)
            return await write

        assert await recount_and_repair(leader.context(carry_out))

        assert (await leader.charge(QUOTA))["cpu"] == "4"
        assert await leader.violations() == []
        # The wrong ledger was repaired once, and the result needed no second repair.
        assert (counted("quotaapi_ledger_drift_total"), counted("quotaapi_ledger_repaired_total")) == (1, 1)


async def test_a_write_that_fails_charges_neither_quota() -> None:
    backend = MemoryBackend()
    racing = Racing(backend)
    async with replica(backend, racing) as one:
        await prepare(
            one,
            a_quota(name="total", metrics={"cpu": "20"}),
            a_quota(name="each", scope="project", metrics={"cpu": "20"}),
        )
        before = backend.revision

        async def lose() -> None:
            raise TransactionConflict({}, 0)

        racing.before_commit = [lose]
        assert await one.admits(a_shoot(name="first"))

        # The failed one left nothing; the next one wrote all of it at once.
        assert backend.revision == before + 1

        async def refuse() -> None:
            raise Unavailable("etcd does not take it")

        racing.before_commit = [refuse]
        with pytest.raises(Unavailable):
            await one.put(a_shoot(name="second"))
        assert backend.revision == before + 1
        assert await one.admits(a_shoot(name="second"))
        _, stored = await backend.read([f"garden.sapcloud.io/quotausages/garden-dev/garden-trial.{q}" for q in QUOTAS])
        charged = [snapshot.record.header.charge for snapshot in stored.values() if snapshot.record]
        assert [charge["cpu"] for charge in charged if charge] == ["4", "4"]
