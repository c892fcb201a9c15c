"""Makes a full etcd accept writes again: compacts it, defragments its members, and clears the NOSPACE alarm.

etcd compares its limit with the size of its database *file*. Compaction frees pages inside that file, and only
defragmentation shrinks it. A member answers no requests while it is being defragmented.

**Replicas cannot take a lock,** because a full etcd grants no lease and stores no key. There may not even be a
leader among them. So every replica works in steps, and derives each step from what the members report:

1. If a member is silent, wait, because another replica may be defragmenting it.
2. If no member's file is too large, clear the alarm. This also covers an administrator who has raised the limit.
3. Otherwise, compact. If that has freed enough, defragment the oversized member with the lowest ID.

Replicas that act at the same time therefore choose the same member, which handles their requests in turn. A replica
that stalls between looking and acting can still make a second member busy. That delays reads, and loses nothing.

**There is no loop.** A defragmented member is no longer too large, and an etcd that is full of live data isn't
defragmented at all. A member that stays silent is left out. When it returns, it raises the alarm again, and is then
the only one to be defragmented.
"""

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from apis.meta.backoff import Backoff
from apis.meta.storage.transaction import TransactionError
from storage.etcd import wire
from storage.etcd.alarms import ALARM, has_alarm, read_limit
from storage.etcd.store import EtcdStore
from storage.interface import StorageError

MAX_FILE_SHARE: Final = 0.9
"""The alarm is cleared once no member's file is larger than this fraction of its limit."""
MAX_LIVE_SHARE: Final = 0.85
"""Defragmentation frees enough if no more than this fraction of the limit is in use."""
SILENCE_SECONDS: Final = 60.0
"""A member that has been silent for this long counts as down rather than busy."""

_STEP_SECONDS: Final = 1.0
_LONGEST_PAUSE_SECONDS: Final = 30.0
_WORK_SECONDS: Final = 600.0
"""The timeout for compacting or defragmenting a whole database."""
_SPARE_REVISIONS: Final = 10
_SETTLING_COMPACTIONS: Final = 3
"""After this many compactions, the bytes in use no longer include the pages that the first one freed."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _Member:
    """The status of one etcd member. The shares are fractions of its size limit."""

    id: int
    url: str
    has_alarm: bool
    file_share: float
    used_share: float


class SpaceRecovery:
    """Recovers from etcd's NOSPACE alarm. The store's client must have one endpoint for each member."""

    def __init__(self, store: EtcdStore, *, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._store = store
        self._client = store.client
        self._monotonic = monotonic
        self._silent_since: dict[str, float] = {}
        self._futile_compactions = 0

    @property
    def full_of_live_data(self) -> bool:
        """Whether etcd is full even without its history, so that it needs a higher limit."""
        return self._futile_compactions > _SETTLING_COMPACTIONS

    async def run(self) -> None:
        """Recovers whenever the alarm is raised, until cancelled. Failures are logged and retried."""
        while True:
            await asyncio.sleep(_STEP_SECONDS)
            if self._store.alarms.full:
                await self._recover()

    async def _recover(self) -> None:
        backoff = Backoff(_STEP_SECONDS, _LONGEST_PAUSE_SECONDS)
        while self._store.alarms.full:
            try:
                await self.step()
                is_stuck = self.full_of_live_data
            except (TransactionError, StorageError) as error:
                _log.warning("cannot free up space in etcd, and will try again: %s", error)
                is_stuck = True
            await asyncio.sleep(backoff.next() if is_stuck else _STEP_SECONDS)
        self._silent_since.clear()
        self._futile_compactions = 0

    async def step(self) -> None:
        """Takes the next step of the recovery, if there is one. Raises TransactionError or StorageError."""
        members = await self._members_if_full()
        if _oversized(members):
            await self._compact()
            members = await self._members_if_full()
        if not members:
            return
        oversized = _oversized(members)
        used_share = max((member.used_share for member in oversized), default=0.0)
        if used_share > MAX_LIVE_SHARE:
            self._count_futile_compaction(used_share)
            return
        self._futile_compactions = 0
        if oversized:
            await self._defragment(min(oversized, key=lambda member: member.id))
        else:
            await self._clear_alarm()

    async def _members_if_full(self) -> Sequence[_Member]:
        """Returns the members that are up. Returns none if there is no alarm, or if a member may be busy."""
        found = await asyncio.gather(*map(self._member, self._client.urls))
        members = [member for member in found if member is not None]
        down_before = self._monotonic() - SILENCE_SECONDS
        if any(since > down_before for since in self._silent_since.values()):
            return ()
        return members if any(member.has_alarm for member in members) else ()

    async def _member(self, url: str) -> _Member | None:
        try:
            limit = await read_limit(self._client, url)
            status = await self._client.call_member(url, "/maintenance/status")
        except TransactionError as error:
            if url not in self._silent_since:
                _log.warning("waiting for an etcd member before freeing up space: %s", error)
                self._silent_since[url] = self._monotonic()
            return None
        self._silent_since.pop(url, None)
        return _Member(
            id=wire.number(status["header"], "member_id"),
            url=url,
            has_alarm=has_alarm(status),
            file_share=wire.number(status, "dbSize") / limit,
            used_share=wire.number(status, "dbSizeInUse") / limit,
        )

    async def _compact(self) -> None:
        """Compacts all but the last few revisions, or one more of those if that has been done.

        etcd only counts freed pages after later changes to its file. A compaction is a change that even a full etcd
        makes, but only once for each revision.
        """
        newest = await self._store.current_revision()
        for revision in range(max(newest - _SPARE_REVISIONS, 1), newest + 1):
            if await self._store.compact(revision, wait_seconds=_WORK_SECONDS):
                _log.info("compacted to revision %d, because etcd is full", revision)
                return

    def _count_futile_compaction(self, used_share: float) -> None:
        was_known = self.full_of_live_data
        self._futile_compactions += 1
        if self.full_of_live_data and not was_known:
            _log.error(
                "live data takes %.0f%% of etcd's size limit, so defragmenting would not help: raise "
                "etcd's --quota-backend-bytes (the Helm value etcd.quotaGiB)",
                100 * used_share,
            )

    async def _defragment(self, member: _Member) -> None:
        _log.warning("defragmenting the etcd member at %s", member.url)
        await self._client.call_member(member.url, "/maintenance/defragment", timeout_seconds=_WORK_SECONDS)

    async def _clear_alarm(self) -> None:
        """Clears NOSPACE for every member that has raised it. Other alarms, such as CORRUPT, stay."""
        active = await self._client.read("/maintenance/alarm", wire.encode({"action": "GET"}))
        for alarm in active.get("alarms", ()):
            if alarm.get("alarm") == ALARM:
                await self._client.call("/maintenance/alarm", wire.encode({"action": "DEACTIVATE", **alarm}))
        await self._store.alarms.check()


def _oversized(members: Sequence[_Member]) -> list[_Member]:
    return [member for member in members if member.file_share > MAX_FILE_SHARE]
