"""Writes the status of the meter's MeteredCluster.

The reporters hand their entries to one writer, which stores all pending changes with a single compare-and-swap. That
also ensures that the name still belongs to this cluster.

All replicas write the same object, and they can disagree, for example during an upgrade. So a replica never writes in
response to another one's write. It writes what has changed on its own side, and repeats the rest once a minute.
"""

import time
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Final, NamedTuple, NoReturn

from apis.garden.v1beta1.metering.meter import PODS
from apis.garden.v1beta1.metering.meter_status import without_counts
from apis.garden.v1beta1.metering.meteredcluster import MAX_CONTENT_BYTES, entries_of
from apis.garden.v1beta1.wire.meter import RawMeterEntry
from apis.garden.v1beta1.wire.meteredcluster import RawMemberNamespace
from apis.meta.encoding import codec
from apis.meta.token_bucket import TokenBucket
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object, ReadOnlyObject
from quotaapi import __version__
from quotaapi.kube.controller_loop import Again, ControllerLoop
from quotaapi.kube.errors import Conflict, KubeError
from quotaapi.kube.kube_api import ADMISSION_TIMEOUT_SECONDS
from quotaapi.kube.objects import find
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.cluster.membership import obstacle
from quotaapi.meter.inventory.cache import Inventory

_ROUND_SECONDS: Final = 0.5
_LONGEST_RETRY_SECONDS: Final = 3.0
_REFRESH_SECONDS: Final = 60.0
_WRITE_OPTIONS: Final = {"fieldManager": "quotaapi-meter"}

_COUNT_BURST: Final = 10
"""The number of prompt writes that only change counts. After these, a busy cluster makes one a minute."""

_MAX_ENTRIES_BYTES: Final = MAX_CONTENT_BYTES * 3 // 4
"""Leaves space for the rest of the status, and for the conditions that the server sets."""


class Readiness(NamedTuple):
    """The status, reason and message of a condition."""

    ready: bool
    reason: str
    message: str


class ClusterStatus:
    """Stores this replica's view of its cluster while `run` runs.

    `inventories` contains the current Meters by name. `conditions` contains the conditions to report by their type,
    except for `Ready`, which the server derives. A member sets `namespaces`, the field of the same name.
    """

    def __init__(self, context: MeterContext, inventories: Mapping[str, Inventory]) -> None:
        self._context = context
        self._inventories = inventories
        self._loop: ControllerLoop[str] = ControllerLoop(
            "cluster-status", self._reconcile, expected=(KubeError,), longest_retry_seconds=_LONGEST_RETRY_SECONDS
        )
        self._pending: dict[str, RawMeterEntry] = {}
        self._count_writes = TokenBucket(1 / _REFRESH_SECONDS, _COUNT_BURST)
        self._reported: object = None
        self._refresh_at = 0.0
        self._has_conflicted = False
        self.conditions: dict[str, Readiness] = {}
        self.namespaces: list[RawMemberNamespace] | None = None

    async def run(self) -> NoReturn:
        self._loop.add(self._context.settings.cluster)
        await self._loop.run()

    def offer(self, entry: RawMeterEntry, stored: RawMeterEntry | None) -> None:
        """Schedules a write of an entry, if it differs from the stored one. The caller offers it again and again."""
        self._pending.pop(entry["name"], None)
        if entry == stored:
            return
        if stored is not None and without_counts(entry) == without_counts(stored):
            if self._count_writes.delay(time.monotonic()):
                return
            self._count_writes.charge(1, time.monotonic())
        self._pending[entry["name"]] = entry
        self._loop.add(self._context.settings.cluster)

    async def _reconcile(self, name: str) -> Again:
        context = self._context
        membership = context.membership
        cluster = await find(context.server, membership.path) if self._has_conflicted else membership.obj
        self._has_conflicted = False
        is_idle = context.settings.shoot and not context.shoot
        if cluster is None or is_idle or obstacle(cluster, name, context.settings.cluster_uid):
            self._pending.clear()
            return _ROUND_SECONDS
        try:
            await self._write(cluster)
        except Conflict:
            self._has_conflicted = True
        return _ROUND_SECONDS

    async def _write(self, cluster: Object) -> None:
        pending = dict(self._pending)
        entries: dict[str, ReadOnlyObject] = {**{entry["name"]: entry for entry in entries_of(cluster)}, **pending}
        status = {**cluster["status"], "observedGeneration": cluster["metadata"]["generation"]}
        if uid := self._context.settings.cluster_uid:
            status["clusterUID"] = uid
        is_due = time.monotonic() >= self._refresh_at
        view = set(self._inventories), dict(self.conditions), self.namespaces
        if is_due or view != self._reported or "version" not in status:
            entries = {name: entry for name, entry in entries.items() if name in self._inventories}
            status |= {"version": __version__, "conditions": self._conditions(cluster)}
            if self.namespaces is not None and self.namespaces != status.get("namespaces", []):
                status["namespaces"] = self.namespaces
        pods = self._inventories.get(PODS)
        if pods and not pods.config.nodes.informer.fault and (is_due or "allocatable" not in status):
            status["allocatable"] = pods.config.nodes.allocatable()
        elif is_due:
            status.pop("allocatable", None)
        status["meters"] = within_size_limit([entries[name] for name in sorted(entries)])
        if status != cluster["status"]:
            path = f"{self._context.membership.path}/status"
            await self._context.server.request(
                "PUT",
                path,
                {**cluster, "status": status},
                query=_WRITE_OPTIONS,
                timeout_seconds=ADMISSION_TIMEOUT_SECONDS,
            )
        self._pending = {name: entry for name, entry in self._pending.items() if entry is not pending.get(name)}
        self._reported = view
        if is_due:
            self._refresh_at = time.monotonic() + _REFRESH_SECONDS

    def _conditions(self, cluster: Object) -> list[Object]:
        conditions = {condition["type"]: condition for condition in cluster["status"]["conditions"]}
        for kind, readiness in self.conditions.items():
            before = conditions.get(kind, {})
            is_same = before.get("status") == str(readiness.ready)
            conditions[kind] = {
                "type": kind,
                "status": str(readiness.ready),
                "observedGeneration": cluster["metadata"]["generation"],
                "lastTransitionTime": before["lastTransitionTime"] if is_same else format_rfc3339(datetime.now(UTC)),
                "reason": readiness.reason,
                "message": readiness.message,
            }
        return list(conditions.values())


def within_size_limit(entries: list[ReadOnlyObject]) -> list[Object]:
    """Drops lists of namespaces and objects from the largest entries, until all of them fit into the status.

    Without its `uncountedNamespaces`, an entry says that any namespace may be affected.
    """
    shortened = [dict(entry) for entry in entries]
    for entry in sorted(shortened, key=lambda entry: len(codec.encode(entry)), reverse=True):
        if len(codec.encode(shortened)) <= _MAX_ENTRIES_BYTES:
            break
        entry.pop("uncountedNamespaces", None)
        entry.pop("unpriced", None)
    return shortened
