"""Makes replicas that write the same ledger take turns.

Retries alone are unfair. The winner of a race starts its next transaction at once, while the loser first has to find
out what happened. So the loser tends to lose again, until its requests time out. Each failed transaction also delays
those of other teams that were sent to etcd with it.

A replica that has lost a race therefore treats the ledger as *contended*. After each commit, it keeps the ledger locked
until its watch delivers another replica's write. Its own requests accumulate in the meantime, and their batch starts
from the new value, while the other replica waits in the same way. If no write arrives twice in a row, the ledger is no
longer contended. A single replica never loses a race, so it never waits.

Turns only save time. Exactness depends on the guards of the transactions alone.
"""

import asyncio
from collections.abc import Iterable, Mapping
from typing import Final

from cachetools import LRUCache

from apis.meta.storage.transactor import Transactor

_COMMITS_PER_TURN: Final = 4
"""The longest wait, as a multiple of a commit's duration. The other replica may have to fail, read and try again."""

_MAX_TURN_SECONDS: Final = 1.0
"""Locks are held during the wait, so a stalled etcd must not make it long."""

_POLLS_PER_TURN: Final = 16
_MIN_POLL_SECONDS: Final = 0.001  # uvloop rounds shorter timers to zero.
_UNUSED_TURNS: Final = 2
_MAX_CONTENDED: Final = 1000


class Turns:
    """Tracks the contended ledgers of one replica."""

    def __init__(self, transactor: Transactor) -> None:
        self._transactor = transactor
        self._turns_to_offer: LRUCache[str, int] = LRUCache(_MAX_CONTENDED)

    def mark_contended(self, keys: Iterable[str]) -> None:
        """Records that another replica is writing these keys."""
        self._turns_to_offer.update(dict.fromkeys(keys, _UNUSED_TURNS))

    async def offer(self, written: Mapping[str, int], commit_seconds: float) -> None:
        """Waits a limited time for another replica to write one of the contended ledgers, if there are any.

        `written` has the revision of each ledger that the caller has just stored, and still has locked.
        """
        contended = [key for key in written if self._turns_to_offer.get(key)]
        if not contended:
            return
        for key in contended:
            self._turns_to_offer[key] -= 1
        clock = asyncio.get_running_loop().time
        seconds = min(_COMMITS_PER_TURN * commit_seconds, _MAX_TURN_SECONDS)
        deadline = clock() + seconds
        while clock() < deadline:
            await asyncio.sleep(max(seconds / _POLLS_PER_TURN, _MIN_POLL_SECONDS))
            if changed := [key for key in contended if self._has_changed(key, written[key])]:
                self.mark_contended(changed)
                return

    def _has_changed(self, key: str, revision: int) -> bool:
        snapshot = self._transactor.known(key)
        return snapshot is not None and snapshot.mod_revision != revision
