"""A watch cache that the test feeds with revisions directly, and can subscribe to."""

from collections.abc import Mapping, Sequence

from apis.meta.storage.transaction import Delete, Put, Transaction, Unavailable
from storage.cache.fanout import QUEUE_EVENTS, Fanout
from storage.cache.replay import Replay
from storage.cache.subscription import CacheSubscription
from storage.cache.watch_cache import WINDOW_EVENTS, WatchCache, event_filter
from storage.interface import Event, Predicate
from tests.fakes.memory_backend import MemoryBackend
from tests.storage_kit import EXTRACTS, SHOOTS, a_put, shoot_key

X = shoot_key("x", "garden-a")


class FedCache:
    """A watch cache that is set up as in `storage.stack`, but without a reflector. It starts at revision 1."""

    def __init__(
        self, *, queue_events: int = QUEUE_EVENTS, window_events: int = WINDOW_EVENTS
    ) -> None:
        self.backend = MemoryBackend()
        self.cache = WatchCache(EXTRACTS, window=window_events)
        self.cache.load(1, ())
        self.fanout = Fanout(self.cache, queue_events=queue_events)
        self.synced = True
        self._replay = Replay(self.backend, EXTRACTS)

    def write(self, *writes: Put | Delete) -> Sequence[Event]:
        """Applies the writes as one revision, and returns the resulting events."""
        self.backend.write(Transaction({}, writes))
        events = self.cache.apply(*self.backend._history[-1])
        self.fanout.publish(events)
        return events

    def events(self, number: int = 1, *, labels: Mapping[str, str] | None = None) -> None:
        """Applies `number` revisions, each of which changes one Shoot."""
        for _ in range(number):
            self.write(a_put(X, labels=labels))

    def subscribe(
        self, prefix: str = SHOOTS, since: int | None = None, predicate: Predicate | None = None
    ) -> CacheSubscription:
        return CacheSubscription(
            cache=self.cache,
            fanout=self.fanout,
            replay=self._replay,
            prefix=prefix,
            since=self.cache.version if since is None else since,
            wanted=event_filter(predicate),
            check_synced=self._check_synced,
        )

    def rebuild(self) -> None:
        """Simulates restoring etcd from a backup. Revisions from 2 onwards are reused with different content."""
        self.fanout.expire_all()
        self._replay.forget()
        self.backend = MemoryBackend()
        self.cache.load(1, ())

    def stop(self) -> None:
        self.synced = False
        self.fanout.stop()

    def _check_synced(self) -> None:
        if not self.synced:
            raise Unavailable("the watch cache has stopped")
