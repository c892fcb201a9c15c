"""Lets a view respond with a CSV file, which is sent in parts if it is large."""

import asyncio
from collections.abc import AsyncIterable, Iterable

from aiohttp import web

from quotaapi.console.exports.csv_export import csv_text

Rows = Iterable[Iterable[object]]


class Download(Exception):
    """Raised by a view to respond with a CSV file instead of a page.

    The file begins with `rows`. If it is too large to keep in memory, `more` yields the other rows in parts.
    """

    def __init__(self, name: str, rows: Rows, more: AsyncIterable[Rows] | None = None) -> None:
        super().__init__(name)
        self._name = name
        self._rows = rows
        self._more = more

    async def send(self, request: web.Request) -> web.StreamResponse:
        """Sends the file. If a part can't be read, the connection breaks, so that the browser reports a failure."""
        first = await _encoded(self._rows)
        response = web.StreamResponse(headers={"Content-Disposition": f'attachment; filename="{self._name}"'})
        response.content_type = "text/csv"
        response.charset = "utf-8"
        await response.prepare(request)
        await response.write(first)
        if self._more is not None:
            async for rows in self._more:
                await response.write(await _encoded(rows))
        return response


async def _encoded(rows: Rows) -> bytes:
    return (await asyncio.to_thread(csv_text, rows)).encode()
