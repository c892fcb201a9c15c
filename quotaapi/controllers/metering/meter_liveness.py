"""Sets a cluster's `Ready` condition to Unknown while its meter is silent, as Kubernetes does for a node.

The meter restores the condition when it is back. `admission.enforcement.heartbeats` explains the design.

This controller also decides when heartbeats are expected:

* They begin with the first one. If an entry has `sendsHeartbeats` and is ready, the timeout starts even without
  one, because a meter can die before its first heartbeat. Other entries, such as the demo's, never become silent.
* They end when the entry is removed, which happens when the meter is uninstalled, or when the MeteredCluster
  or the Meter is deleted. But if a cluster without any entry still has claims, nothing keeps those up to date,
  so its gap lasts until they are released. If the heartbeats resume later, the time in between is a gap.
* They pause while a Shoot hibernates or is missing. Nothing runs then, so that is no gap.

Heartbeats cannot be watched, so the controller compares them with the MeteredClusters every few seconds.
"""

from collections.abc import Mapping, Sequence, Set
from datetime import timedelta
from functools import partial
from typing import Final

from admission.enforcement.heartbeats import Heartbeat, Progress, Sender
from apis.garden.storage_keys import HEARTBEATS, object_key, resource_prefix
from apis.garden.v1beta1.metering.claim_owners import CLUSTER_INDEX, namespaces_by_cluster
from apis.garden.v1beta1.metering.heartbeat import INTERVAL_SECONDS
from apis.garden.v1beta1.metering.meter_status import (
    HIBERNATED,
    NO_HEARTBEAT,
    READY,
    explains_silence,
    owes_heartbeats,
    ready_condition,
)
from apis.garden.v1beta1.metering.meteredcluster import METERED_CLUSTER, entries_of, shoot_of_cluster
from apis.garden.v1beta1.register import QUOTA_CLAIM, SHOOT
from apis.meta.storage.record import Record
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at
from apis.meta.values import Object
from quotaapi.controllers.runtime.context import ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import Controller, for_each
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
        self._store = HeartbeatStore(context.transactor, context.reader, context.clock, context.fencing_token)

    async def reconcile(self, _key: str) -> Again:
        clusters = [record.object() for record in self._context.cached(resource_prefix(METERED_CLUSTER.plural))]
        stored = map(Heartbeat.of_record, self._context.cached(HEARTBEATS))
        heartbeats = {heartbeat.sender: heartbeat for heartbeat in stored}
        await self._retire_unlisted(heartbeats.keys(), clusters)
        await for_each(clusters, partial(self._check_cluster, heartbeats))
        return _ROUND_SECONDS

    async def _retire_unlisted(self, senders: Set[Sender], clusters: Sequence[Object]) -> None:
        """Stops expecting the heartbeats that have no entry. If they were overdue, that stores a gap."""
        listed = {Sender.of_entry(cluster, entry) for cluster in clusters for entry in entries_of(cluster)}
        if not (unlisted := senders - listed):
            return
        charged = namespaces_by_cluster(self._context.reader.index_values(QUOTA_CLAIM.plural, CLUSTER_INDEX))
        abandoned = charged.keys() - {sender.cluster for sender in listed}
        for sender in unlisted:
            if sender.cluster not in abandoned:
                await self._context.run_write(self._store.retire(sender))

    async def _check_cluster(self, heartbeats: Mapping[Sender, Heartbeat], cluster: Object) -> None:
        key = object_key(METERED_CLUSTER.plural, "", cluster["metadata"]["name"])
        reference = shoot_of_cluster(cluster)
        shoot = await self._context.get(object_key(SHOOT.plural, *reference)) if reference else None
        if reference and shoot is None:
            for entry in entries_of(cluster):
                await self._context.run_write(self._store.forget(Sender.of_entry(cluster, entry)))
            if cluster["status"].keys() != {"conditions"}:
                await self._context.patch(USER, key, _idle, "status")
            return
        conditions = {}
        for entry in entries_of(cluster):
            sender = Sender.of_entry(cluster, entry)
            condition = await self._check_entry(cluster, entry, heartbeats.get(sender), shoot)
            if condition and condition["reason"] != ready_condition(entry).get("reason"):
                conditions[sender] = condition
        if conditions:
            await self._context.patch(USER, key, partial(_with_conditions, conditions), "status")

    async def _check_entry(
        self, cluster: Object, entry: Object, last: Heartbeat | None, shoot: Record | None
    ) -> Object | None:
        """Starts or stops expecting an entry's heartbeats. Returns a condition if the meter's own can't be trusted."""
        now = self._context.clock()
        if last is not None and now - last.time < _STOPPED_AFTER:
            return None
        sender = Sender.of_entry(cluster, entry)
        if shoot is not None and _hibernates(shoot.object()):
            await self._context.run_write(self._store.forget(sender))
            return self._unknown(HIBERNATED, "the Shoot is hibernated, so its meter is not running")
        if last is None:
            if owes_heartbeats(entry, in_shoot=shoot is not None):
                await self._context.run_write(self._store.renew(cluster, {sender: Progress()}))
            return None
        if last.is_overdue(now) and not explains_silence(entry):
            return self._unknown(NO_HEARTBEAT, _silence_message(last))
        return None

    def _unknown(self, reason: str, message: str) -> Object:
        return {
            "type": READY,
            "status": "Unknown",
            "lastTransitionTime": format_rfc3339(self._context.clock()),
            "reason": reason,
            "message": message,
        }


def _hibernates(shoot: Object) -> bool:
    """Reports whether a Shoot is hibernated, or is on its way into or out of hibernation."""
    return at(shoot, "spec", "hibernation", "enabled") is True or at(shoot, "status", "hibernated") is True


def _idle(cluster: Object) -> Object:
    """Clears the status of a cluster whose Shoot is missing. A new Shoot of that name will have another clusterUID."""
    return {**cluster, "status": {}}


def _silence_message(last: Heartbeat) -> str:
    message = f"the meter has sent no heartbeat since {format_rfc3339(last.time)}: check its pods and their logs"
    if last.sender.namespace:
        return message
    retire = f"kubectl delete meteredcluster {last.sender.cluster}"
    return f"{message}. If the cluster is gone for good, run `{retire}`"


def _with_conditions(conditions: Mapping[Sender, Object], cluster: Object) -> Object:
    for entry in entries_of(cluster):
        if condition := conditions.get(Sender.of_entry(cluster, entry)):
            entry["conditions"] = [dict(condition)]
    return cluster
