"""Tells the server that this replica is watching the objects of a Meter.

Every replica sends its own heartbeats, so losing one replica interrupts nothing. They run in a task of their own, so
a slow write of a claim or of the status doesn't delay them.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final, NoReturn

from apis.garden.v1beta1.heartbeat import INTERVAL_SECONDS, KIND, SUBRESOURCE
from apis.group import GARDEN_V1BETA1
from quotaapi.kube.controller_loop import Again, ControllerLoop
from quotaapi.kube.errors import KubeError, Refused
from quotaapi.meter.inventory import Inventory
from quotaapi.meter.keys import METERS

_CHECK_SECONDS: Final = 0.5
_LONGEST_RETRY_SECONDS: Final = 5.0


class Heartbeats:
    """Sends the heartbeats for one Meter while `is_working` returns True.

    `is_heard` says whether the server has accepted the latest heartbeat that was due.
    """

    def __init__(self, inventory: Inventory, is_working: Callable[[], bool]) -> None:
        self._inventory = inventory
        self._is_working = is_working
        self.is_heard = False

    async def run(self) -> NoReturn:
        loop: ControllerLoop[str] = ControllerLoop(
            "heartbeat",
            self._send,
            expected=(KubeError,),
            longest_retry_seconds=_LONGEST_RETRY_SECONDS,
        )
        loop.add(self._inventory.name)
        await loop.run()

    async def _send(self, meter: str) -> Again:
        self.is_heard = False
        if not self._is_working():
            return _CHECK_SECONDS
        context = self._inventory.context
        # A watch takes minutes to notice that its cluster is unreachable. Even a refusal shows that it isn't.
        with suppress(Refused):
            await context.cluster.request("GET", "/version")
        body = {
            "apiVersion": str(GARDEN_V1BETA1),
            "kind": KIND,
            "cluster": context.settings.cluster,
        }
        await context.server.request("PUT", f"{METERS.path()}/{meter}/{SUBRESOURCE}", body)
        self.is_heard = True
        return INTERVAL_SECONDS
