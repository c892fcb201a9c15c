"""Writes outlive their clients."""

import asyncio

import pytest

from apis.meta.errors import StatusError, bad_request
from apis.meta.request_cost import TICKET
from quotaapi.apiserver.endpoints.handlers.mutations import Mutations
from quotaapi.apiserver.filters.request_limits import InFlightLimit


async def test_run_returns_the_result_of_the_write() -> None:
    async def write() -> int:
        return 7

    async with asyncio.TaskGroup() as tasks:
        assert await Mutations(tasks).run(write()) == 7


async def test_a_write_that_fails_fails_its_caller_and_nothing_else() -> None:
    async def write() -> int:
        raise bad_request("no")

    async with asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
        with pytest.raises(StatusError):
            await mutations.run(write())
        assert mutations.running == 0


async def test_a_cancelled_caller_does_not_cancel_its_write() -> None:
    begun = asyncio.Event()
    go = asyncio.Event()
    ended = asyncio.Event()

    async def write() -> None:
        begun.set()
        await go.wait()
        ended.set()

    async with asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
        caller = tasks.create_task(mutations.run(write()))
        await begun.wait()
        caller.cancel()
        await asyncio.wait([caller])
        assert (mutations.running, ended.is_set()) == (1, False)
        go.set()
        assert await mutations.wait_idle(5)
    assert ended.is_set()


async def test_a_write_counts_towards_the_limit_until_it_has_ended() -> None:
    go = asyncio.Event()

    async def write() -> None:
        await go.wait()

    async with asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
        limit = InFlightLimit(1)
        previous = TICKET.set(ticket := limit.enter())
        running = tasks.create_task(mutations.run(write()))
        TICKET.reset(previous)
        await asyncio.sleep(0)
        ticket.release()
        with pytest.raises(StatusError) as refusal:
            limit.enter()
        go.set()
        await running
    assert limit.running == 0
    assert (refusal.value.code, refusal.value.retry_after_seconds) == (429, 1)


async def test_waiting_for_writes_ends_when_the_time_is_up() -> None:
    go = asyncio.Event()

    async def write() -> None:
        await go.wait()

    async with asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
        running = tasks.create_task(mutations.run(write()))
        await asyncio.sleep(0)
        assert not await mutations.wait_idle(0.01)
        go.set()
        await running


async def test_writes_that_are_cut_off_do_not_delay_the_shutdown() -> None:
    async def write() -> None:
        await asyncio.Event().wait()

    async with asyncio.timeout(5), asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
        callers = [tasks.create_task(mutations.run(write())) for _ in range(2)]
        await asyncio.sleep(0)
        assert not await mutations.wait_idle(0.01)
        mutations.cut_off()
        await asyncio.wait(callers)
    assert all(caller.cancelled() for caller in callers)


async def test_a_write_after_the_shutdown_is_refused() -> None:
    async with asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
        mutations.cut_off()
        with pytest.raises(StatusError) as refusal:
            await mutations.run(never_begun())
    assert (refusal.value.code, refusal.value.retry_after_seconds) == (503, 1)
    assert mutations.running == 0


async def test_a_write_is_refused_if_the_task_group_has_ended() -> None:
    """Whether the server was asked to end or one of its own tasks failed."""
    async with asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
    with pytest.raises(StatusError) as refusal:
        await mutations.run(never_begun())
    assert refusal.value.code == 503
    assert await mutations.wait_idle(5)


async def test_a_write_cut_off_before_its_first_step_ends_its_callers_waiting() -> None:
    async with asyncio.timeout(5), asyncio.TaskGroup() as tasks:
        mutations = Mutations(tasks)
        caller = asyncio.ensure_future(mutations.run(never_begun()))
        await asyncio.sleep(0)
        mutations.cut_off()
        await asyncio.wait([caller])
    assert caller.cancelled()
    assert mutations.running == 0
    assert await mutations.wait_idle(5)


async def never_begun() -> None:
    raise AssertionError("this write was not to begin")
