"""Shared requests never answer a reader that arrived after they were sent."""

import asyncio
from collections.abc import Collection

import pytest

from apis.meta.coalesced_reads import CoalescedReads
from apis.meta.storage.transaction import Unavailable
from tests.helpers.waiting import idle


class Source:
    """Answers on demand; the answer is the number of the request."""

    def __init__(self) -> None:
        self.requests: list[asyncio.Future[None]] = []

    async def ask(self, _keys: Collection[str]) -> int:
        gate: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.requests.append(gate)
        number = len(self.requests)
        await gate
        return number


async def test_a_reader_that_arrives_during_a_request_waits_for_the_next_one() -> None:
    source = Source()
    shared = CoalescedReads(source.ask)
    first = asyncio.ensure_future(shared.read())
    await idle()
    others = [asyncio.ensure_future(shared.read()) for _ in range(10)]
    await idle()
    assert len(source.requests) == 1
    source.requests[0].set_result(None)
    await idle()
    assert await first == 1
    assert len(source.requests) == 2
    source.requests[1].set_result(None)
    assert await asyncio.gather(*others) == [2] * 10
    assert len(source.requests) == 2


async def test_a_failure_is_raised_in_every_reader_of_the_request() -> None:
    source = Source()
    shared = CoalescedReads(source.ask)
    first = asyncio.ensure_future(shared.read())
    await idle()
    others = [asyncio.ensure_future(shared.read()) for _ in range(3)]
    await idle()
    source.requests[0].set_exception(Unavailable("away"))
    await idle()
    source.requests[1].set_exception(Unavailable("still away"))
    outcomes = await asyncio.gather(first, *others, return_exceptions=True)
    assert [str(outcome) for outcome in outcomes] == ["away", *["still away"] * 3]


async def test_a_cancelled_reader_does_not_fail_the_others() -> None:
    source = Source()
    shared = CoalescedReads(source.ask)
    first = asyncio.ensure_future(shared.read())
    await idle()
    others = [asyncio.ensure_future(shared.read()) for _ in range(3)]
    await idle()
    first.cancel()
    await idle()
    others[0].cancel()
    await idle()
    source.requests[-1].set_result(None)
    assert await asyncio.gather(*others[1:]) == [3, 3]
    for cancelled in (first, others[0]):
        with pytest.raises(asyncio.CancelledError):
            await cancelled


async def test_successive_readers_each_send_a_request() -> None:
    source = Source()
    shared = CoalescedReads(source.ask)
    for number in (1, 2, 3):
        asking = asyncio.ensure_future(shared.read())
        await idle()
        source.requests[-1].set_result(None)
        assert await asking == number
