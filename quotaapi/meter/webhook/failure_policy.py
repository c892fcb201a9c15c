"""Decides which namespaces fail open, and tracks whether the quota server is unavailable.

A request *fails open* if it is admitted when its quotas can't be checked. kube-apiserver makes that decision while the
meter is down, and the meter makes it while the server is down. `open_namespaces` gives both of them the same rule.

During an outage, such a request shouldn't wait for a timeout only to be admitted anyway. But a failed review doesn't
prove an outage, because a tenant can make their own reviews time out. So a failed review only starts a probe, which
reads from the server's etcd. Reviews that fail open skip the server for as long as the probe fails. Reviews that fail
closed always try the server, so a mistaken probe never refuses anything.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, NamedTuple, NoReturn

from apis.garden.v1beta1.metering.meter import FAILURE_POLICY_LABEL, IGNORE
from apis.kubernetes.namespaces import NAME_LABEL
from quotaapi.kube.controller_loop import Again, ControllerLoop
from quotaapi.kube.errors import KubeUnavailable, Refused, TooManyRequests

_log = logging.getLogger(__name__)

PROBE_TIMEOUT_SECONDS: Final = 4.0
_PROBE_PAUSE_SECONDS: Final = 0.5

_NEEDED_TO_WAKE_UP: Final = ("services", "endpoints")
"""Gardener doesn't hibernate a cluster in which a webhook fails closed for these resources in `default`."""


class NamespaceLabel(NamedTuple):
    """A label that selects namespaces."""

    key: str
    value: str

    def selects(self, namespace: str, labels: Mapping[str, str] | None) -> bool:
        """Reports whether a namespace has this label. `labels` is None if only the namespace's name is known."""
        return (labels or {NAME_LABEL: namespace}).get(self.key) == self.value


def open_namespaces(meter: str, *, is_shoot: bool) -> NamespaceLabel | None:
    """Returns the label of the namespaces that fail open regardless of the Meter's policy, or None if none do."""
    if not is_shoot:
        return NamespaceLabel(FAILURE_POLICY_LABEL, IGNORE)
    # A Shoot's tenant can set any label of a namespace, except for the one with its name.
    return NamespaceLabel(NAME_LABEL, "default") if meter in _NEEDED_TO_WAKE_UP else None


class OutageDetector:
    """Probes the quota server after a review has failed, until the server responds.

    `probe` makes a consistent read, or raises KubeError. `outage` says why the latest probe has failed, and is empty
    while the server is believed to be available.
    """

    def __init__(self, probe: Callable[[], Awaitable[object]]) -> None:
        self._probe = probe
        self._loop: ControllerLoop[str] = ControllerLoop("outage-detector", self._check, expected=())
        self.outage = ""

    def suspect(self) -> None:
        """Starts probing, unless an outage is already known."""
        if not self.outage:
            self._loop.add("server")

    async def run(self) -> NoReturn:
        await self._loop.run()

    async def _check(self, _key: str) -> Again:
        outage = await self._failure()
        if outage and not self.outage:
            _log.warning("the quota server is unavailable, so requests that fail open are not checked: %s", outage)
        elif self.outage and not outage:
            _log.info("the quota server is available again")
        self.outage = outage
        return _PROBE_PAUSE_SECONDS if outage else None

    async def _failure(self) -> str:
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_SECONDS):
                await self._probe()
        except Refused, TooManyRequests:
            pass  # A server that refuses or throttles requests is still there.
        except TimeoutError:
            return "the quota server is not responding"
        except KubeUnavailable as error:
            return str(error)
        return ""
