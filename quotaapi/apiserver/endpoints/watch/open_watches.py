"""The state that the open watches of a server share: lifetimes, encoded lines, metrics, and their end at shutdown."""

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
"""The part of their interval over which bookmarks are spread."""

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
    buckets=[1024 * 2**n for n in range(8)],
)
_INIT_EVENTS = metrics.counter(
    "apiserver_init_events_total",
    "Number of objects sent to watches as their initial state.",
    ("group", "resource"),
)


class EventCounts:
    """Counts the events that watches of one resource are sent."""

    def __init__(self, group: str, version: str, plural: str) -> None:
        self.initial = _INIT_EVENTS.labels(group, plural)
        self._events = _EVENTS.labels(group, version, plural)
        self._sizes = _SIZES.labels(group, version, plural)

    def sent(self, events: int, total_bytes: int) -> None:
        """Counts one or more events that are written together."""
        self._events.inc(events)
        self._sizes.observe(total_bytes / events)


class OpenWatches:
    """The open watches of a server.

    Each waits for events inside `interruptible`, so that `end` can wake it: shutdown must not wait for watches.
    """

    def __init__(
        self,
        random: Random,
        *,
        min_request_timeout_seconds: float = 1800.0,
        bookmark_seconds: float = 60.0,
    ) -> None:
        """Takes a source of randomness, which spreads the ends and bookmarks of many watches."""
        self._random = random
        self._min_request_timeout_seconds = min_request_timeout_seconds
        self._bookmark_seconds = bookmark_seconds
        self._waiting: set[asyncio.Timeout] = set()
        self._ended = False
        self.open = 0
        self.lines = LineCache()
        self._counts = cache(EventCounts)

    def counts(self, resource: Resource) -> EventCounts:
        """Returns the metrics of a resource's watches."""
        return self._counts(resource.group, resource.version, resource.plural)

    def end(self) -> None:
        """Wakes every waiting watch with a TimeoutError. Later ones do not wait at all."""
        self._ended = True
        instant = asyncio.get_running_loop().time()
        for timeout in self._waiting:
            timeout.reschedule(instant)

    @contextmanager
    def counted(self) -> Iterator[None]:
        """Counts a watch as open."""
        self.open += 1
        try:
            yield
        finally:
            self.open -= 1

    def lifetime_seconds(self, requested: int) -> float:
        """Returns how long a watch lasts, given the client's `timeoutSeconds` or 0."""
        return float(requested) or self._min_request_timeout_seconds * (1 + self._random.random())

    def bookmark_interval_seconds(self) -> float:
        return self._bookmark_seconds * (1 - _JITTER * self._random.random())

    @asynccontextmanager
    async def interruptible(self) -> AsyncIterator[None]:
        """Raises TimeoutError out of the block when the server ends."""
        async with asyncio.timeout(0 if self._ended else None) as timeout:
            self._waiting.add(timeout)
            try:
                yield
            finally:
                self._waiting.discard(timeout)
