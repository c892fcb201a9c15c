"""Creates core/v1 Events in the cluster, like client-go's EventRecorder.

An event's name is derived from the object, the reason, and the hour in which it happened. If the same event
is reported twice, for example by an old and a new leader, kube-apiserver refuses the second one as a
duplicate. So each object gets at most one event per reason and hour.
"""

import asyncio
import hashlib
import logging
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from cachetools import TTLCache

from apis.meta.backoff import Backoff
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object, valueclass
from quotaapi.kube.errors import Conflict, KubeUnavailable, Refused

if TYPE_CHECKING:  # A stand-alone server does not load the `kubernetes` library.
    from quotaapi.kube.api_client import KubeClient

COMPONENT: Final = "quotaapi"

_OBJECT_NAME_MAX: Final = 230
"""Object names are cut to this length, so that the event's name stays within 253 characters once the digest
is added.
"""


@valueclass
class ClusterEvent:
    """A Kubernetes Event that is waiting to be created.

    `involved` is a reference to the object that it is about.

    If the event can't be created by the time `until`, it is dropped. By default, an object gets only one
    Event per reason and hour. To get more, give each event a different `occurrence` string.
    """

    involved: Object
    reason: str
    message: str
    happened: datetime
    until: datetime
    warning: bool
    occurrence: str = ""

    @property
    def name(self) -> str:
        hour = self.happened.astimezone(UTC).strftime("%Y-%m-%dT%H")
        what = f"{self.involved['uid']} {self.reason} {self.occurrence or hour}"
        digest = hashlib.sha256(what.encode()).hexdigest()[:16]
        return f"{self.involved['name'][:_OBJECT_NAME_MAX].rstrip('-.')}.{digest}"

    def body(self, now: datetime) -> Object:
        """Returns the Event to create."""
        time = format_rfc3339(now)
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": self.name, "namespace": self.involved["namespace"]},
            "involvedObject": self.involved,
            "type": "Warning" if self.warning else "Normal",
            "reason": self.reason,
            "message": self.message,
            "source": {"component": COMPONENT},
            "reportingComponent": COMPONENT,
            "firstTimestamp": time,
            "lastTimestamp": time,
            "count": 1,
        }


def reference_to(obj: Object) -> Object:
    """Returns an ObjectReference to a namespaced object."""
    metadata = obj["metadata"]
    names = ("namespace", "name", "uid", "resourceVersion")
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], **{name: metadata[name] for name in names}}


_log = logging.getLogger(__name__)

QUEUED_EVENTS: Final = 10_000
FULL_QUEUE_SECONDS: Final = 30.0
"""How long to wait before offering an event again if the queue was full."""
KNOWN_EVENTS: Final = 100_000
KNOWN_SECONDS: Final = 3600.0
"""The same event isn't sent again within this time. The cluster would refuse the duplicate anyway."""
FIRST_PAUSE_SECONDS: Final = 1.0
LONGEST_PAUSE_SECONDS: Final = 30.0


class EventRecorder:
    """Creates events one at a time. While the cluster is unavailable, events stay queued until they expire."""

    def __init__(
        self,
        client: KubeClient,
        clock: Callable[[], datetime],
        *,
        monotonic: Callable[[], float],
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._client = client
        self._clock = clock
        self._sleep = sleep
        self._queue: asyncio.Queue[ClusterEvent] = asyncio.Queue(QUEUED_EVENTS)
        self._known: TTLCache[str, None] = TTLCache(KNOWN_EVENTS, KNOWN_SECONDS, monotonic)
        self._backoff = Backoff(FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS)
        self._is_unavailable = False
        self._is_refused = False

    async def run(self) -> None:
        """Creates the queued events until it is cancelled. Run this only while this replica is the leader.

        On cancellation, any events that are still queued are discarded, because the next leader will report
        them.
        """
        try:
            while True:
                event = await self._queue.get()
                while event.until > self._clock() and not await self._create(event):
                    await self._sleep(self._backoff.next())
        finally:
            while not self._queue.empty():
                self._queue.get_nowait()
            self._known.clear()

    def offer(self, event: ClusterEvent) -> bool:
        """Queues an event. Returns False if the queue is full, in which case the caller should try again later."""
        if event.name in self._known:
            return True
        if self._queue.full():
            return False
        self._known[event.name] = None
        self._queue.put_nowait(event)
        return True

    async def record(self, event: ClusterEvent) -> None:
        """Creates an event right away instead of queuing it. If the cluster is unavailable, falls back to `offer`."""
        if event.name in self._known:
            return
        if not self._is_unavailable and await self._create(event):
            self._known[event.name] = None
        else:
            self.offer(event)

    async def _create(self, event: ClusterEvent) -> bool:
        """Tries to create an event.

        Returns False if the cluster is unavailable and the caller should try again.

        An event that the cluster refuses isn't worth retrying, so the result is True in that case.
        """
        path = f"/api/v1/namespaces/{event.involved['namespace']}/events"
        try:
            await self._client.request("POST", path, event.body(self._clock()))
        except KubeUnavailable as error:
            if not self._is_unavailable:
                _log.warning("cannot create events in the cluster, retrying: %s", error)
            self._is_unavailable = True
            return False
        except Conflict:
            pass  # An earlier attempt or a previous leader already created it.
        except Refused as error:
            # This happens, for example, if we lack the permission or the namespace is being deleted.
            level = logging.DEBUG if self._is_refused else logging.WARNING
            _log.log(level, "the cluster refused event %s: %s", event.name, error)
            self._is_refused = True
        self._is_unavailable = False
        self._backoff.reset()
        return True
