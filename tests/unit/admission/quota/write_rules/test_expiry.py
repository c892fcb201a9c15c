"""A waiter that gets no batch in time is withdrawn."""

import asyncio

import pytest

from tests.helpers.fakes.clock import Clock
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.in_process.replica import replica
from tests.helpers.objects import builders
from tests.helpers.status_errors import raises_status

QUOTA = "garden.sapcloud.io/quotas/garden-trial/quota"


async def test_each_waiter_expires_at_its_own_deadline(monkeypatch: pytest.MonkeyPatch) -> None:
    async with replica(MemoryBackend(), timeout_seconds=10) as one:
        await one.put(builders.a_profile())
        await one.put(builders.a_quota(name="quota"))
        await one.put(builders.a_binding(quotas=["quota"]))
        clock = Clock.of_event_loop(monkeypatch)
        async with one.stack.transactor.lock_object(QUOTA):
            writes = []
            for name in ("first", "second"):
                writes.append(asyncio.ensure_future(one.put(builders.a_shoot(name=name))))
                await clock.advance(4)

            for write in writes:
                assert not write.done()
                await clock.advance(4)
                with raises_status(504, "admission", 10):
                    write.result()
