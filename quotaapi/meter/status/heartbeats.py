"""Tells the server which Meters this replica is watching the objects of, and where their claims are delayed.

Every replica sends its own heartbeats, so losing one replica interrupts nothing. They run in a task of their own, so
a slow write of a claim or of the status doesn't delay them.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, NoReturn

from apis.garden.v1beta1.metering.heartbeat import ALL_NAMESPACES, INTERVAL_SECONDS, KIND, SUBRESOURCE
from apis.group import GARDEN_V1BETA1
from apis.meta.values import Object
from quotaapi.kube.controller_loop import Again, ControllerLoop
from quotaapi.kube.errors import KubeError, Refused
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.status.reporter import Reporter

_CHECK_SECONDS: Final = 0.5
_LONGEST_RETRY_SECONDS: Final = 5.0
_DELAYED_INTERVAL_SECONDS: Final = 5.0
"""Heartbeats are more frequent during a delay, so that the wait for the next one doesn't turn it into a gap."""


class Heartbeats:
    """Sends heartbeats for the Meters that `reporters` returns. A Meter that starts to work is reported at once.

    `heard` names the Meters for which the server has accepted the latest heartbeat that was due.
    """

    def __init__(self, context: MeterContext, reporters: Callable[[], Mapping[str, Reporter]]) -> None:
        self._context = context
        self._reporters = reporters
        self._due_at = 0.0
        self.heard: set[str] = set()

    async def run(self) -> NoReturn:
        loop: ControllerLoop[str] = ControllerLoop(
            "heartbeat", self._send, expected=(KubeError,), longest_retry_seconds=_LONGEST_RETRY_SECONDS
        )
        loop.add(self._context.settings.cluster)
        await loop.run()

    async def _send(self, _cluster: str) -> Again:
        instant = asyncio.get_running_loop().time()
        reporters = self._reporters()
        is_due = instant >= self._due_at
        self.heard.intersection_update(() if is_due else _working(reporters))
        if not reporters or (not is_due and _working(reporters) == self.heard):
            return _CHECK_SECONDS
        context = self._context
        # A watch takes a minute to notice that its cluster is unreachable. Even a refusal shows that it isn't.
        with suppress(Refused):
            await context.cluster.request("GET", "/version")
        body = _heartbeat(self._reporters())
        response = await context.server.request("PUT", f"{context.membership.path}/{SUBRESOURCE}", body)
        self.heard.update(response.body["meters"])
        self._due_at = instant + (_DELAYED_INTERVAL_SECONDS if body["delays"] else INTERVAL_SECONDS)
        return _CHECK_SECONDS


def _working(reporters: Mapping[str, Reporter]) -> set[str]:
    return {meter for meter, reporter in reporters.items() if reporter.is_working()}


def _heartbeat(reporters: Mapping[str, Reporter]) -> Object:
    working = _working(reporters)
    delays = []
    for meter, reporter in reporters.items():
        namespaces = [
            {"seconds": seconds} if name == ALL_NAMESPACES else {"name": name, "seconds": seconds}
            for name, seconds in reporter.delays().items()
        ]
        if namespaces or meter not in working:
            delays.append({"meter": meter, "namespaces": namespaces})
    return {"apiVersion": str(GARDEN_V1BETA1), "kind": KIND, "meters": sorted(working), "delays": delays}
