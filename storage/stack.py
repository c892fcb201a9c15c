"""Assembles the watch cache, the reader and the transactor on top of a storage backend."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from apis.meta.storage.transactor import Transactor
from storage.cache.fanout import QUEUE_EVENTS, Fanout
from storage.cache.freshness import READ_TIMEOUTS, ReadTimeouts
from storage.cache.reader import CacheReader
from storage.cache.reflector import Reflector, ReflectorSettings
from storage.cache.replay import Replay
from storage.cache.watch_cache import WINDOW_EVENTS, WatchCache
from storage.cached_transactor import CachedTransactor, Commit
from storage.interface import Backend, Extract, Reader
from storage.uncached_writes import MAX_ENTRIES, UncachedWrites


@dataclass(frozen=True, slots=True)
class CacheLimits:
    """The size limits of the watch cache.

    `window_events` is the number of recent events to keep per resource, and `queue_events` is the number to
    queue per watch. `uncached_writes` limits the number of remembered writes. A write is remembered until the
    cache receives it.
    """

    window_events: int = WINDOW_EVENTS
    queue_events: int = QUEUE_EVENTS
    uncached_writes: int = MAX_ENTRIES


DEFAULT_LIMITS = CacheLimits()
DEFAULT_SETTINGS = ReflectorSettings()


@dataclass(frozen=True, slots=True)
class Stack:
    """The storage components that sit on top of the backend. They work only while `reflector.run()` is running."""

    reader: Reader
    transactor: Transactor
    reflector: Reflector
    cache: WatchCache
    fanout: Fanout
    replay: Replay


def build(
    *,
    backend: Backend,
    commit: Commit,
    max_operations: int,
    extracts: Mapping[str, Extract],
    monotonic: Callable[[], float],
    jitter: Callable[[], float],
    limits: CacheLimits = DEFAULT_LIMITS,
    settings: ReflectorSettings = DEFAULT_SETTINGS,
    timeouts: ReadTimeouts = READ_TIMEOUTS,
) -> Stack:
    """Creates and connects the storage components without starting them.

    `extracts` maps the key prefix of each resource to the function that extracts its objects' `Facts`.
    """
    cache = WatchCache(extracts, window=limits.window_events)
    fanout = Fanout(cache, queue_events=limits.queue_events)

    def cached_revision() -> int:
        return cache.revision

    replay = Replay(backend, extracts)

    def forget() -> None:
        transactor.forget()
        replay.forget()

    uncached_writes = UncachedWrites(cached_revision, limits.uncached_writes)
    reflector = Reflector(
        backend,
        cache,
        fanout,
        jitter=jitter,
        settings=settings,
        on_applied=uncached_writes.drop_passed,
        on_reloaded=forget,
    )
    backend.restores.on_restore = reflector.force_relist
    transactor = CachedTransactor(
        backend=backend,
        commit=commit,
        uncached_writes=uncached_writes,
        cached=cache.record,
        cached_revision=cached_revision,
        synced=lambda: reflector.synced,
        monotonic=monotonic,
        max_operations=max_operations,
    )
    reader = CacheReader(
        backend=backend,
        cache=cache,
        fanout=fanout,
        reflector=reflector,
        replay=replay,
        extracts=extracts,
        timeouts=timeouts,
    )
    return Stack(reader, transactor, reflector, cache, fanout, replay)
