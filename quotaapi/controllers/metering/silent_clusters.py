"""Stops the spending of a cluster's pods and ResourceClaims ten minutes after its last heartbeat.

The hub can't tell a cluster that is switched off from one that is cut off, and would rather bill too little than spend
a team's budget on nothing. It only clears `status.running`. So the claims still count against limits, and the meter
needs no special case: it finds a claim that differs from its object, and corrects it.

Tenants must not be able to get their pods for free. They can delay their namespace's claims, so any heartbeat counts,
whatever it says. They can silence a Shoot's meter, so Shoots are left out.

The silence may also be the hub's fault. So after trouble with etcd, the meters first get time to reconnect. A new
server waits too, because it doesn't know what came before. Every replica keeps track of this, so that one that takes
over as the leader needn't wait again.

If no server was running when a cluster's time was up, `backdating` applies the rule instead.

A bill that is too low can be corrected later, but a spent budget refuses and evicts pods at once. Automatic credits
once the meter is back would therefore come too late, and would fill the store with Corrections. Releasing the claims
would hand out the quota twice during a partition. The claims' state `Unknown` is derived from the heartbeat, because
the meter would have to remove a stored mark again.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

from admission.attributes import UpdateAttributes
from admission.enforcement.heartbeats import Heartbeat, Sender
from admission.interface import ObjectWrite
from apis.garden.storage_keys import heartbeats_prefix, split_object_key
from apis.garden.v1beta1.metering.heartbeat import TIMEOUT_SECONDS
from apis.garden.v1beta1.metering.silence import STOP_AFTER, STOPPABLE_INDEX, mark_stopped
from apis.garden.v1beta1.register import QUOTA_CLAIM
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TransactionConflict
from quotaapi.apiserver.registry.metadata import set_managed_fields
from quotaapi.apiserver.registry.store_options import StoreOptions
from quotaapi.controllers.runtime.context import WRITE_OPTIONS, ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import Controller, for_each
from quotaapi.kube.controller_loop import Again

_log = logging.getLogger(__name__)

_USER: Final = controller_user("silent-clusters")
_ROUND_SECONDS: Final = 1.0
_TIME_TO_RECONNECT: Final = timedelta(seconds=TIMEOUT_SECONDS)


class Reachability:
    """Tracks for how long this server has been able to store changes, such as heartbeats.

    If the clock advances by more than `longest_gap` between two checks, that counts as trouble too.
    """

    def __init__(
        self,
        clock: Callable[[], datetime],
        has_etcd_trouble: Callable[[], bool],
        longest_gap: timedelta = timedelta.max,
    ) -> None:
        self._longest_gap = longest_gap
        self._clock = clock
        self._has_etcd_trouble = has_etcd_trouble
        self._since = clock()
        self._checked = self._since

    def check(self) -> timedelta:
        """Looks for trouble with etcd, and returns the time since the last trouble or since the server's start."""
        now = self._clock()
        if self._has_etcd_trouble() or now - self._checked > self._longest_gap:
            self._since = now
        self._checked = now
        self._since = min(self._since, now)  # A clock that was ahead may have been corrected.
        return now - self._since

    async def run(self) -> None:
        """Keeps checking until it is cancelled."""
        while True:
            self.check()
            await asyncio.sleep(_ROUND_SECONDS)


def silent_clusters(context: ControllerContext, reachability: Reachability) -> Controller:
    """Returns the controller."""
    return Controller("silent-clusters", _Rounds(context, reachability).reconcile, longest_retry_seconds=_ROUND_SECONDS)


class _Rounds:
    def __init__(self, context: ControllerContext, reachability: Reachability) -> None:
        self._context = context
        self._reachability = reachability
        self._stopped: dict[Sender, datetime] = {}
        """The recent stops. A meter that can write claims but no heartbeats undoes each one, so they must be rare."""

    async def reconcile(self, _key: str) -> Again:
        now = self._context.clock()
        if self._reachability.check() >= _TIME_TO_RECONNECT:
            self._stopped = {sender: time for sender, time in self._stopped.items() if now - time < STOP_AFTER}
            due = [last for last in due_by(self._context, now) if last.sender not in self._stopped]
            await for_each(due, self._stop, workers=1)
        return _ROUND_SECONDS

    async def _stop(self, last: Heartbeat) -> None:
        await stop_spending(self._context, last)
        self._stopped[last.sender] = self._context.clock()


def due_by(context: ControllerContext, time: datetime) -> list[Heartbeat]:
    """Returns the last heartbeats of the senders that have claims to stop by this time, oldest first."""
    heartbeats = map(Heartbeat.of_record, context.cached(heartbeats_prefix()))
    due = (last for last in heartbeats if last.spending_ends <= time and _running(context, last.sender, limit=1))
    return sorted(due, key=lambda last: last.heard)


async def stop_spending(context: ControllerContext, last: Heartbeat) -> None:
    """Stops the claims of a heartbeat's sender, unless it is heard again. Raises StatusError and storage errors."""
    sender = last.sender
    # If this replica's cache lags, every cluster looks silent.
    newest = await context.reader.get(sender.key)
    if not newest or Heartbeat.of_record(newest).heard != last.heard:
        return
    # Keeping the records would hold every claim in memory twice by the end.
    versions = {claim.key: claim.resource_version for claim in _running(context, sender)}
    store = context.stores[QUOTA_CLAIM.plural].options

    async def stop(key: str) -> None:
        stored = await context.get(sender.key)
        if stored and (stored == newest or Heartbeat.of_record(stored).heard == last.heard):
            await context.run_write(_stop_claim(store, key, versions[key]))

    if versions:
        await for_each(versions, stop)
        _log.info("%s in %s stopped spending: no heartbeat since %s", sender.meter, sender.cluster, last.heard)


def _running(context: ControllerContext, sender: Sender, limit: int = 0) -> Sequence[Record]:
    return context.reader.by_index(QUOTA_CLAIM.plural, STOPPABLE_INDEX, f"{sender.meter}/{sender.cluster}", limit=limit)


async def _stop_claim(store: StoreOptions, key: str, seen_version: int) -> None:
    """Clears a claim's `status.running`. A claim that has changed is left alone, because its meter may be back.

    This goes straight to quota admission. A webhook's pods may be switched off too, or be waiting for this server.
    And validating every claim again would make the start of a large hub much longer.
    """
    _, namespace, name = split_object_key(key)
    async with store.transactor.lock_object(key):
        record = await store.newest(key)
        if record is None or record.resource_version != seen_version:
            return
        old = record.object()
        new = record.object()
        mark_stopped(new)
        QUOTA_CLAIM.defaults(new)
        entries = store.managed_fields.updated(
            new, old, manager=WRITE_OPTIONS.field_manager, timestamp=store.timestamp(), subresource="status"
        )
        set_managed_fields(new["metadata"], entries)
        attributes = UpdateAttributes(QUOTA_CLAIM, namespace, name, _USER, new, old, subresource="status")
        with suppress(TransactionConflict):
            await store.final_admission.admit(ObjectWrite(attributes, key, record))
