"""Tracks whether etcd is refusing writes because its database has reached its size limit.

When that happens, etcd raises the NOSPACE alarm and refuses writes from all clients until an operator frees
up space and disarms the alarm. Reads and watches keep working.
"""

import asyncio
import logging
import re
import time
from collections.abc import Callable
from typing import Final

from apis.meta.storage.transaction import TransactionError
from storage.etcd import wire
from storage.etcd.client import Client
from storage.interface import StorageError

WARN_SECONDS: Final = 60.0
"""The minimum interval between log messages while the alarm is active."""
_ALARM = "NOSPACE"
_LIMIT_SECONDS: Final = 60.0
_LIMIT_METRIC: Final = re.compile(r"^etcd_server_quota_backend_bytes (\d[\d.e+]*)$", re.MULTILINE)

_log = logging.getLogger(__name__)


class SpaceAlarm:
    """The last known state of etcd's NOSPACE alarm, based on refused writes and on etcd's status."""

    def __init__(self, client: Client, *, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._client = client
        self._monotonic = monotonic
        self._warned_at = 0.0
        self.full = False
        self.database_bytes = 0
        """The size of etcd's database file, or 0 if it isn't known yet."""
        self.limit_bytes = 0
        """The size at which the database is full, or 0 if it isn't known."""

    def raised(self) -> None:
        """Records that etcd is full. Call this when etcd refuses a write for lack of space, or reports the alarm."""
        instant = self._monotonic()
        if not self.full or instant - self._warned_at >= WARN_SECONDS:
            self._warned_at = instant
            _log.error(
                "etcd's database is full: it refuses every write, but reads still work. To free "
                "up space, compact it and defragment each member (etcdctl compact REVISION; "
                "etcdctl defrag --cluster), or give it a larger --quota-backend-bytes; then "
                "disarm the alarm (etcdctl alarm disarm)"
            )
        self.full = True

    async def check(self) -> None:
        """Reads the status of one etcd member, and updates the alarm's state from it. This works even without
        a quorum.

        If the request fails, the state is left unchanged.
        """
        try:
            status = await self._client.read("/maintenance/status", b"{}")
        except (TransactionError, StorageError) as error:
            _log.debug("etcd's status is not known: %s", error)
            return
        self.database_bytes = wire.number(status, "dbSize")
        self.limit_bytes = wire.number(status, "dbSizeQuota") or self.limit_bytes
        if any(_ALARM in alarm for alarm in status.get("errors", ())):
            self.raised()
        elif self.full:
            self.full = False
            _log.warning("etcd accepts writes again: its NOSPACE alarm has been disarmed")

    async def follow_limit(self) -> None:
        """Reads the database size limit from etcd's metrics once a minute, until cancelled.

        This is needed because etcd's status doesn't include the limit before version 3.6.
        """
        while True:
            try:
                if found := _LIMIT_METRIC.search(await self._client.metrics()):
                    self.limit_bytes = int(float(found[1]))
            except TransactionError as error:
                _log.debug("etcd's limit is not known: %s", error)
            await asyncio.sleep(_LIMIT_SECONDS)
