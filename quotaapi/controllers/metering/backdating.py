"""Lets a starting server stop the spending of silent clusters as of the time when that was due.

If the hub was switched off for a night, no leader was there to do it (`silent_clusters`). But nobody has written a
ledger either, so the night isn't on the bill yet. A starting server can therefore set the ledgers' clock back, and stop
the claims with ordinary writes. It must do so before it serves requests or runs controllers, because the first write at
the present time makes a ledger's night permanent.

**No amount that anyone has seen may change,** and reads leave no trace in the store. So while there are claims to stop,
or soon will be, each server that is serving keeps the time in the record `SERVED` slightly ahead of its clock. It first
does so before it serves. Nothing is backdated to before that time, or to before the newest time in the store. While all
meters send heartbeats, the record isn't written, and a starting server doesn't wait.

**One server does the work.** The starting servers elect a leader in the usual way, and all wait until nothing is left
to backdate. If the leader dies, the next one carries on. After an outage of etcd, the previous leader's lease has to
expire first, which gives the servers that kept running the time to write `SERVED`.

**Serving ends the backdating.** `SERVED` is the fencing token of every backdated write. So a server can give up and
begin to serve, whatever the others are doing. That bills the night for every pod that is left, but waiting keeps new
pods from starting. A server therefore waits while claims are being stopped, up to a limit. Time in which it can't use
etcd doesn't count, because it couldn't serve then either.

**The oldest silence comes first,** because clusters can share a ledger, whose time never goes back.

**An import is never backdated,** because its servers may have run for long after the export. The import says so in
`SERVED`. A restored snapshot can't, and neither can a server whose etcd is full, so those can look like a night.
If etcd is still full, a server starts without backdating: that explains the silence, and no leader can be elected.

A lease for each server couldn't replace `SERVED`. It would show whether one is serving now, but not when the last one
stopped.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

from admission.enforcement.heartbeats import Heartbeat
from admission.interface import FencingToken
from apis.garden.storage_keys import NAMESPACE_LEDGERS
from apis.meta.encoding import codec
from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.transaction import NoSpace, Put, Snapshot, Transaction
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from quotaapi.controllers.metering.silent_clusters import due_by, stop_spending
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import EXPECTED, Controller
from quotaapi.kube.controller_loop import Again
from quotaapi.quotaserver.newest_time import newest_time

_log = logging.getLogger(__name__)

SERVED: Final = INTERNAL + "served"

IMPORTED: Final = b'{"imported":true}'
"""The body of `SERVED` from an import until a server has served."""

MAX_SECONDS: Final = 600.0
"""The longest time by which backdating delays a server's start."""

MAX_STALLED_SECONDS: Final = 60.0
"""How long a server waits while no claim is being stopped. That is enough for a dead leader's lease to expire."""

_POLL_SECONDS: Final = 0.5
_AHEAD: Final = timedelta(seconds=30)
"""How far `SERVED` is ahead. This covers a server's shutdown, and differences between the replicas' clocks."""
_RENEW_AFTER: Final = timedelta(seconds=5)


class Backdating:
    """One server's part in backdating.

    `context_with` returns a context whose writes carry the given fencing token. `set_back` sets the ledgers' clock.
    """

    def __init__(
        self,
        context_with: Callable[[Callable[[], FencingToken]], ControllerContext],
        set_back: Callable[[datetime], None],
    ) -> None:
        self._token = FencingToken(SERVED, 0)
        self._context = context_with(lambda: self._token)
        self._set_back = set_back

    async def is_needed(self) -> bool:
        """Reports whether there is anything to backdate. If the store can't be read, there may be."""
        with suppress(*EXPECTED):
            return bool(self._work(await self._served()))
        return True

    async def wait(self, is_etcd_away: Callable[[], bool]) -> None:
        """Waits until there is nothing left to backdate, or until `MAX_SECONDS` or `MAX_STALLED_SECONDS` is reached."""
        _log.info("waiting for the spending of silent clusters to be stopped")
        monotonic = asyncio.get_running_loop().time
        progress = self._progress()
        waited_seconds = 0.0
        stalled_seconds = 0.0
        while await self.is_needed():
            if waited_seconds >= MAX_SECONDS or stalled_seconds >= MAX_STALLED_SECONDS:
                _log.warning("some pods of silent clusters stay billed for the time in which no server was running")
                return
            began = monotonic()
            await asyncio.sleep(_POLL_SECONDS)  # Heartbeats, ledgers and `SERVED` can't be watched.
            if is_etcd_away() or not self._context.reader.synced:
                # The leader may have lost its lease, so the next one needs the full time.
                stalled_seconds = 0.0
                continue
            seconds = monotonic() - began
            waited_seconds += seconds
            stalled_seconds += seconds
            if (latest := self._progress()) != progress:
                progress = latest
                stalled_seconds = 0.0

    async def lead(self, prepare: Callable[[], Awaitable[None]]) -> None:
        """Does the work until it is cancelled, and calls `prepare` before each attempt. Only the leader may call it."""
        await self._repeat(prepare, self.backdate)

    async def backdate(self) -> None:
        """Stops the claims that are due, as of the earliest possible time. Raises StatusError and storage errors."""
        served = await self._served()
        if not (work := self._work(served)):
            return
        # This fails if a server has just begun to serve. It also shuts out a former leader.
        revision = await self._store(served, served.record.body if served.record else b"{}")
        self._token = FencingToken(SERVED, revision)
        failure = None
        for last, time in work:
            self._set_back(time)
            failure = await self._stop_all_possible(last) or failure
        if failure:
            raise failure

    async def _stop_all_possible(self, last: Heartbeat) -> Exception | None:
        """Stops a sender's claims, and retries while that gets further. Returns the error if some are left.

        It raises storage errors if etcd is away, because going on to a later silence would move the ledgers' time.
        """
        while True:
            await self._context.reader.current_version()
            before = self._progress()
            try:
                await stop_spending(self._context, last)
            except Exception as error:  # noqa: BLE001 -- one broken claim must not get other clusters' nights billed
                await self._context.reader.current_version()
                if self._progress() == before:
                    return error
            else:
                return None

    def _progress(self) -> int:
        """Returns the revision of the latest write to a ledger. Until a server serves, only backdating writes them."""
        return max((ledger.mod_revision for ledger in self._context.reader.cached(NAMESPACE_LEDGERS) or ()), default=0)

    async def forbid(self) -> None:
        """Keeps all servers from backdating to before now. It retries until it succeeds, unless etcd is full."""
        while True:
            # The readiness checks report the errors.
            with suppress(*EXPECTED):
                return await self._record_serving()
            await asyncio.sleep(_POLL_SECONDS)

    async def keep_forbidding(self) -> None:
        """Repeats `forbid` until it is cancelled. A server must run this for as long as it serves."""
        await self._repeat(self.forbid)

    async def _repeat(self, *steps: Callable[[], Awaitable[None]]) -> None:
        async def reconcile(_key: str) -> Again:
            for step in steps:
                await step()
            return _POLL_SECONDS

        await Controller("backdating", reconcile, longest_retry_seconds=_POLL_SECONDS).run(self._context)

    async def _record_serving(self) -> None:
        until = self._context.clock() + _AHEAD
        is_due = bool(due_by(self._context, until))
        served = await self._served()
        stored = _served_until(served)
        if _is_imported(served) or (is_due and (stored is None or until - stored >= _RENEW_AFTER)):
            # A full etcd must not keep a server from serving reads.
            with suppress(NoSpace):
                await self._store(served, codec.encode({"until": format_rfc3339(until)}))

    def _work(self, served: Snapshot) -> list[tuple[Heartbeat, datetime]]:
        """Returns the last heartbeats whose claims can be stopped in the past, each with the time for that."""
        now = self._context.clock()
        if _is_imported(served) or not (due := due_by(self._context, now)):
            return []
        earliest = max(filter(None, (_served_until(served), newest_time(self._context.reader))))
        return [(last, max(last.spending_ends, earliest)) for last in due] if earliest < now else []

    async def _served(self) -> Snapshot:
        return (await self._context.transactor.newest([SERVED]))[SERVED]

    async def _store(self, served: Snapshot, body: bytes) -> int:
        """Replaces this version of `SERVED`, and returns the new revision."""
        transaction = Transaction({SERVED: served.mod_revision}, [Put(SERVED, body)])
        return (await self._context.run_write(self._context.transactor.commit(transaction))).revision


def _is_imported(served: Snapshot) -> bool:
    return served.record is not None and served.record.body == IMPORTED


def _served_until(served: Snapshot) -> datetime | None:
    fields = codec.decode_leniently(served.record.body) if served.record else {}
    return parse_rfc3339(fields["until"]) if "until" in fields else None
