"""The server-sent events of an open page. Their data is a JSON string.

page      the whole page, when it has changed
current   nothing has changed, and the API server has just answered
problem   why there are no updates; the stream ends, and the browser connects again
expired   the token that was entered is no longer valid; the browser loads the page again, and gets the form

A browser that hears nothing marks the page as out of date. That covers a slow API server, too.
"""

import asyncio
import time
from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing, contextmanager, suppress
from typing import Final

from aiohttp import web

from apis.meta.encoding import codec
from quotaapi.console.calls import GROUP_PATH
from quotaapi.console.page.rendering import render
from quotaapi.console.page.visit import ViewFunction, Visit
from quotaapi.console.page.visitors import Visitor
from quotaapi.kube.errors import KubeError, KubeUnavailable

EVENT_STREAM: Final = "text/event-stream"
HEARTBEAT_SECONDS: Final = 2.0
PAUSE_SECONDS: Final = 0.25
"""The minimum time between two updates of a page."""
WRITE_SECONDS: Final = 30.0
MAX_STREAMS: Final = 500
MAX_STREAMS_PER_VISITOR: Final = 12


class StreamLimit:
    """Limits the number of open streams, because each one keeps calling the API and rendering pages."""

    def __init__(self) -> None:
        self._open: list[Visitor] = []

    @contextmanager
    def slot(self, visitor: Visitor) -> Iterator[None]:
        """Holds a slot for the block. Raises 429 if none is free; the browser then tries again."""
        if len(self._open) >= MAX_STREAMS or self._open.count(visitor) >= MAX_STREAMS_PER_VISITOR:
            raise web.HTTPTooManyRequests(text="Too many tabs are open. Close some of them.")
        self._open.append(visitor)
        try:
            yield
        finally:
            self._open.remove(visitor)


async def stream(view: ViewFunction, visit: Visit) -> web.StreamResponse:
    # nginx would otherwise hold events back.
    response = web.StreamResponse(headers={"Content-Type": EVENT_STREAM, "X-Accel-Buffering": "no"})
    with suppress(ConnectionError, TimeoutError):  # the browser has gone
        await response.prepare(visit.request)
        async with aclosing(_events(view, visit)) as events:
            async for event, text in events:
                async with asyncio.timeout(WRITE_SECONDS):
                    await response.write(b"event: %s\ndata: %s\n\n" % (event, codec.encode(text)))
    return response


async def _events(view: ViewFunction, visit: Visit) -> AsyncGenerator[tuple[bytes, str], None]:
    shown = page = ""
    while True:
        started = time.monotonic()
        try:
            # A silent watch does not prove that the server is there.
            await visit.call("GET", GROUP_PATH)
            if not visit.outdated or any(task.done() for task in visit.outdated):
                page = await _render_again(view, visit)
        except KubeError as error:
            if error.status == 401 and visit.visitor.has_signed_in:
                yield b"expired", ""
                return
            unavailable = "The API server is unavailable. Trying again…"
            yield b"problem", "Please sign in again." if error.status == 401 else unavailable
            return
        yield (b"current", "") if page == shown else (b"page", page)
        shown = page
        # With constant changes, a page of long lists must not keep the API server busy all the time.
        await asyncio.sleep(max(PAUSE_SECONDS, min(time.monotonic() - started, HEARTBEAT_SECONDS)))
        if visit.outdated:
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
