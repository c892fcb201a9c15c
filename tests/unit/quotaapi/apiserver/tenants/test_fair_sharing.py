"""Pools and queues bound each tenant and all tenants, and leave something for a newcomer."""

import asyncio

from hypothesis import given
from hypothesis import strategies as st

from quotaapi.apiserver.tenants.fair_sharing import FairQueue, Limit, Pool
from tests.helpers.waiting import idle


@given(st.lists(st.tuples(st.sampled_from("abcdefghij"), st.integers(1, 300))))
def test_ten_tenants_get_at_most_a_fifth_each_and_leave_room_for_another(wishes) -> None:
    pool = Pool(1000)

    taken = [wish for wish in wishes if pool.take(*wish)]

    assert sum(amount for tenant, amount in taken if tenant == "a") <= 200
    assert pool.take("newcomer", 20)
    for wish in (*taken, ("newcomer", 20)):
        pool.give_back(*wish)
    assert (pool.take("a", 200), pool.take("a", 1)) == (True, False)


async def ask(queue: FairQueue, tenants: str, seats: int = 1, cost: int = 1) -> list[asyncio.Task[None]]:
    """Sends one request for each letter in `tenants`."""

    async def request(tenant: str) -> None:
        if not queue.try_acquire(tenant, seats, cost):
            await queue.acquire(tenant, seats, cost)

    requests = [asyncio.ensure_future(request(tenant)) for tenant in tenants]
    await idle()
    return requests


async def started(requests: list[asyncio.Task[None]]) -> list[bool]:
    """Returns which of the requests have started, and cancels the others."""
    await idle()
    found = [not request.cancel() for request in requests]
    await idle()
    return found


async def test_seats_are_limited_for_each_tenant_and_for_all() -> None:
    queue = FairQueue(Limit(2), Limit(3))

    assert await started(await ask(queue, "aaabc")) == [True, True, False, True, False]


async def test_reserved_seats_only_go_to_tenants_without_a_seat() -> None:
    queue = FairQueue(Limit(9), Limit(4), reserved_seats=2)

    assert await started(await ask(queue, "aaabbcd")) == [True, True, False, True, False, True, False]


async def test_the_rate_is_limited_for_each_tenant_and_for_all() -> None:
    queue = FairQueue(Limit(9, rate=1, burst=1500), Limit(9, rate=1, burst=2500))

    assert await started(await ask(queue, "aaabc", cost=1000)) == [True, True, False, True, False]


async def test_a_request_starts_when_a_later_charge_has_been_repaid() -> None:
    queue = FairQueue(Limit(9, rate=1000), Limit(9))
    await queue.acquire("a", 1, 0)
    queue.charge("a", 50)

    await queue.acquire("a", 1, 0)

    assert queue.delay("a") == 0


async def test_a_newcomer_overtakes_those_who_flood() -> None:
    queue = FairQueue(Limit(9), Limit(2))
    requests = await ask(queue, "ababc", cost=1000)

    queue.release("a", 1)

    assert await started(requests[2:]) == [False, False, True]


async def test_small_requests_do_not_starve_a_large_one() -> None:
    queue = FairQueue(Limit(2), Limit(2))
    await queue.acquire("a", 1, 1)
    requests = [*await ask(queue, "b", seats=2), *await ask(queue, "a")]

    queue.release("a", 1)

    assert await started(requests) == [True, False]


async def test_a_request_that_is_cancelled_as_its_turn_comes_gives_its_seat_back() -> None:
    queue = FairQueue(Limit(1), Limit(1))
    _, cancelled, last = await ask(queue, "aaa")

    cancelled.cancel()
    queue.release("a", 1)

    assert await started([last]) == [True]
