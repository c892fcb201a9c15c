"""Detects that etcd was restored from a backup. Every such check is here (decision 16).

A restored etcd hands out the same revisions again, with other contents. There are three signs:

1. *Another cluster ID.* But `etcdctl snapshot restore` computes the ID from the peers' addresses, so it
   may stay the same.
2. *An older revision* than one that was seen before, from a linearizable read. But while other replicas
   write, etcd soon passes every revision that this process has seen.
3. *Another write ID* for a key and revision. Each value has the random ID of the Txn that stored it, so
   two histories that agree on one write also agree on everything before it. Therefore each Txn
   compares the write ID of its newest guard, and a watch that resumes first checks the last write that
   the cache has received.

In each case the watch cache has to be loaded again. The checks of watches raise Expired, to which the
reflector reacts by itself. The checks of reads and commits call `RestoreDetector.on_restore`.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final, NamedTuple

from cachetools import FIFOCache

from storage.interface import Expired

RESTORED: Final = "etcd's history has changed: it was restored"

_MAX_KEYS: Final = 20_000
"""About 450 bytes each."""


class SeenWrite(NamedTuple):
    """The write that gave a key its value. An absent key has revision 0 and an empty ID."""

    key: str
    revision: int
    write_id: bytes


ReadWriteId = Callable[[str, int], Awaitable[bytes]]
"""Returns the write ID that a key had at a revision; empty if the key or the revision does not exist.
Raises Expired if the revision is compacted."""


def check_cluster(seen: str, answering: str) -> None:
    """Raises Expired if the cluster that answers is not the one that was seen before."""
    if seen and answering != seen:
        raise Expired(f"another etcd cluster answers: {answering}, not {seen}")


def check_revision(seen: int, current: int) -> None:
    """Raises Expired if `current`, from a linearizable read, is older than a revision seen before it."""
    if current < seen:
        raise Expired(f"etcd is at revision {current}, before {seen}")


class RestoreDetector:
    """Remembers recent writes, and compares etcd's answers with what was seen before."""

    def __init__(self) -> None:
        self.on_restore: Callable[[], None] = lambda: None
        self._writes: FIFOCache[str, SeenWrite] = FIFOCache(_MAX_KEYS)
        self._last_cached: SeenWrite | None = None

    def learn(self, write: SeenWrite, *, is_cached: bool = False) -> None:
        """Remembers a write that was read or made. `is_cached`: it goes into the watch cache."""
        if write.write_id:
            self._writes[write.key] = write
        if is_cached and (self._last_cached is None or write.revision > self._last_cached.revision):
            self._last_cached = write

    def begin_load(self) -> None:
        """Forgets the cache's last write, because the cache is about to be loaded."""
        self._last_cached = None

    def newest_write(self, guards: Mapping[str, int]) -> SeenWrite | None:
        """Returns the write that a Txn should compare: the newest known one among its guards."""
        known = (self._writes.get(key) for key in guards)
        guarded = (write for write in known if write and write.revision == guards[write.key])
        return max(guarded, key=lambda write: write.revision, default=None)

    def read_shows_restore(self, seen: int, current: int) -> bool:
        """Reports whether `current`, from a linearizable read, is older than a revision seen before it."""
        return self._report(current < seen)

    def guards_show_restore(
        self,
        guards: Mapping[str, int],
        compared: SeenWrite | None,
        found: Mapping[str, SeenWrite],
        current: int,
    ) -> bool:
        """Reports whether a Txn's compares failed because of a restore.

        `compared`: its `newest_write`. `found`: its guarded keys, as read at revision `current`.
        """
        went_back = any(at > current or 0 < found[key].revision < at for key, at in guards.items())
        if went_back or compared is None:
            return self._report(went_back)
        write = found[compared.key]
        return self._report(write.revision == compared.revision and write != compared)

    async def check_resume(self, after_revision: int, read: ReadWriteId) -> None:
        """Checks the cache's last write before its watch resumes. Raises Expired and Unavailable."""
        if self._last_cached is not None and self._last_cached.revision > after_revision:
            self._last_cached = None  # the watch starts earlier, and delivers its own last write
        try:
            await self.check_history(read)
        except Expired:
            self._last_cached = None
            raise

    async def check_history(self, read: ReadWriteId) -> None:
        """Raises Expired if etcd does not have the cache's last write, and Unavailable."""
        write = self._last_cached
        if write is None:
            return
        try:
            write_id = await read(write.key, write.revision)
        except Expired:
            return  # compacted: the watch itself finds out whether it starts too late
        if write_id != write.write_id:
            raise Expired(f"revision {write.revision} has other contents: etcd was restored")

    def _report(self, is_restored: bool) -> bool:
        if is_restored:
            self.on_restore()
        return is_restored
