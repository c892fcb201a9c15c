"""A fake cluster that only accepts Events, for tests that use the real EventRecorder."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from typing import Any

from quotaapi.kube.errors import KubeUnavailable, error_of
from quotaapi.kube.events import EventRecorder
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.waiting import until


class EventSink:
    """Collects the Events that a recorder sends.

    `created` lists the object name and the reason of each Event. Set `away` to the number of upcoming
    requests that should get no response.
    """

    def __init__(self, now: datetime) -> None:
        self.now = now
        self.away = 0
        self.asked = 0
        self.status = 201
        self.created: list[tuple[str, str]] = []
        self.pauses: list[float] = []

    async def request(self, _method: str, path: str, body: Mapping[str, Any]) -> None:
        assert path == f"/api/v1/namespaces/{body['metadata']['namespace']}/events"
        self.asked += 1
        if self.away:
            self.away -= 1
            raise KubeUnavailable("no response")
        self.created.append((body["involvedObject"]["name"], body["reason"]))
        if self.status != 201:
            raise error_of(KubeResponse(self.status, {}))

    async def _sleep(self, seconds: float) -> None:
        self.pauses.append(seconds)
        self.now += timedelta(seconds=seconds)
        await asyncio.sleep(0)

    def recorder(self) -> EventRecorder:
        client: Any = self
        return EventRecorder(client, lambda: self.now, monotonic=lambda: 0.0, sleep=self._sleep)

    @asynccontextmanager
    async def running(self, recorder: EventRecorder, creating: int) -> AsyncIterator[None]:
        """Runs the recorder during the block. On exit, waits until a total of `creating` Events have been created."""
        task = asyncio.ensure_future(recorder.run())
        await asyncio.sleep(0)
        try:
            yield
            await until(lambda: len(self.created) >= creating)
        finally:
            task.cancel()
            await asyncio.wait([task])
