"""State shared by all of a server's open watches: their timeouts, the event cache, metrics, and the shutdown signal."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import cache
from random import Random
from typing import Final

from apis.meta import metrics
from apis.meta.resource import Resource
from quotaapi.apiserver.endpoints.watch.encoder import LineCache

_JITTER: Final = 0.25
"""The fraction by which the bookmark interval is randomly shortened, to spread bookmarks out over time."""

_EVENTS = metrics.counter(
    "apiserver_watch_events_total",
    "Number of events sent to watches, counted separately for each watch.",
    ("group", "version", "resource"),
)
_SIZES = metrics.histogram(
    "apiserver_watch_events_sizes",
    "Average size in bytes of the events that were sent to a watch together. kube-apiserver "
    "records each event separately.",
    ("group", "version", "resource"),
    buckets=[1024 * 2**power for power in range(8)],
)
_INIT_EVENTS = metrics.counter(
    "apiserver_init_events_total", "Number of objects sent to watches as their initial state.", ("group", "resource")
)


class EventCounts:
    """Metrics that count the events sent to the watches of one resource."""

    def __init__(self, group: str, version: str, plural: str) -> None:
        self.initial = _INIT_EVENTS.labels(group, plural)
        self._events = _EVENTS.labels(group, version, plural)
        self._sizes = _SIZES.labels(group, version, plural)

    def sent(self, events: int, total_bytes: int) -> None:
        """Counts one or more events that are written together."""
        self._events.inc(events)
        self._sizes.observe(total_bytes / events)


class OpenWatches:
    """Tracks a server's open watches.

    Each watch waits for events inside `interruptible`, so that `end` can wake it up. This way, the server can
    shut down without waiting for the watches to time out.
    """

    def __init__(
        self, random: Random, *, min_request_timeout_seconds: float = 1800.0, bookmark_seconds: float = 60.0
    ) -> None:
        """Creates a tracker with no open watches.

        `random` is used to spread out the timeouts and bookmarks of different watches.
        """
        self._random = random
        self._min_request_timeout_seconds = min_request_timeout_seconds
        self._bookmark_seconds = bookmark_seconds
        self._waiting: dict[asyncio.Timeout, float] = {}
        self._ended = False
        self.open = 0
        self.lines = LineCache()
        self._counts = cache(EventCounts)

    def counts(self, resource: Resource) -> EventCounts:
        """Returns the metrics of a resource's watches."""
        return self._counts(resource.group, resource.version, resource.plural)

    def end(self) -> None:
        """Ends all watches at shutdown.

        Watches that are waiting inside `interruptible` get a TimeoutError now. The others get one as soon as
        they enter it. In both cases, the error is delayed by the block's `after_seconds`.
        """
        self._ended = True
        instant = asyncio.get_running_loop().time()
        for timeout, after_seconds in self._waiting.items():
            timeout.reschedule(instant + after_seconds)

    @contextmanager
    def counted(self) -> Iterator[None]:
        """Counts a watch as open for the duration of the `with` block."""
        self.open += 1
        try:
            yield
        finally:
            self.open -= 1

    def lifetime_seconds(self, requested: int) -> float:
        """Returns how many seconds a watch should last.

        `requested` is the client's `timeoutSeconds`, or 0 if it gave none.
        """
        return float(requested) or self._min_request_timeout_seconds * (1 + self._random.random())

    def bookmark_interval_seconds(self) -> float:
        return self._bookmark_seconds * (1 - _JITTER * self._random.random())

    @asynccontextmanager
    async def interruptible(self, after_seconds: float = 0) -> AsyncIterator[None]:
        """A context manager that interrupts its block with a TimeoutError when the server shuts down."""
        async with asyncio.timeout(after_seconds if self._ended else None) as timeout:
            self._waiting[timeout] = after_seconds
            try:
                yield
            finally:
                del self._waiting[timeout]
