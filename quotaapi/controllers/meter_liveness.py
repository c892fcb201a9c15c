"""Sets a cluster's `Ready` condition to Unknown while its meter is silent, as Kubernetes does for a node.

The meter restores the condition when it is back. `admission.enforcement.heartbeats` explains the design.

This controller also decides when heartbeats are expected:

* They begin with the first one. If an entry has `sendsHeartbeats` and is ready, the timeout starts even without
  one, because a meter can die before its first heartbeat. Other entries, such as the demo's, never become silent.
* They end when the entry is removed, which happens when a cluster is retired, or a Shoot or the Meter is deleted.
* They pause while a Shoot hibernates.

Heartbeats cannot be watched, so the controller compares them with the Meters every few seconds.
"""

import shlex
from collections.abc import Mapping
from datetime import timedelta
from functools import partial
from typing import Final

from admission.enforcement.heartbeats import Heartbeat, Sender
from apis.garden.storage_keys import HEARTBEATS, resource_prefix
from apis.garden.v1beta1.heartbeat import INTERVAL_SECONDS
from apis.garden.v1beta1.meter import METER
from apis.garden.v1beta1.meter_status import (
    HIBERNATED,
    NO_HEARTBEAT,
    READY,
    clusters_of,
    explains_silence,
    owes_heartbeats,
    ready_condition,
    shoot_of_cluster,
)
from apis.meta.storage.record import Record
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at
from apis.meta.values import Object
from quotaapi.controllers.context import ControllerContext, controller_user
from quotaapi.controllers.controller import Controller, for_each
from quotaapi.kube.controller_loop import Again
from quotaapi.quotaserver.heartbeat_store import HeartbeatStore

USER: Final = controller_user("meter-liveness")

_ROUND_SECONDS: Final = 5.0

_STOPPED_AFTER: Final = timedelta(seconds=3 * INTERVAL_SECONDS)
"""When the meter of a hibernating Shoot counts as stopped. This is well before its silence would become a gap."""


def meter_liveness(context: ControllerContext) -> Controller:
    return Controller("meter-liveness", _Liveness(context).reconcile, longest_retry_seconds=_ROUND_SECONDS)


class _Liveness:
    def __init__(self, context: ControllerContext) -> None:
        self._context = context
        self._store = HeartbeatStore(context.transactor, context.clock, context.fencing_token)

    async def reconcile(self, _key: str) -> Again:
        meters = self._context.cached(resource_prefix(METER.plural))
        stored = map(Heartbeat.of_record, self._context.cached(HEARTBEATS))
        heartbeats = {heartbeat.sender: heartbeat for heartbeat in stored}
        listed = {Sender.of_entry(meter, entry) for meter in map(Record.object, meters) for entry in clusters_of(meter)}
        # These senders need no check, because `forget` stores a silence as a gap.
        for sender in heartbeats.keys() - listed:
            await self._context.run_write(self._store.forget(sender))
        await for_each(meters, partial(self._check_meter, heartbeats))
        return _ROUND_SECONDS

    async def _check_meter(self, heartbeats: Mapping[Sender, Heartbeat], record: Record) -> None:
        meter = record.object()
        conditions = {}
        for entry in clusters_of(meter):
            sender = Sender.of_entry(meter, entry)
            condition = await self._check_entry(sender, entry, heartbeats.get(sender))
            if condition and condition["reason"] != ready_condition(entry).get("reason"):
                conditions[sender] = condition
        if conditions:
            await self._context.patch(USER, record.key, partial(_with_conditions, conditions), "status")

    async def _check_entry(self, sender: Sender, entry: Object, last: Heartbeat | None) -> Object | None:
        """Starts or stops expecting an entry's heartbeats. Returns a condition if the meter's own can't be trusted."""
        now = self._context.clock()
        if last is not None and now - last.time < _STOPPED_AFTER:
            return None
        if await self._hibernates(entry):
            await self._context.run_write(self._store.forget(sender))
            return self._unknown(HIBERNATED, "the Shoot is hibernated, so its meter is not running")
        if last is None:
            if owes_heartbeats(entry):
                await self._context.run_write(self._store.renew(sender))
            return None
        if last.is_overdue(now) and not explains_silence(entry):
            return self._unknown(NO_HEARTBEAT, _silence_message(last))
        return None

    async def _hibernates(self, entry: Object) -> bool:
        """Reports whether the entry's Shoot is hibernated, or is on its way into or out of hibernation."""
        owner = shoot_of_cluster(entry)
        if owner is None or (record := await self._context.get(owner.key)) is None:
            return False
        shoot = record.object()
        return at(shoot, "spec", "hibernation", "enabled") is True or at(shoot, "status", "hibernated") is True

    def _unknown(self, reason: str, message: str) -> Object:
        return {
            "type": READY,
            "status": "Unknown",
            "lastTransitionTime": format_rfc3339(self._context.clock()),
            "reason": reason,
            "message": message,
        }


def _silence_message(last: Heartbeat) -> str:
    message = f"the meter has sent no heartbeat since {format_rfc3339(last.time)}: check its pods and their logs"
    if last.sender.namespace:
        return message
    retire = f"quotaapi meter --uninstall --cluster {shlex.quote(last.sender.cluster)} --quota-kubeconfig FILE"
    return f"{message}. If the cluster is gone for good, run `{retire}`"


def _with_conditions(conditions: Mapping[Sender, Object], meter: Object) -> Object:
    for entry in clusters_of(meter):
        if condition := conditions.get(Sender.of_entry(meter, entry)):
            entry["conditions"] = [dict(condition)]
    return meter
