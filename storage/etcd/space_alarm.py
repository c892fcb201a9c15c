"""Tracks whether etcd refuses writes because its database has reached its quota.

etcd then raises the alarm NOSPACE and refuses every client's writes, until an operator makes room
and disarms the alarm. Reads and watches continue.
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
"""The time between two log lines while the alarm lasts."""
_ALARM = "NOSPACE"
_LIMIT_SECONDS: Final = 60.0
_LIMIT_METRIC: Final = re.compile(r"^etcd_server_quota_backend_bytes (\d[\d.e+]*)$", re.MULTILINE)

_log = logging.getLogger(__name__)


class SpaceAlarm:
    """The latest known state of the alarm, learned from refused writes and from etcd's status."""

    def __init__(self, client: Client, *, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._client = client
        self._monotonic = monotonic
        self._warned_at = 0.0
        self.full = False
        self.database_bytes = 0
        """The size of etcd's database file; 0 if not known yet."""
        self.limit_bytes = 0
        """The size at which it is full; 0 if not known."""

    def raised(self) -> None:
        """Records that etcd has refused a write for lack of space, or reports the alarm."""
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
        """Reads the alarms of one etcd member, which needs no consensus. A failure changes nothing."""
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
        """Reads the limit from etcd's metrics once a minute, until cancelled. Before 3.6, its status lacks it."""
        while True:
            try:
                if found := _LIMIT_METRIC.search(await self._client.metrics()):
                    self.limit_bytes = int(float(found[1]))
            except TransactionError as error:
                _log.debug("etcd's limit is not known: %s", error)
            await asyncio.sleep(_LIMIT_SECONDS)
