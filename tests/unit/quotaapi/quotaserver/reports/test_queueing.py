"""Reports wait for writes and for each other, in bounded queues."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest

from apis.meta.errors import StatusError
from apis.meta.request_cost import TICKET
from apis.meta.user import ANONYMOUS, UserInfo
from quotaapi.apiserver.endpoints.request.list_options import list_query
from quotaapi.apiserver.pacing import Pacer
from quotaapi.apiserver.tenants.limits import TenantLimits, Tenants, TenantTicket
from quotaapi.quotaserver.reports import scope
from quotaapi.quotaserver.reports.queueing import ReportQueue
from quotaapi.quotaserver.reports.registry import reports
from quotaapi.quotaserver.reports.serving import ReportPage, ReportRequest, ReportRest
from quotaapi.quotaserver.reports.sources import ReportSources
from tests.helpers.in_process.world import World
from tests.helpers.objects.departments import RESEARCH
from tests.helpers.waiting import until

FINANCE = UserInfo("finance")
PLACES_PER_USER = 25


@asynccontextmanager
async def filled(queue: ReportQueue, user: UserInfo) -> AsyncIterator[list[int]]:
    """Takes all of a user's places until the block ends, and yields the numbers of the reports that have a seat."""
    seated = []

    async def stay(number: int) -> None:
        async with queue.seat(user):
            seated.append(number)
            await asyncio.Future()

    tasks = [asyncio.ensure_future(stay(number)) for number in range(PLACES_PER_USER + 1)]
    try:
        async with asyncio.timeout(60):
            with pytest.raises(StatusError) as refusal:
                await tasks[-1]
            assert refusal.value.code == 429
            yield seated
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def test_only_two_users_get_a_seat_and_abandoned_reports_free_theirs() -> None:
    queue = ReportQueue(seats=2)
    for _ in range(10):
        async with (
            filled(queue, FINANCE) as first,
            filled(queue, UserInfo("ada")) as second,
            filled(queue, UserInfo("bob")) as third,
        ):
            assert (first, second, third) == ([0], [0], [])


async def test_waiting_reports_do_not_use_up_a_tenants_reads() -> None:
    tenants = Tenants("example.com", TenantLimits())
    queue = ReportQueue(seats=2)
    admitted = asyncio.Semaphore(0)

    async def report() -> None:
        ticket = TenantTicket(tenants, FINANCE)
        TICKET.set(ticket)
        await ticket.start_read()
        admitted.release()
        async with queue.seat(FINANCE):
            pass
        ticket.release()

    # If waiting reports kept their reads, the later ones would never be admitted.
    async with asyncio.timeout(60), asyncio.TaskGroup() as tasks, queue.seat(FINANCE):
        for _ in range(2 * tenants.limits.reads.seats):
            tasks.create_task(report())
            await admitted.acquire()


@pytest.mark.parametrize("plural", ["bills", "usagereports", "refusals"])
@pytest.mark.parametrize(
    ("parameters", "path", "is_large"),
    [
        ("", {}, True),
        ("quota=platform/deleted", {}, True),
        (f"quota={RESEARCH}", {}, True),
        ("", {"quota": RESEARCH}, True),
        ("", {"quota": "leads/vision"}, False),
        ("", {"within": "vision"}, False),
        ("namespace=vision", {}, False),
    ],
)
async def test_a_report_only_queues_with_those_of_its_size(
    world: World, monkeypatch: pytest.MonkeyPatch, plural: str, parameters: str, path: dict[str, str], is_large: bool
) -> None:
    monkeypatch.setattr(scope, "MAX_SMALL_NAMESPACES", 1)
    sources = world.registry.sources
    await sources.reader.current_version()
    queues = {True: sources.large_reports, False: sources.small_reports}

    async with filled(queues[not is_large], ANONYMOUS):
        await world.read(plural, parameters, **path)
    async with filled(queues[is_large], ANONYMOUS):
        with pytest.raises(StatusError) as refusal:
            await world.read(plural, parameters, **path)

    assert refusal.value.code == 429


@pytest.mark.parametrize("plural", ["bills", "usagereports"])
async def test_a_report_waits_for_the_writes_in_progress(world: World, plural: str) -> None:
    waits = []

    async def wait_for_writes(seconds: float) -> None:
        waits.append(seconds)

    sources = replace(world.registry.sources, pacer=Pacer(wait_for_writes))
    world.registry = replace(world.registry, sources=sources)

    await world.read(plural)

    assert waits


async def test_a_tenant_whose_reads_are_stuck_does_not_block_a_seat() -> None:
    tenants = Tenants("example.com", TenantLimits(wait_seconds=600))
    queue = ReportQueue(seats=2)
    slow_downloads = [TenantTicket(tenants, FINANCE) for _ in range(tenants.limits.reads.seats)]
    arrived = asyncio.Event()

    async def report() -> None:
        TICKET.set(TenantTicket(tenants, FINANCE))
        await TICKET.get().start_read()
        arrived.set()
        async with queue.seat(FINANCE):
            pass

    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        async with queue.seat(FINANCE):
            waiting = tasks.create_task(report())
            await arrived.wait()
            for ticket in slow_downloads:
                await ticket.start_read()

        async with queue.seat(UserInfo("ada")), queue.seat(UserInfo("bob")):
            assert not waiting.done(), "a response must not be sent without a seat among the reads"
        slow_downloads[0].release()


async def test_a_user_and_their_service_accounts_leave_a_seat_for_other_teams() -> None:
    queue = ReportQueue(seats=4)
    async with (
        filled(queue, UserInfo("mallory")),
        filled(queue, UserInfo("system:serviceaccount:mallory:default")),
        filled(queue, FINANCE) as seated,
    ):
        assert seated == [0]


async def test_large_bills_by_item_are_computed_one_at_a_time_and_hold_up_no_other_report(world: World) -> None:
    running: list[str] = []
    may_finish = asyncio.Event()

    async def read(_sources: ReportSources, request: ReportRequest) -> ReportPage:
        running.append(request.scope.namespace or request.parameters["groupBy"][0])
        await may_finish.wait()
        return ReportPage([])

    bills = reports(world.registry.sources)["bills"]
    rest = ReportRest(bills.resource, bills.subresource, read, world.registry.sources)
    asked = [*["groupBy=item"] * 3, "groupBy=item&namespace=vision", "groupBy=quota"]
    async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
        for number, parameters in enumerate(asked):
            query = replace(list_query(rest.resource, parameters), user=UserInfo(f"user-{number}"))
            tasks.create_task(rest.list("", query))
        await until(lambda: asyncio.sleep(0, len(running) >= 3))
        at_once = sorted(running)
        may_finish.set()

    assert at_once == ["item", "quota", "vision"]
    assert len(running) == len(asked)
