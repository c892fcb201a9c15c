"""Keeps the watch cache in sync with etcd.

It lists all keys at one revision, and then applies every later event.

    pending ---- loaded -----> ready ---- run() ends ---> stopped
       ^                         |
       +--- events were lost, ---+
            or etcd was restored

In the *pending* state, the cache contains nothing that may be served. In the *ready* state, it contains the
data as of `cache.revision`, which may be out of date while etcd is unreachable. In the *stopped* state, it is
no longer updated.

If the event stream is interrupted, the reaction depends on the cause:

* *The stream is silent.* A watch can die silently, so the reflector checks etcd's revision and resumes.
* *The stream raises Expired.* Events were lost to compaction, or etcd was restored. The cache is reloaded,
  and all client watches end with Expired.
* *etcd's revision is older than the cache's.* etcd was restored, which is handled in the same way.
* *A value is unreadable.* No event may be skipped, so the cache stays *pending* until the value has been
  corrected. Client watches end, so that the clients move to other replicas.
* *etcd contains another store.* This is handled like an unreadable value.
* *Any other error occurs, or the stream ends.* The reflector backs off, checks etcd's revision and resumes.
"""

import asyncio
import logging
import math
from collections.abc import AsyncGenerator, Callable, Sequence
from dataclasses import dataclass
from enum import StrEnum

from apis.meta.backoff import Backoff
from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TransactionError
from storage.cache.fanout import Fanout
from storage.cache.watch_cache import SnapshotBuilder, WatchCache
from storage.interface import Backend, Expired, RawEvent, StorageError, TooLargeResourceVersion
from storage.paging import MAX_PAGE_KEYS, read_pages
from storage.restore_detection import check_revision

_log = logging.getLogger(__name__)


class ReflectorState(StrEnum):
    PENDING = "pending"
    READY = "ready"
    STOPPED = "stopped"


@dataclass(frozen=True, slots=True)
class ReflectorSettings:
    """Batch sizes and timeouts for the reflector.

    * `page_keys` is the maximum number of keys per request during the initial list.
    * `slice_events` and `slice_bytes` limit how much the reflector applies before it yields to other tasks.
      Client watches need that time to drain their queues.
    * `silence_seconds` is how long the etcd watch may be silent before it is checked.
    * `first_delay_seconds` and `longest_delay_seconds` are the bounds of the backoff after failures.
    """

    page_keys: int = MAX_PAGE_KEYS
    slice_events: int = 200
    slice_bytes: int = 512 * 1024
    silence_seconds: float = 30.0
    first_delay_seconds: float = 0.05
    longest_delay_seconds: float = 2.0


class Reflector:
    """Follows the changes in etcd, and passes them to `cache` and `fanout`. It only works while `run` is running."""

    def __init__(
        self,
        backend: Backend,
        cache: WatchCache,
        fanout: Fanout,
        *,
        jitter: Callable[[], float],
        settings: ReflectorSettings | None = None,
        on_applied: Callable[[], None] = lambda: None,
        on_reloaded: Callable[[], None] = lambda: None,
    ) -> None:
        """Creates the reflector without starting it.

        `jitter` must return a number in [0, 1). `on_applied` is called after every revision.

        `on_reloaded` is called just before the cache's contents are replaced. The callback should discard any
        remembered data from earlier revisions, because etcd may have been restored since then.
        """
        self._backend = backend
        self._cache = cache
        self._fanout = fanout
        self._settings = settings or ReflectorSettings()
        self._backoff = Backoff(self._settings.first_delay_seconds, self._settings.longest_delay_seconds, jitter=jitter)
        self._on_applied = on_applied
        self._on_reloaded = on_reloaded
        self._watchdog: asyncio.Timeout | None = None
        self._waiting: dict[asyncio.Future[bool], int] = {}
        self._must_load = True
        self._reloaded_at = -math.inf
        self.state = ReflectorState.PENDING
        self.loads = 0
        """The number of times that the cache was loaded, including the first time."""
        self.filled = asyncio.Event()
        """An event that is set when the cache becomes ready for the first time."""
        self.fault = ""
        """The error message while etcd's contents prevent the cache from loading, and otherwise an empty string."""

    @property
    def synced(self) -> bool:
        return self.state is ReflectorState.READY

    @property
    def is_reloading(self) -> bool:
        """Whether the cache's contents are about to be replaced. They may be from before a restore of etcd."""
        return self.loads > 0 and self._must_load

    def has_reloaded(self, seconds: float) -> bool:
        """Returns whether the cache is being reloaded, or was reloaded in the last `seconds`.

        This happens after a restore of etcd, for example. The initial load doesn't count.
        """
        return self.is_reloading or asyncio.get_running_loop().time() < self._reloaded_at + seconds

    async def run(self) -> None:
        """Loads the cache and follows etcd's events until cancelled."""
        try:
            while True:
                try:
                    if await self._session():
                        continue
                except (Expired, TooLargeResourceVersion) as error:
                    _log.warning("reloading the watch cache: %s", error)
                    self._invalidate()
                except StorageError as error:
                    _log.log(
                        logging.DEBUG if self.fault else logging.ERROR,
                        "cannot load or update the watch cache: %s",
                        error,
                    )
                    self._invalidate()
                    self.fault = str(error)
                    self._fanout.stop(self.fault)
                except TransactionError as error:
                    _log.log(
                        logging.DEBUG if self._backoff.failures else logging.WARNING, "cannot watch etcd: %s", error
                    )
                await asyncio.sleep(self._backoff.next())
        finally:
            self.state = ReflectorState.STOPPED
            self._fanout.stop()
            for waiting in self._waiting:
                if not waiting.done():
                    waiting.set_result(False)

    def force_relist(self) -> None:
        """Makes the reflector load the cache again, because etcd was restored."""
        self._must_load = True
        if self._watchdog is not None and not self._watchdog.expired():
            self._watchdog.reschedule(asyncio.get_running_loop().time())

    async def wait_for_revision(self, revision: int, timeout_seconds: float) -> bool:
        """Waits until the cache is loaded and has reached `revision`. Returns False on timeout."""
        if self.synced and self._cache.revision >= revision:
            return True
        if self.state is ReflectorState.STOPPED or timeout_seconds <= 0:
            return False
        waiting: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        self._waiting[waiting] = revision
        try:
            await asyncio.wait((waiting,), timeout=timeout_seconds)
            return waiting.done() and waiting.result()
        finally:
            del self._waiting[waiting]

    async def wait_until_synced(self, timeout_seconds: float) -> bool:
        return await self.wait_for_revision(0, timeout_seconds)

    async def _session(self) -> bool:
        """Runs one etcd watch, and applies its events until it ends.

        First it loads the cache if necessary. If no load is needed, it checks that etcd wasn't restored.
        Returns True if the next watch should start immediately, without a backoff.
        """
        if not self._must_load:
            check_revision(self._cache.revision, await self._backend.current_revision())
        # `force_relist` may have been called during the check.
        if self._must_load:
            await self._load()
        return await self._follow()

    def _invalidate(self) -> None:
        self._must_load = True
        self.state = ReflectorState.PENDING

    async def _load(self) -> None:
        """Loads etcd's current state into the cache. Earlier events are read on demand (see `replay`)."""
        revision = await self._backend.current_revision()
        snapshot = self._cache.new_snapshot()
        max_keys = self._settings.page_keys
        async for records in read_pages(self._backend, "", revision=revision, end_before=UNCACHED, max_keys=max_keys):
            await self._add(snapshot, records)
        self._fanout.expire_all()
        self._on_reloaded()
        self._cache.replace(revision, snapshot)
        if self.loads:
            self._reloaded_at = asyncio.get_running_loop().time()
        self.loads += 1
        self._must_load = False
        self._advanced()

    async def _add(self, snapshot: SnapshotBuilder, records: Sequence[Record]) -> None:
        size = 0
        for record in records:
            snapshot.add((record,))
            size += len(record.body)
            if size >= self._settings.slice_bytes:
                size = 0
                await asyncio.sleep(0)

    async def _follow(self) -> bool:
        """Applies events from the etcd watch until the watch ends or has been silent for too long.

        Returns True after a silence, and False if the watch ended.
        """
        monotonic = asyncio.get_running_loop().time
        silence_seconds = self._settings.silence_seconds
        stream = self._backend.events(self._cache.revision)
        try:
            async with asyncio.timeout(silence_seconds) as self._watchdog:
                renewed = monotonic()
                applied = 0
                size = 0
                async for revision, raw_events in stream:
                    self._apply(revision, raw_events)
                    applied += len(raw_events)
                    size += sum(len(raw.record.body) for raw in raw_events if raw.record)
                    if applied >= self._settings.slice_events or size >= self._settings.slice_bytes:
                        applied = 0
                        size = 0
                        await asyncio.sleep(0)
                    # Resetting the timer for every revision would be costly, and must not undo
                    # `force_relist`.
                    if monotonic() > renewed + silence_seconds / 4 and not self._must_load:
                        renewed = monotonic()
                        self._watchdog.reschedule(renewed + silence_seconds)
        except TimeoutError:
            return self._watchdog is not None and self._watchdog.expired()
        finally:
            self._watchdog = None
            if isinstance(stream, AsyncGenerator):
                await stream.aclose()
        return False

    def _apply(self, revision: int, raw_events: Sequence[RawEvent]) -> None:
        """Applies and publishes a revision synchronously, so that no other task can see an intermediate state."""
        self._backoff.reset()
        self._fanout.publish(self._cache.apply(revision, raw_events))
        self._advanced()

    def _advanced(self) -> None:
        reached = self._cache.revision
        if self.state is ReflectorState.PENDING:
            self.state = ReflectorState.READY
            self.filled.set()
            self.fault = ""
        self._on_applied()
        for waiting, revision in self._waiting.items():
            if revision <= reached and not waiting.done():
                waiting.set_result(True)
