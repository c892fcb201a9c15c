"""Maintains a Meter's entry in the status of this cluster's MeteredCluster.

All replicas write the same entry. A replica that has just started trusts the stored `Ready` condition, so
that a restart doesn't make the Meter unready. Each replica pauses between its writes, so that two replicas
that disagree don't flood the server.

A refused claim makes the Meter unready, but only concerns the quotas of its namespace. The server relies on the
meter in all other namespaces, so the reason `NotCharged` is only reported if nothing else is wrong. An overdue
backlog is reported in the same way, and so are objects that have waited too long to be counted against a new limit.

In a large cluster, a higher price takes minutes to reach all claims. Once that is overdue, it only keeps the Meter
unready if a quota limits `cost`, because all other limits are enforced in the meantime.
"""

import asyncio
import math
import time
from collections.abc import Container, Mapping, Set
from datetime import UTC, datetime
from typing import Final

from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.metering.meter import OBSERVE, PODS
from apis.garden.v1beta1.metering.meter_access import EXPRESSIONS_IGNORED, reads_secrets
from apis.garden.v1beta1.metering.meter_status import (
    EARLIER_WRITES,
    EMERGENCY_SWITCH,
    MAX_OVERDUE_QUOTAS,
    MAX_UNCOUNTED,
    MAX_UNPRICED,
    MAX_UNPRICED_MESSAGE,
    NOT_CHARGED,
    NOT_WATCHING,
    OBSERVING,
    ONLY_WARNS,
    READY,
    explains_silence,
    is_partly_ready,
    is_silent,
    ready_condition,
)
from apis.garden.v1beta1.wire.common import RawCondition, RawQuotaRef
from apis.garden.v1beta1.wire.meter import RawMeterEntry, RawUncountedNamespace, RawUnpricedObject
from apis.meta import metrics
from apis.meta.types.times import format_rfc3339
from quotaapi.kube.keys import Key
from quotaapi.meter.claims import rule
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.comparison import Comparison
from quotaapi.meter.inventory.dra import gpus_through_dra
from quotaapi.meter.status.cluster_status import ClusterStatus, Readiness
from quotaapi.meter.status.delays import find_delays
from quotaapi.meter.status.entry_size import uncounted_namespaces
from quotaapi.meter.status.object_counts import ObjectCounter

ROUND_SECONDS: Final = 0.5
QUIET_SECONDS: Final = 3.0
"""The interval at which the counts in the Meter's status are updated. A change of readiness is reported sooner."""

TRUST_READY_SECONDS: Final = 15.0
"""How long a replica may be unready before it overwrites a stored `Ready` condition.

This keeps a restart from making the Meter unready. A backlog is reported as soon as two rounds in a row have seen it.
One round isn't enough, because during a list, a new claim can be missing from the cache for a moment.
"""

OVERDUE_SECONDS: Final = 90.0
"""After this time, a backlog is attributed to its namespaces.

It must be shorter than the server's `UNREADY_GRACE_PERIOD`, after which no quota would count as enforced.
"""

_READY: Final = metrics.gauge(
    "quotaapi_meter_ready", "1 if this replica considers the Meter ready in its cluster.", ("meter",)
)
_OBJECTS: Final = metrics.gauge(
    "quotaapi_meter_objects",
    "Number of metered objects, by whether they are `priced` or `unpriced`.",
    ("meter", "state"),
)
_PENDING: Final = metrics.gauge(
    "quotaapi_meter_pending_claims",
    "Number of claims that reserve quota for an API request that was admitted, but whose result "
    "has not appeared in the cluster yet.",
    ("meter",),
)


_CHARGED: Final = Readiness(True, "Charged", "all existing objects have been counted")
_OBSERVING: Final = Readiness(True, OBSERVING, "the meter runs with --observe, so it does not enforce quotas")
_WARNING: Final = Readiness(True, ONLY_WARNS, "the cluster's action is Warn, so the meter does not enforce quotas")
_EMERGENCY: Final = Readiness(
    False, EMERGENCY_SWITCH, "the emergency switch is on, so the meter does not enforce quotas"
)
_CHARGING: Final = Readiness(False, "Charging", "the existing objects are being counted")
_WITHOUT_NODES: Final = (
    "; a deleted pod stops counting after its grace period even if it is still running, because the "
    "meter may not list and watch nodes"
)
_WITHOUT_VOLUMES: Final = (
    "; a claim has its own storage class even if its volume has another, because the "
    "meter may not list and watch persistentvolumes"
)


class Reporter:
    """Writes this cluster's status entry for a Meter.

    `refused` contains the objects whose claims the server refuses. `heard` contains the Meters whose
    heartbeats arrive. If the resource can't be metered at all, the runner sets `skipped` to the
    `Ready` condition that should be reported.
    """

    def __init__(
        self, inventory: Inventory, refused: Mapping[Key, str], status: ClusterStatus, heard: Container[str]
    ) -> None:
        self._inventory = inventory
        self._refused = refused
        self._status = status
        self._heard = heard
        self._comparison = Comparison(inventory)
        self._settings = inventory.context.settings
        self._counter = ObjectCounter(inventory)
        self._backlog_since = math.inf
        self.skipped: Readiness | None = None
        self.start_over()

    def start_over(self) -> None:
        """Forgets that the Meter was in effect. Call it when the inventory has adopted another spec or action."""
        config = self._inventory.config
        self._started_at = time.monotonic()
        self._last: Readiness | None = None
        self._generation = config.meter["metadata"]["generation"]
        weakened = _OBSERVING if config.action == OBSERVE else _WARNING
        self._ready = _CHARGED if config.action == config.meter["spec"]["action"] else weakened
        self._in_force_since = math.inf
        self._webhook_fault = ""
        self._good_until = time.monotonic() + TRUST_READY_SECONDS
        self._uncharged: list[Key] | None = None
        """The objects that must be charged before the Meter becomes `Ready`.

        Objects that appear later don't delay it, because a busy cluster always has some that aren't charged
        yet.
        """

    def set_in_force(self, generation: int | None, fault: str) -> None:
        """Records which generation of the Meter has an active webhook.

        If the webhook isn't active, `generation` is None and `fault` gives the reason.
        """
        self._webhook_fault = fault
        since = min(self._in_force_since, time.monotonic())
        self._in_force_since = since if generation == self._generation else math.inf

    async def run(self) -> None:
        quiet_until = 0.0
        try:
            while True:
                await asyncio.sleep(ROUND_SECONDS)
                instant = time.monotonic()
                since = min(self._backlog_since, instant)
                self._backlog_since = since if self._inventory.backlog else math.inf
                readiness = self._readiness()
                if readiness != _CHARGING:
                    self._uncharged = None
                is_still_refused = readiness.reason == NOT_CHARGED and is_partly_ready(self._stored())
                if readiness.ready or is_still_refused:
                    self._good_until = instant + TRUST_READY_SECONDS
                elif self._backlog_since < instant:  # The previous round saw a backlog too.
                    self._good_until = instant
                elif self._is_stored_as_ready() and instant < self._good_until:
                    continue
                elif readiness.reason == NOT_WATCHING and self.is_catching_up():
                    continue  # If no other replica is working, the server notices the missing heartbeats.
                # A new message alone can wait. One that names the namespaces of a backlog changes in every round.
                if self._last is None or readiness.reason != self._last.reason or instant >= quiet_until:
                    self._last = readiness
                    quiet_until = instant + QUIET_SECONDS
                    entry = await self._entry(readiness)
                    if self._last is readiness:  # Otherwise, the Meter has changed during the count.
                        self._write(entry)
        finally:
            for gauge in (_READY, _OBJECTS, _PENDING):
                gauge.remove_by_labels({"meter": self._inventory.name})

    def _stored(self) -> RawMeterEntry | None:
        return self._inventory.context.membership.entry(self._inventory.config.meter)

    def is_working(self) -> bool:
        """Reports whether heartbeats should name the Meter. The server only accepts that once the entry exists."""
        is_watching = self.skipped.ready if self.skipped else not self._inventory.fault
        return is_watching and self._stored() is not None

    def is_catching_up(self) -> bool:
        """Reports whether this replica is busy with its first list, while another one seems to be working."""
        inventory = self._inventory
        stored = self._stored()
        is_listing = not (
            self.skipped
            or inventory.claims.informer.error
            or inventory.objects.error
            or inventory.objects.synced.is_set()
        )
        return is_listing and stored is not None and not (is_silent(stored) or explains_silence(stored))

    def delays(self) -> dict[str, int]:
        """Returns the namespaces in which the claims aren't following their objects (see `find_delays`)."""
        if self.skipped and self.skipped.ready and not self._inventory.claims.values:
            return {}
        return find_delays(self._inventory, self._refused)

    def _is_overruled(self, entry: RawMeterEntry) -> bool:
        """Reports whether the server would replace the entry's condition again, because no heartbeat has arrived."""
        return is_silent(self._stored()) and entry["name"] not in self._heard and not explains_silence(entry)

    def _readiness(self) -> Readiness:
        inventory = self._inventory
        has_webhook = inventory.config.action != OBSERVE
        if self.skipped:
            return self.skipped
        if inventory.config.enforcement.is_emergency:
            return _EMERGENCY
        if fault := inventory.fault:
            is_withheld = inventory.objects.forbidden and inventory.config.pricer.has_expressions
            return Readiness(False, NOT_WATCHING, f"no expression is evaluated: {fault}" if is_withheld else fault)
        if has_webhook and self._in_force_since == math.inf:
            why = self._webhook_fault or "the webhook is being installed"
            return Readiness(False, "WebhookNotInForce", why)
        if inventory.backlog and not self._overdue_backlog():
            return _CHARGING
        ready = self._readiness_in_effect(self._overdue_namespaces())
        if self._is_stored_as_ready():
            return ready
        if has_webhook and time.monotonic() < self._in_force_since + self._settings.reservation_seconds:
            why = (
                "the webhook is active, but API requests that started earlier can still complete "
                f"for up to {self._settings.reservation_seconds:g} s"
            )
            return Readiness(False, EARLIER_WRITES, why)
        return _CHARGING if inventory.repricer.has_old_prices or self._has_uncharged() else ready

    def _has_uncharged(self) -> bool:
        if self._uncharged is None:
            self._uncharged = list(self._inventory.changes.dirty())
        is_overdue = time.monotonic() >= self._started_at + OVERDUE_SECONDS
        quotas = self._inventory.context.quotas.values()
        ignored = {COST} if is_overdue and not any(quota.limits_cost for quota in quotas) else set()
        while self._uncharged and self._uncharged_metrics(self._uncharged[-1]) <= ignored:
            self._uncharged.pop()
        return bool(self._uncharged)

    def _readiness_in_effect(self, overdue: Set[str]) -> Readiness:
        """Returns what to report if nothing is wrong with the cluster as a whole."""
        if self._refused:
            key = min(self._refused)
            return Readiness(False, NOT_CHARGED, f"{key} cannot be counted: {self._refused[key]}")
        if overdue:
            why = f"the existing objects in {some_names(sorted(overdue))} are still being counted"
            return Readiness(False, NOT_CHARGED, why)
        if reads_secrets(self._inventory.name, self._inventory.config.meter["spec"]):
            return self._ready._replace(message=f"{self._ready.message}; {EXPRESSIONS_IGNORED}")
        if self._inventory.config.nodes.informer.forbidden:
            return self._ready._replace(message=self._ready.message + _WITHOUT_NODES)
        if self._inventory.config.evaluator.lacks_volumes:
            return self._ready._replace(message=self._ready.message + _WITHOUT_VOLUMES)
        return self._ready

    def _overdue_namespaces(self) -> Set[str]:
        """Returns the namespaces with objects that should have been counted by now."""
        cutoff = time.monotonic() - OVERDUE_SECONDS
        late = {key.namespace for key, since in self._inventory.changes.newly_limited.items() if since <= cutoff}
        return late.union(self._overdue_backlog())

    def _overdue_backlog(self) -> Set[str]:
        """Returns the namespaces of an overdue backlog, if listing them keeps the other namespaces' quotas enforced."""
        names = self._inventory.backlog.all_namespaces
        if self._inventory.config.action == OBSERVE or self._settings.shoot or len(names) > MAX_UNCOUNTED:
            return frozenset()
        return names if time.monotonic() >= self._backlog_since + OVERDUE_SECONDS else frozenset()

    def _uncharged_metrics(self, key: Key) -> set[str]:
        if key in self._refused or key in self._inventory.backlog:
            return set()  # Its namespace is reported as uncounted instead.
        if key not in self._inventory.changes.dirty_in(key.namespace):
            return set()
        claim = self._inventory.claims.values.get(key)
        charged = claim.state.charged if claim else {}
        return set(rule.excess(self._comparison.cost(key), charged))

    def _is_stored_as_ready(self) -> bool:
        """Reports whether the stored entry says that this generation is in effect, apart from refused claims."""
        stored = self._stored()
        is_current = stored is not None and stored.get("observedGeneration") == self._generation
        if is_partly_ready(stored):
            return is_current and self._ready is not _OBSERVING
        return is_current and ready_condition(stored).get("reason") == self._ready.reason

    def _uncounted_namespaces(self, readiness: Readiness) -> list[RawUncountedNamespace]:
        """Lists the namespaces with refused or overdue claims, or none if others may be affected too."""
        if readiness.ready or self._settings.shoot or self._ready is _OBSERVING:
            return []
        context = self._inventory.context
        own = sorted({*(key.namespace for key in self._refused), *self._overdue_namespaces()})
        labels = {context.namespaces.reported_name(name): context.labels(name) for name in own}
        names = set(labels)
        if readiness.reason != NOT_CHARGED and (stored := self._stored()):
            # This replica may not have tried all claims yet.
            names.update(namespace["name"] for namespace in stored.get("uncountedNamespaces", ()))
        if len(names) > MAX_UNCOUNTED:
            return []
        return uncounted_namespaces(names, lambda name: labels.get(name) or context.labels(name))

    def _condition(self, readiness: Readiness) -> RawCondition:
        status = str(readiness.ready)
        before = ready_condition(self._stored())
        since = before.get("lastTransitionTime") if before.get("status") == status else None
        if is_partly_ready(self._stored()) and readiness.reason != NOT_CHARGED:
            # The other namespaces only become unready now, and get their grace period.
            since = None
        return {
            "type": READY,
            "status": status,
            "observedGeneration": self._generation,
            "lastTransitionTime": since or format_rfc3339(datetime.now(UTC)),
            "reason": readiness.reason,
            "message": readiness.message,
        }

    async def _entry(self, readiness: Readiness) -> RawMeterEntry:
        condition = self._condition(readiness)
        uncounted = self._uncounted_namespaces(readiness)
        count, unpriced, uncontrolled = await self._counter.count()
        name = self._inventory.name
        _READY.labels(name).set(readiness.ready)
        _OBJECTS.labels(name, "priced").set(count - len(unpriced))
        _OBJECTS.labels(name, "unpriced").set(len(unpriced))
        _PENDING.labels(name).set(sum(map(self._comparison.is_waiting, self._inventory.changes.urgent)))
        entry: RawMeterEntry = {
            "name": name,
            "uid": self._inventory.config.meter["metadata"]["uid"],
            "observedGeneration": self._generation,
            "conditions": [condition],
            "sendsHeartbeats": True,
            "objects": count,
            "unpricedObjects": len(unpriced),
        }
        if name == PODS and self._may_evict():
            entry["mayEvict"] = True
        if name == PODS and (overdue := self._overdue_evictions()):
            entry["overdueEvictions"] = overdue
        if not self._settings.shoot and (gpus := gpus_through_dra(self._inventory)):
            entry["deviceClassMetrics"] = gpus
        # In a Shoot, the objects in excluded namespaces are still counted.
        if self._settings.excluded_namespaces and not self._settings.shoot:
            entry["excludedNamespaces"] = sorted(self._settings.excluded_namespaces)
        if uncounted:
            entry["uncountedNamespaces"] = uncounted
        if unpriced:
            entry["unpriced"] = [_unpriced_object(key, why) for key, why in sorted(unpriced.items())[:MAX_UNPRICED]]
        if uncontrolled:
            entry["uncontrolled"] = [{"metric": metric, "objects": objects} for metric, objects in uncontrolled.items()]
        return entry

    def _may_evict(self) -> bool:
        """Reports whether the meter may evict pods. Until this replica has checked, it returns the stored value."""
        known = self._inventory.context.may_evict
        if known is not None:
            return known
        stored = self._stored()
        return stored is not None and stored.get("mayEvict", False)

    def _overdue_evictions(self) -> list[RawQuotaRef]:
        """Lists the quotas whose pods should have stopped long ago.

        A replica that has restarted doesn't know how long a pod has been due. So a quota stays in the stored list
        until it has no more pods to evict.
        """
        entry = self._stored()
        stored = entry.get("overdueEvictions", []) if entry else []
        if (is_overdue := self._inventory.context.is_eviction_overdue) is None:
            return stored
        listed = {Key(quota["namespace"], quota["name"]) for quota in stored}
        quotas = sorted(key for key in is_overdue if is_overdue[key] or key in listed)
        return [{"namespace": key.namespace, "name": key.name} for key in quotas[:MAX_OVERDUE_QUOTAS]]

    def _write(self, entry: RawMeterEntry) -> None:
        if not self._inventory.membership_fault and not self._is_overruled(entry):
            self._status.offer(entry, self._stored())


def _unpriced_object(key: Key, why: str) -> RawUnpricedObject:
    entry: RawUnpricedObject = {"name": key.name, "message": why[:MAX_UNPRICED_MESSAGE]}
    if key.namespace:
        entry["namespace"] = key.namespace
    return entry
