"""Who leads, and when it stops."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager

import pytest

from apis.meta.errors import StatusError
from apis.meta.storage.transaction import Unavailable
from quotaapi.controllers.runtime.leader_election import KEY, TTL_SECONDS, LeaderElector
from tests.helpers.waiting import until


class Lessor:
    """etcd's leases, by a clock that the test or a leader's sleep moves."""

    def __init__(self) -> None:
        self.now = 0.0
        self.revision = 1
        self.key: tuple[str, int] | None = None
        self.leases: dict[str, float] = {}
        self.down = False

    def clock(self) -> float:
        return self.now

    async def sleep(self, seconds: float) -> None:
        self.now += seconds
        await asyncio.sleep(0)

    def _tick(self) -> None:
        if self.down:
            raise Unavailable("etcd is away")
        self.leases = {lease: end for lease, end in self.leases.items() if end > self.now}
        if self.key is not None and self.key[0] not in self.leases:
            self.key = None
            self.revision += 1

    async def grant(self, ttl_seconds: int) -> str:
        self._tick()
        lease = f"lease-{self.revision}-{len(self.leases)}-{self.now}"
        self.leases[lease] = self.now + ttl_seconds
        return lease

    async def keep_alive(self, lease: str) -> float:
        self._tick()
        if lease not in self.leases:
            return 0.0
        self.leases[lease] = self.now + TTL_SECONDS
        return TTL_SECONDS

    async def revoke(self, lease: str) -> None:
        self.leases.pop(lease, None)
        self._tick()

    async def holder(self, key: str) -> int:
        self._tick()
        return self.key[1] if self.key is not None else 0

    async def take(self, key: str, lease: str, body: bytes) -> int:
        self._tick()
        if self.key is not None:
            return 0
        self.revision += 1
        self.key = (lease, self.revision)
        return self.revision

    async def confirm(self, seen: Mapping[str, int]) -> bool:
        self._tick()
        return self.key is not None and seen == {KEY: self.key[1]}


class Running:
    def __init__(self, leader: LeaderElector) -> None:
        self.leader = leader
        self.working = 0
        self.fault = ""

    async def controller(self) -> None:
        self.working += 1
        try:
            await asyncio.Event().wait()
        finally:
            self.working -= 1


@asynccontextmanager
async def running(lessor: Lessor, name: str = "one") -> AsyncIterator[Running]:
    leader = LeaderElector(
        lessor,
        lessor.confirm,
        name=name,
        monotonic=lessor.clock,
        jitter=lambda: 0.5,
        sleep=lessor.sleep,
        unfit=lambda: found.fault,
    )
    found = Running(leader)
    task = asyncio.ensure_future(leader.run([found.controller]))
    try:
        yield found
    finally:
        task.cancel()
        await asyncio.wait([task])


async def test_an_unfit_replica_does_not_become_leader() -> None:
    lessor = Lessor()
    async with running(lessor) as one, running(lessor, "two") as two:
        await until(lambda: one.working == 1)

        one.fault = "something is stored in format 2"
        await until(lambda: two.working == 1)
        assert one.working == 0

        one.fault = ""
        two.fault = "something is stored in format 2"
        await until(lambda: one.working == 1)
        assert two.working == 0


async def test_the_first_replica_becomes_leader_and_runs_the_controllers() -> None:
    lessor = Lessor()
    async with running(lessor) as one:
        await until(lambda: one.working == 1)

        assert one.leader.is_leader
        assert lessor.key is not None
        assert one.leader.fencing_token().mod_revision == lessor.key[1]


async def test_a_second_replica_waits_while_the_leader_renews_its_lease(counted) -> None:
    lessor = Lessor()
    async with running(lessor, "one") as one:
        await until(lambda: one.working == 1)
        async with running(lessor, "two") as two:
            await until(lambda: lessor.now > 20 * TTL_SECONDS)

            assert (one.working, two.working) == (1, 0)
            assert counted("quotaapi_leader_terms_total") == 1
            with pytest.raises(StatusError):
                two.leader.fencing_token()


async def test_a_leader_that_stops_hands_over_before_its_lease_expires() -> None:
    lessor = Lessor()
    async with running(lessor) as one:
        await until(lambda: one.working == 1)

    assert (one.working, lessor.key, lessor.leases) == (0, None, {})
    assert not one.leader.is_leader


async def test_a_leader_that_was_paused_beyond_its_lease_steps_down_and_takes_part_again(counted) -> None:
    lessor = Lessor()
    async with running(lessor) as one:
        await until(lambda: one.working == 1)
        before = one.leader.fencing_token()

        lessor.now += TTL_SECONDS + 1

        assert not one.leader.is_leader
        with pytest.raises(StatusError):
            one.leader.fencing_token()
        await until(lambda: counted("quotaapi_leader_terms_total") == 2 and one.working == 1)
        assert one.leader.fencing_token() != before


async def test_a_leader_that_cannot_reach_etcd_steps_down_when_its_lease_expires() -> None:
    lessor = Lessor()
    async with running(lessor) as one:
        await until(lambda: one.working == 1)
        lessor.down = True

        await until(lambda: one.working == 0)

        assert not one.leader.is_leader
        lessor.down = False
        await until(lambda: one.working == 1)


async def test_a_failed_controller_is_restarted_and_the_others_continue() -> None:
    lessor = Lessor()
    leader = LeaderElector(
        lessor, lessor.confirm, name="one", monotonic=lessor.clock, jitter=lambda: 0.5, sleep=lessor.sleep
    )
    attempts = 0

    async def controller() -> None:
        nonlocal attempts
        attempts += 1
        raise ZeroDivisionError

    task = asyncio.ensure_future(leader.run([controller]))
    try:
        await until(lambda: attempts >= 3)
        assert leader.is_leader
    finally:
        task.cancel()
        await asyncio.wait([task])


async def test_a_leader_that_lost_its_key_steps_down() -> None:
    lessor = Lessor()
    async with running(lessor) as one:
        await until(lambda: one.working == 1)
        lessor.leases["other"] = 1e9
        lessor.key = ("other", 99)

        await until(lambda: one.working == 0)

        assert lessor.key == ("other", 99)
