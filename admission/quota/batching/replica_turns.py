"""Makes replicas that write the same ledger take turns.

Retries alone are unfair. The winner of a race starts its next transaction at once, while the loser first has to find
out what happened. So the loser tends to lose again, until its requests time out. Each failed transaction also delays
those of other teams that were sent to etcd with it.

A replica that has lost a race therefore treats the ledger as *contended*. After each commit, it keeps the ledger locked
until its watch delivers another replica's write. Its own requests accumulate in the meantime, and their batch starts
from the new value, while the other replica waits in the same way. If no write arrives twice in a row, the ledger is no
longer contended. A single replica never loses a race, so it never waits.

A replica that wins every race doesn't know that there is one. So a batch that has kept losing for `_ASK_SECONDS` stores
its keys in the record `TURN_WANTED`. A replica that commits one of those ledgers then offers a turn as well.

Turns only save time. Exactness depends on the guards of the transactions alone.
"""

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from cachetools import LRUCache

from apis.meta.encoding import codec
from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.transaction import Put, Transaction, TransactionError
from apis.meta.storage.transactor import Transactor

TURN_WANTED: Final = INTERNAL + "turn-wanted"

_ASK_SECONDS: Final = 0.25
"""How long a batch loses before it asks for a turn or asks again, and the least time that this turn is kept open."""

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
        self._asked_at = 0.0
        self._handled_revision = 0
        """The last revision of `TURN_WANTED` that this replica has written or answered."""

    def mark_contended(self, keys: Iterable[str]) -> None:
        """Records that another replica is writing these keys."""
        self._turns_to_offer.update(dict.fromkeys(keys, _UNUSED_TURNS))

    async def ask(self, keys: Iterable[str], losing_since: float) -> None:
        """Asks for a turn on these keys, if a batch has been losing for long enough. The time is the event loop's."""
        instant = asyncio.get_running_loop().time()
        stored = self._transactor.known(TURN_WANTED)
        if stored is None or instant < max(losing_since, self._asked_at) + _ASK_SECONDS:
            return
        self._asked_at = instant
        request = Put(TURN_WANTED, codec.encode({"keys": sorted(keys)}))
        with suppress(TransactionError):  # The batch goes on either way, and asks again if it has to.
            committed = await self._transactor.commit(Transaction({TURN_WANTED: stored.mod_revision}, [request]))
            self._handled_revision = committed.revision

    async def offer(self, written: Mapping[str, int], commit_seconds: float) -> None:
        """Waits a limited time for another replica to write one of the contended ledgers, if there are any.

        `written` has the revision of each ledger that the caller has just stored, and still has locked.
        """
        wanted = self._take_wanted(written)
        self.mark_contended(wanted)
        contended = [key for key in written if self._turns_to_offer.get(key)]
        if not contended:
            return
        for key in contended:
            self._turns_to_offer[key] -= 1
        clock = asyncio.get_running_loop().time
        seconds = min(_COMMITS_PER_TURN * commit_seconds, _MAX_TURN_SECONDS)
        if wanted:
            seconds = max(seconds, _ASK_SECONDS)
        deadline = clock() + seconds
        while clock() < deadline:
            await asyncio.sleep(max(seconds / _POLLS_PER_TURN, _MIN_POLL_SECONDS))
            if changed := [key for key in contended if self._has_changed(key, written[key])]:
                self.mark_contended(changed)
                return

    def _take_wanted(self, written: Mapping[str, int]) -> set[str]:
        """Returns the written ledgers that another replica has asked for. Each request is only answered once."""
        stored = self._transactor.known(TURN_WANTED)
        if stored is None or stored.record is None or stored.mod_revision == self._handled_revision:
            return set()
        wanted = set(written).intersection(codec.decode_leniently(stored.record.body)["keys"])
        if wanted:
            self._handled_revision = stored.mod_revision
        return wanted

    def _has_changed(self, key: str, revision: int) -> bool:
        snapshot = self._transactor.known(key)
        return snapshot is not None and snapshot.mod_revision != revision
