"""Decides whether the watch cache is recent enough to serve a read.

    requested resourceVersion    the cache serves the read if
    none (linearizable)          it reaches etcd's current revision within 100 ms
    not older than a version     it has reached that version (the read waits up to 3 s for a future one)
    0 (any)                      it is loaded

The 100 ms limit matters when etcd is shared with other tenants. Their writes advance etcd's revision, but the
cache only receives events for its own keys, so it may not reach that revision for a long time. The read then
goes to etcd instead.

A list that can use an index waits longer, because etcd would have to send it every object in the range. That would
make a busy replica fall even further behind. It waits about as long as that read would take, and at most 3 s.
"""

from dataclasses import dataclass

from storage.cache.reflector import Reflector
from storage.cache.watch_cache import WatchCache
from storage.interface import Backend, TooLargeResourceVersion
from storage.versioner import list_version, revision_of


@dataclass(frozen=True, slots=True)
class ReadTimeouts:
    """The timeouts for reads that have to wait for the watch cache.

    `catch_up_seconds` is how long a read waits for the cache to reach etcd's current revision.
    `future_seconds` is how long a read waits for a version that etcd itself hasn't reached yet. It also
    limits the wait for the initial load of the cache.
    """

    catch_up_seconds: float = 0.1
    future_seconds: float = 3.0


READ_TIMEOUTS = ReadTimeouts()

SECONDS_PER_OBJECT = 0.0003
"""Roughly how long it takes to read an object from etcd and test it against a selector."""


class Freshness:
    def __init__(self, backend: Backend, cache: WatchCache, reflector: Reflector, timeouts: ReadTimeouts) -> None:
        self._backend = backend
        self._cache = cache
        self._reflector = reflector
        self._timeouts = timeouts

    async def revision_to_read(self, resource_version: int | None, objects: int = 0) -> int | None:
        """Decides whether a read is served from the cache or from etcd.

        Returns None if the cache can serve it. Otherwise returns the revision to read from etcd, where 0
        means the newest. For `objects`, see `catch_up`. Raises TooLargeResourceVersion or Unavailable.
        """
        if not self._reflector.synced:
            return 0
        if resource_version is None:
            known = self._cache.revision
            revision = await self._backend.current_revision()
            if self._backend.restores.read_shows_restore(known, revision):
                return revision
        elif revision_of(resource_version) <= self._cache.revision:
            return None
        else:
            revision = revision_of(resource_version)
            if await self._backend.current_revision() < revision:
                await self.wait_for_future(resource_version)
                return None
        if await self.catch_up(revision, objects):
            return None
        return revision if resource_version is None else 0

    async def catch_up(self, revision: int, objects: int = 0) -> bool:
        """Briefly waits for the cache to reach `revision`, and returns whether it has.

        `objects` is the number of objects that would otherwise have to be read from etcd.
        """
        reading_seconds = min(objects * SECONDS_PER_OBJECT, self._timeouts.future_seconds)
        return await self._reflector.wait_for_revision(revision, max(self._timeouts.catch_up_seconds, reading_seconds))

    async def current_revision(self) -> int:
        """Returns etcd's current revision, after briefly waiting for the cache to catch up. Raises Unavailable."""
        revision = await self._backend.current_revision()
        await self.catch_up(revision)
        return revision

    async def wait_until_synced(self) -> bool:
        """Waits for the cache to be loaded. Returns False if it is not loaded in time."""
        return await self._reflector.wait_until_synced(self._timeouts.future_seconds)

    async def wait_for_future(self, version: int) -> None:
        """Waits for a version that etcd hasn't reached yet. Raises TooLargeResourceVersion on timeout.

        A client can legitimately ask for such a version. It may have received it from a replica that talks to
        another etcd member, or before etcd was restored from a backup.
        """
        if not await self._reflector.wait_for_revision(revision_of(version), self._timeouts.future_seconds):
            raise TooLargeResourceVersion(version, self._cache.version)


def check_reached(resource_version: int | None, revision: int) -> None:
    """Raises TooLargeResourceVersion if data that was read at `revision` is older than `resource_version`."""
    if resource_version and revision < revision_of(resource_version):
        raise TooLargeResourceVersion(resource_version, list_version(revision))
