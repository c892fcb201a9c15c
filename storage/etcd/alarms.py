"""Tracks the two alarms with which etcd refuses writes.

When its database reaches its size limit, etcd raises the NOSPACE alarm. It then refuses writes from all clients until
space has been freed and the alarm cleared (`space_recovery.py`). Reads and watches keep working.

etcd's only other alarm, CORRUPT, has the same effect. Only an administrator can deal with it, so it is just reported.
"""

import asyncio
import logging
import math
import re
import time
from collections.abc import Callable
from typing import Final

from apis.meta.storage.transaction import TransactionError, Unavailable
from storage.etcd import wire
from storage.etcd.client import Client
from storage.interface import StorageError

WARN_SECONDS: Final = 60.0
"""The minimum interval between log messages while the alarm is active."""
ALARM: Final = "NOSPACE"
CORRUPT: Final = "CORRUPT"
CORRUPTION_GUIDE: Final = 'docs/tasks/etcd.md, "etcd is corrupt"'
_LIMIT_SECONDS: Final = 60.0
_LIMIT_METRIC: Final = re.compile(r"^etcd_server_quota_backend_bytes ([1-9][\d.e+]*)$", re.MULTILINE)

_log = logging.getLogger(__name__)


def has_alarm(status: wire.Message, name: str = ALARM) -> bool:
    """Returns whether a member's status reports an alarm, by default NOSPACE."""
    return any(name in alarm for alarm in status.get("errors", ()))


async def read_limit(client: Client, url: str) -> int:
    """Returns the size limit of the member at `url` in bytes. Raises Unavailable.

    It is read from etcd's metrics, because the status doesn't include it before version 3.6.
    """
    if found := _LIMIT_METRIC.search(await client.metrics(url)):
        return int(float(found[1]))
    raise Unavailable(f"etcd at {url} reports no size limit")


class Alarms:
    """The last known state of etcd's alarms, based on refused writes and on etcd's status."""

    def __init__(self, client: Client, *, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._client = client
        self._monotonic = monotonic
        self._warned_at = 0.0
        self._corruption_logged_at = -math.inf
        self.full = False
        self.is_corrupt = False
        self.database_bytes = 0
        """The size of etcd's database file, or 0 if it isn't known yet."""
        self.used_bytes = 0
        """The part of that file that holds live data and history. etcd reuses the rest."""
        self.limit_bytes = 0
        """The size at which the database is full, or 0 if it isn't known."""

    def raised(self) -> None:
        """Records that etcd is full. Call this when etcd refuses a write for lack of space, or reports the alarm."""
        instant = self._monotonic()
        if not self.full or instant - self._warned_at >= WARN_SECONDS:
            self._warned_at = instant
            _log.error(
                "etcd's database is full: it refuses every write, but reads still work. Unless "
                "it is embedded or the server has --etcd-maintenance, you must compact it and "
                "defragment each member (etcdctl compact REVISION; etcdctl defrag --cluster), and "
                "then disarm the alarm (etcdctl alarm disarm)"
            )
        self.full = True

    def log_corruption(self) -> None:
        """Logs that etcd has raised the alarm CORRUPT, at most once in `WARN_SECONDS`."""
        instant = self._monotonic()
        if instant - self._corruption_logged_at >= WARN_SECONDS:
            self._corruption_logged_at = instant
            _log.error("etcd has raised the alarm CORRUPT, so it refuses every write. See %s", CORRUPTION_GUIDE)

    async def check(self) -> None:
        """Reads the status of one etcd member, and updates the alarm's state from it.

        This works even without a quorum.

        If the request fails, the state is left unchanged.
        """
        try:
            status = await self._client.read("/maintenance/status", b"{}")
        except (TransactionError, StorageError) as error:
            _log.debug("etcd's status is not known: %s", error)
            return
        self.database_bytes = wire.number(status, "dbSize")
        self.used_bytes = wire.number(status, "dbSizeInUse")
        self.limit_bytes = wire.number(status, "dbSizeQuota") or self.limit_bytes
        self.is_corrupt = has_alarm(status, CORRUPT)
        if self.is_corrupt:
            self.log_corruption()
        if has_alarm(status):
            self.raised()
        elif self.full:
            self.full = False
            _log.warning("etcd accepts writes again: its NOSPACE alarm has been disarmed")

    async def follow_limit(self) -> None:
        """Reads the database size limit once a minute, until cancelled."""
        while True:
            try:
                self.limit_bytes = await read_limit(self._client, self._client.urls[0])
            except TransactionError as error:
                _log.debug("etcd's limit is not known: %s", error)
            await asyncio.sleep(_LIMIT_SECONDS)
