"""Tells the server which Meters this replica is watching the objects of.

Every replica sends its own heartbeats, so losing one replica interrupts nothing. They run in a task of their own, so
a slow write of a claim or of the status doesn't delay them.
"""

import asyncio
from collections.abc import Callable, Set
from contextlib import suppress
from typing import Final, NoReturn

from apis.garden.v1beta1.heartbeat import INTERVAL_SECONDS, KIND, SUBRESOURCE
from apis.group import GARDEN_V1BETA1
from quotaapi.kube.controller_loop import Again, ControllerLoop
from quotaapi.kube.errors import KubeError, Refused
from quotaapi.meter.context import MeterContext

_CHECK_SECONDS: Final = 0.5
_LONGEST_RETRY_SECONDS: Final = 5.0


class Heartbeats:
    """Sends heartbeats for the Meters that `working` returns. A Meter that starts to work is reported at once.

    `heard` names the Meters for which the server has accepted the latest heartbeat that was due.
    """

    def __init__(self, context: MeterContext, working: Callable[[], Set[str]]) -> None:
        self._context = context
        self._working = working
        self._due_at = 0.0
        self.heard: set[str] = set()

    async def run(self) -> NoReturn:
        loop: ControllerLoop[str] = ControllerLoop(
            "heartbeat",
            self._send,
            expected=(KubeError,),
            longest_retry_seconds=_LONGEST_RETRY_SECONDS,
        )
        loop.add(self._context.settings.cluster)
        await loop.run()

    async def _send(self, _cluster: str) -> Again:
        instant = asyncio.get_running_loop().time()
        working = self._working()
        self.heard.intersection_update(working if instant < self._due_at else ())
        if working == self.heard:
            return _CHECK_SECONDS
        context = self._context
        # A watch takes a minute to notice that its cluster is unreachable. Even a refusal shows that it isn't.
        with suppress(Refused):
            await context.cluster.request("GET", "/version")
        body = {"apiVersion": str(GARDEN_V1BETA1), "kind": KIND, "meters": sorted(working)}
        response = await context.server.request("PUT", f"{context.membership.path}/{SUBRESOURCE}", body)
        self.heard.update(response.body["meters"])
        self._due_at = instant + INTERVAL_SECONDS
        return _CHECK_SECONDS
