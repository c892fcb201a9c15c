"""Detects that etcd has been restored from a backup. All checks for this are in this module.

A restored etcd issues the same revision numbers again, but with different contents. There are three signs of
a restore:

1. *A different cluster ID.* This sign can be missing, because `etcdctl snapshot restore` computes the ID from
   the peer addresses, which may be unchanged.
2. *An older revision.* A linearizable read returns a revision below one that was seen earlier. This sign is
   short-lived. If other replicas keep writing, etcd soon passes every revision that this process has seen.
3. *A different write ID* for the same key and revision. Each stored value contains a write ID, which includes
   the random ID of the etcd transaction (Txn) that stored it. If etcd still has a write that this process has
   seen, all earlier writes are intact too. So checking one recent write is enough. Each Txn checks one of its
   guarded keys, namely the one that was written most recently. A watch that resumes checks the last write
   that the cache received, and so does a client's watch before its final bookmark.

A deletion has no write ID, but it never comes alone. If a Txn overwrites no cached value, it writes its epoch key (see
`Group.bumps_epoch`). So even a cache that was only just loaded has a write of the newest Txn. Only the keys of expired
leases disappear without a write, and no client watches those.

After a restore, the watch cache has to be reloaded. The checks for etcd's watches raise Expired, which makes the
reflector reload it. The other checks call `RestoreDetector.on_restore`.

A client can also bring the old history with it, in the continue token of a list. So a token has a `HistoryMark`, and
the list expires if etcd has another Txn at the mark's revision.

A restore can only go unnoticed if it fits between two pages of the cache's load, and no request fails. Writes are
still safe then because of their own compares, but reads may be wrong until the replica restarts.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, NamedTuple

from cachetools import FIFOCache

from storage.interface import Expired, HistoryMark

RESTORED: Final = "etcd's history has changed: it was restored"

_MAX_KEYS: Final = 20_000
"""The maximum number of keys whose last write is remembered. Each takes about 450 bytes."""

_MAX_REVISIONS: Final = 5_000
"""The number of revisions whose Txn is remembered. Marks of other revisions are looked up in etcd's history."""

_TXN_ID_BYTES: Final = 16
"""The length of the Txn's ID, which is the last part of a write ID."""


class SeenWrite(NamedTuple):
    """Identifies the write that gave a key its value. For a missing key, the revision is 0 and the ID is empty."""

    key: str
    revision: int
    write_id: bytes


ReadWriteId = Callable[[str, int], Awaitable[bytes]]
"""A function that returns the write ID that a key had at a given revision, where 0 means the newest.

The result is empty if the key or the revision doesn't exist. Raises Expired if the revision has been
compacted.
"""


def _mark(revision: int, write_id: bytes) -> HistoryMark:
    return HistoryMark(revision, write_id[-_TXN_ID_BYTES:].decode())


def check_cluster(seen: str, answering: str) -> None:
    """Raises Expired if the ID of the responding etcd cluster differs from the ID that was seen before."""
    if seen and answering != seen:
        raise Expired(f"another etcd cluster answers: {answering}, not {seen}")


def check_revision(seen: int, current: int) -> None:
    """Raises Expired if etcd's revision has gone backwards. `current` must come from a linearizable read."""
    if current < seen:
        raise Expired(f"etcd is at revision {current}, before {seen}")


class RestoreDetector:
    """Detects a restore of etcd by remembering recent writes and comparing them with etcd's responses."""

    def __init__(self) -> None:
        self.on_restore: Callable[[], None] = lambda: None
        self._writes: FIFOCache[str, SeenWrite] = FIFOCache(_MAX_KEYS)
        self._last_cached: SeenWrite | None = None
        self._write_ids: FIFOCache[int, bytes] = FIFOCache(_MAX_REVISIONS)
        """The ID of one write in each recent revision of the cache's history."""
        self._reading_history = asyncio.Lock()

    def learn(self, write: SeenWrite, *, is_cached: bool = False) -> None:
        """Remembers a write that this process has read or made. Set `is_cached` if it goes into the watch cache."""
        if write.write_id:
            self._writes[write.key] = write
        if is_cached and (self._last_cached is None or write.revision > self._last_cached.revision):
            self._last_cached = write
            self._write_ids[write.revision] = write.write_id

    def forget_cached(self) -> None:
        """Forgets the writes that the cache has received, for example because it is about to be loaded again."""
        self._last_cached = None
        self._write_ids = FIFOCache(_MAX_REVISIONS)

    def newest_write(self, guards: Mapping[str, int]) -> SeenWrite | None:
        """Returns the newest known write to any of the keys in `guards`, or None if none is known.

        `guards` maps keys to the revisions that a transaction requires them to have. The caller makes the
        transaction conditional on the ID of the returned write too. It then fails if etcd was restored and
        has reused the revision for another write.
        """
        known = (self._writes.get(key) for key in guards)
        guarded = (write for write in known if write and write.revision == guards[write.key])
        return max(guarded, key=lambda write: write.revision, default=None)

    def read_shows_restore(self, seen: int, current: int) -> bool:
        """Returns whether etcd's revision has gone backwards, which means that etcd was restored.

        If so, it calls `on_restore`.

        `current` must come from a linearizable read that began after `seen` was observed.
        """
        return self._report(current < seen)

    def guards_show_restore(
        self, guards: Mapping[str, int], compared: SeenWrite | None, found: Mapping[str, SeenWrite], current: int
    ) -> bool:
        """Returns whether a transaction failed because etcd was restored, and calls `on_restore` if it was.

        `guards` maps keys to the revisions that the transaction required. `found` shows the same keys after
        the failure, as read at revision `current`. `compared` is the write whose ID the transaction also
        checked (see `newest_write`).
        """
        went_back = any(at > current or 0 < found[key].revision < at for key, at in guards.items())
        if went_back or compared is None:
            return self._report(went_back)
        write = found[compared.key]
        return self._report(write.revision == compared.revision and write != compared)

    async def check_resume(self, after_revision: int, read: ReadWriteId) -> None:
        """Checks that etcd wasn't restored. Call this before the cache's watch resumes.

        Raises Expired or Unavailable.
        """
        if self._last_cached is not None and self._last_cached.revision > after_revision:
            self.forget_cached()  # the watch starts earlier and will deliver the last write again
        try:
            await self.check_history(read)
        except Expired:
            self.forget_cached()
            raise

    async def check_history(self, read: ReadWriteId) -> None:
        """Checks that etcd wasn't restored, by looking up the cache's most recent write in etcd's history.

        Raises Expired if etcd's history doesn't contain that write, and Unavailable if etcd can't be reached.
        """
        write = self._last_cached
        if write is None:
            return
        try:
            write_id = await read(write.key, write.revision)
        except Expired:
            return  # compacted; the watch itself detects whether its start revision is too old
        if write_id != write.write_id:
            raise Expired(f"revision {write.revision} has other contents: etcd was restored")

    async def confirm_history(self, read: ReadWriteId) -> bool:
        """Reports whether etcd has shown that it still has the cache's most recent write. Raises Unavailable.

        Unlike in `check_history`, a check that can't be made doesn't pass. A restore is reported to `on_restore`.
        """
        write = self._last_cached
        if write is None:
            return False
        try:
            write_id = await read(write.key, write.revision)
        except Expired:
            # Compaction keeps a key's current value. Another value proves nothing, because it may just be newer.
            return await read(write.key, 0) == write.write_id
        # The cache may have been reloaded during the read, and then needs no second reload.
        self._report(write_id != write.write_id and write is self._last_cached)
        return write_id == write.write_id

    def mark(self) -> HistoryMark | None:
        """Returns the mark of the last write that the cache received, if there is one."""
        write = self._last_cached
        return _mark(write.revision, write.write_id) if write else None

    async def check_mark(self, mark: HistoryMark, read: Callable[[int], Awaitable[bytes]]) -> None:
        """Raises Expired unless `mark` belongs to the cache's history. Can also raise Unavailable.

        `read` is like `ReadWriteId`, but returns the ID of any write in a revision.
        """
        known = self._write_ids
        if mark.revision not in known:
            # One at a time, because etcd also sends many of the later revisions.
            async with self._reading_history:
                if mark.revision not in known and (write_id := await read(mark.revision)):
                    known[mark.revision] = write_id
        if _mark(mark.revision, known.get(mark.revision, b"")) != mark:
            raise Expired(RESTORED)

    def _report(self, is_restored: bool) -> bool:
        if is_restored:
            self.on_restore()
        return is_restored
