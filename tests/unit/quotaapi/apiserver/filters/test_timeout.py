"""Timeouts of more than a second, whose timers are set late."""

import asyncio
from types import SimpleNamespace
from typing import cast

import pytest
from aiohttp import web

from apis.meta.errors import StatusError
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.filters.timeout import with_timeout
from tests.helpers.fakes.clock import Clock


async def slow(exchange: Exchange) -> web.StreamResponse:
    if exchange.info.query != "quick":
        await asyncio.Event().wait()
    return web.Response()


async def status(handler: Handler, query: str = "") -> int:
    exchange = SimpleNamespace(info=SimpleNamespace(long_running=False, query=query))
    try:
        return (await handler(cast("Exchange", exchange))).status
    except StatusError as error:
        return error.code


@pytest.mark.parametrize("apart", [0.5, 2], ids=["armed together", "armed apart"])
async def test_each_request_ends_at_its_own_deadline(apart: float, monkeypatch: pytest.MonkeyPatch) -> None:
    clock = Clock.of_event_loop(monkeypatch)
    handler = with_timeout(slow, 10)
    first = asyncio.ensure_future(status(handler))
    await clock.advance(apart)
    second = asyncio.ensure_future(status(handler))

    await clock.advance(9.75 - apart)
    assert not first.done()
    await clock.advance(0.5)
    assert first.result() == 504
    assert not second.done()
    await clock.advance(apart)
    assert second.result() == 504


async def test_a_request_that_has_ended_leaves_the_deadline_of_another(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = Clock.of_event_loop(monkeypatch)
    handler = with_timeout(slow, 10)
    requests = asyncio.gather(status(handler), status(handler, "quick"))

    await clock.advance(11)

    assert list(requests.result()) == [504, 200]
