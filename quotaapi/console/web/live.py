"""Keeps an open browser tab up to date with server-sent events.

The data of each event is a JSON string. These are the event types:

    page      the HTML has changed, and the data is the whole new document
    current   nothing has changed, and the API server has just responded
    problem   the data explains why there are no updates; the stream ends, and the browser reconnects
    expired   the user's token is no longer valid; the browser reloads, and gets the sign-in form

If the browser receives no events for a while, it marks its content as out of date. This also covers a slow
API server.
"""

import asyncio
import time
from collections.abc import AsyncGenerator, Collection, Iterator
from contextlib import aclosing, contextmanager, suppress
from typing import Final

from aiohttp import web

from apis.meta.encoding import codec
from apis.meta.token_bucket import TokenBucket
from quotaapi.console.client.calls import GROUP_PATH
from quotaapi.console.web.rendering import render
from quotaapi.console.web.visit import ViewFunction, Visit
from quotaapi.console.web.visitors import Visitor
from quotaapi.kube.errors import KubeError, KubeUnavailable

EVENT_STREAM: Final = "text/event-stream"
HEARTBEAT_SECONDS: Final = 2.0
PAUSE_SECONDS: Final = 0.25
"""The minimum time between two updates of a page."""
WRITE_SECONDS: Final = 30.0
MAX_STREAMS: Final = 500
MAX_STREAMS_PER_VISITOR: Final = 12

_UPDATE_MILLIS_PER_SECOND: Final = 100
_BURST_MILLIS: Final = 10_000
_MAX_CHARGED_MILLIS: Final = 1500
"""This keeps even the slowest page from resting for more than 15 seconds."""


class UpdateBudget:
    """Lets a tab spend about a tenth of its time on updates. In a large company, something changes all the time."""

    def __init__(self) -> None:
        self._bucket = TokenBucket(_UPDATE_MILLIS_PER_SECOND, _BURST_MILLIS)

    def is_due(self, outdated: Collection[asyncio.Future[None]], instant: float) -> bool:
        """Reports whether to update a page, given the tasks that end when its lists are out of date."""
        return not outdated or (any(task.done() for task in outdated) and not self.rest(instant))

    def rest(self, instant: float) -> float:
        """Returns the seconds until the next update is allowed."""
        return self._bucket.delay(instant)

    def charge(self, started: float, ended: float) -> None:
        if not self.rest(started):
            self._bucket.charge(min(round((ended - started) * 1000), _MAX_CHARGED_MILLIS), ended)


class StreamLimit:
    """Limits the number of open streams, because each one keeps calling the API and rendering pages."""

    def __init__(self) -> None:
        self._open: list[Visitor] = []

    @contextmanager
    def slot(self, visitor: Visitor) -> Iterator[None]:
        """Occupies one stream slot during the `with` block.

        Raises HTTP 429 if no slot is free. The browser then tries again later.
        """
        if len(self._open) >= MAX_STREAMS or self._open.count(visitor) >= MAX_STREAMS_PER_VISITOR:
            raise web.HTTPTooManyRequests(text="Too many tabs are open. Close some of them.")
        self._open.append(visitor)
        try:
            yield
        finally:
            self._open.remove(visitor)


async def stream(view: ViewFunction, visit: Visit) -> web.StreamResponse:
    # Without X-Accel-Buffering, nginx would buffer the events.
    response = web.StreamResponse(headers={"Content-Type": EVENT_STREAM, "X-Accel-Buffering": "no"})
    with suppress(ConnectionError, TimeoutError):  # the browser has disconnected
        await response.prepare(visit.request)
        async with aclosing(_events(view, visit)) as events:
            async for event, text in events:
                async with asyncio.timeout(WRITE_SECONDS):
                    await response.write(b"event: %s\ndata: %s\n\n" % (event, codec.encode(text)))
    return response


async def _events(view: ViewFunction, visit: Visit) -> AsyncGenerator[tuple[bytes, str], None]:
    shown = ""
    page = ""
    if visit.reads:
        page, visit.outdated = visit.reads.take_over(visit.visitor, visit.request.path_qs)
    budget = UpdateBudget()
    while True:
        started = time.monotonic()
        try:
            # A silent watch does not prove that the server is there.
            await visit.call("GET", GROUP_PATH)
            has_own_change = visit.reads and visit.reads.has_forgotten(visit.outdated)
            if has_own_change or budget.is_due(visit.outdated, started):
                page = await _render_again(view, visit)
                budget.charge(started, time.monotonic())
        except KubeError as error:
            if error.status == 401 and visit.visitor.has_signed_in:
                yield b"expired", ""
                return
            unavailable = "The API server is unavailable. Trying again…"
            # A stream can outlast its token. When the browser reconnects, a proxy sends a new one.
            unauthorized = "Renewing your session…" if shown else "Please sign in again."
            yield b"problem", unauthorized if error.status == 401 else unavailable
            return
        yield (b"current", "") if page == shown else (b"page", page)
        shown = page
        # Pause for longer after a slow render, so that long lists that change constantly don't keep the API
        # server busy.
        await asyncio.sleep(max(PAUSE_SECONDS, min(time.monotonic() - started, HEARTBEAT_SECONDS)))
        if rest := budget.rest(time.monotonic()):
            await asyncio.sleep(min(rest, HEARTBEAT_SECONDS))
        elif visit.outdated:
            first = asyncio.FIRST_COMPLETED
            await asyncio.wait(visit.outdated, timeout=HEARTBEAT_SECONDS, return_when=first)
        else:
            await asyncio.sleep(HEARTBEAT_SECONDS)


async def _render_again(view: ViewFunction, visit: Visit) -> str:
    visit.outdated.clear()
    page = await render(view, visit, live=True)
    error = visit.error
    visit.error = None
    if isinstance(error, KubeUnavailable):
        raise error
    return page
