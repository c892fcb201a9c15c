"""A clock for the server that doesn't follow a jump of its node's clock.

Spending is a rate multiplied by the time that has passed, and a ledger's time never goes back. So a wall clock that
is 20 days ahead for a moment would bill 20 days at once, and then nothing until those days have really passed.

This clock therefore advances with the monotonic clock, and is set to the wall clock whenever the `Date` header of
kube-apiserver agrees with that.

Being behind is just as harmful, because a new pod is then billed from a time before it existed. That happens when a
machine sleeps, which stops its monotonic clock. So after a jump, changes wait for a new comparison (see `settle`).

At startup, there is no earlier time to carry on from. If the two sources disagree, one that is before the newest time
in the store must be wrong. If that doesn't decide it, the clock starts at the earlier one, because a ledger's time
can't be taken back. If both are wrong, it starts at the store's time.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Final, NoReturn

from apis.meta import errors, metrics
from apis.meta.clock import Clock
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeUnavailable, Refused
from quotaapi.kube.kube_api import RETRY_SECONDS

_log = logging.getLogger(__name__)

COMPARE_SECONDS: Final = 5.0
SETTLE_SECONDS: Final = 3.0
"""How long a change waits for a comparison."""

_TOLERANCE: Final = timedelta(seconds=10)

_DISAGREEMENTS: Final = metrics.counter(
    "quotaapi_clock_disagreements_total",
    "Number of checks in which the node's clock was more than 10 seconds away from kube-apiserver's.",
)

NewestTime = Callable[[], datetime | None]
"""Returns the newest time in the store, or None if it contains no time."""


class ClusterClock:
    """Returns the current time when called. It can be trusted once `compared` is set, for which `run` must run."""

    def __init__(self, wall: Clock, monotonic: Callable[[], float]) -> None:
        self._wall = wall
        self._monotonic = monotonic
        self._set(wall())
        self._checked_origin = self._origin
        """The value of `_wall_origin` at the last attempt to compare the clocks."""
        self._is_due = asyncio.Event()
        self._attempted = asyncio.Event()
        self._has_warned = False
        self.compared = asyncio.Event()

    def __call__(self) -> datetime:
        return self._origin + timedelta(seconds=self._monotonic())

    def check(self) -> str:
        """Returns the reason why /readyz should fail, or an empty string."""
        return "" if self.compared.is_set() else "its time has not been read yet"

    async def settle(self) -> None:
        """Waits for a comparison if there has been none yet, or if the wall clock has jumped since the last one.

        If kube-apiserver doesn't respond, the monotonic clock carries on. At startup, a 503 error is raised.
        """
        if self.compared.is_set() and abs(self._wall_origin() - self._checked_origin) <= _TOLERANCE:
            return
        self._attempted.clear()
        self._is_due.set()
        await _wait(self._attempted, SETTLE_SECONDS)
        if not self.compared.is_set():
            raise errors.service_unavailable("this server is still waiting for etcd or kube-apiserver", RETRY_SECONDS)

    async def run(self, cluster: KubeClient, newest_time: NewestTime) -> NoReturn:
        """Keeps comparing the wall clock with kube-apiserver's, until it is cancelled."""
        while True:
            sent = self._monotonic()
            origin = self._wall_origin()
            pause: float = RETRY_SECONDS
            # /readyz reports an outage, and the monotonic clock carries on.
            with suppress(KubeUnavailable):
                date = await _read_date(cluster)
                self.compare(date or self._wall(), newest_time, self._monotonic() - sent)
                pause = COMPARE_SECONDS
            if abs(self._wall_origin() - origin) > _TOLERANCE:
                continue  # The response may be from before the jump.
            self._checked_origin = origin
            self._attempted.set()
            self._is_due.clear()
            await _wait(self._is_due, pause)

    def compare(self, date: datetime, newest_time: NewestTime, age_seconds: float = 0) -> None:
        """Adopts the wall clock if `date` confirms it. That is kube-apiserver's time, up to `age_seconds` ago."""
        wall = self._wall()
        agrees = -_TOLERANCE <= wall - date <= _TOLERANCE + timedelta(seconds=age_seconds)
        if agrees:
            self._set(wall)
        else:
            _DISAGREEMENTS.inc()
            if not self.compared.is_set():
                self._set(_starting_time(wall, date, newest_time()))
            if not self._has_warned:
                _log.warning("this node's time is %s, and kube-apiserver's is %s: using %s", wall, date, self())
        self._has_warned = not agrees
        self.compared.set()

    def _wall_origin(self) -> datetime:
        """Returns the wall clock minus the monotonic clock, which only changes if the wall clock jumps."""
        return self._wall() - timedelta(seconds=self._monotonic())

    def _set(self, now: datetime) -> None:
        self._origin = now - timedelta(seconds=self._monotonic())


def _starting_time(wall: datetime, date: datetime, newest: datetime | None) -> datetime:
    if newest is None:
        return min(wall, date)
    # A correct `Date` can be slightly older than another replica's last change, because it has only whole seconds.
    plausible = [time for time in (wall, date) if time >= newest - _TOLERANCE]
    return max(newest, min(plausible, default=newest))


async def _wait(event: asyncio.Event, seconds: float) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()


async def _read_date(cluster: KubeClient) -> datetime | None:
    """Returns kube-apiserver's time, or None if a proxy has removed the header. Raises KubeUnavailable."""
    try:
        header = (await cluster.request("GET", "/version")).date
    except Refused as refusal:
        header = refusal.date
    try:
        return parsedate_to_datetime(header).astimezone(UTC)
    except ValueError:
        return None
