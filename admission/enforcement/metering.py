"""A snapshot of the Meters, from which the `Enforced` condition and the reports' warnings are computed."""

from collections.abc import Callable, Container, Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from itertools import filterfalse
from typing import Final

from admission.enforcement.heartbeats import Heartbeat
from admission.meter_pricing.charged_metrics import ChargedMetrics, charged_metrics
from apis.garden.v1beta1.meter import NODES, PODS, RESOURCE_CLAIMS
from apis.garden.v1beta1.meter_status import (
    EMERGENCY_SWITCH,
    OBSERVING,
    clusters_of,
    excluded_namespaces,
    is_partly_ready,
    is_silent,
    is_skipped,
    ready_condition,
    shoot_of_cluster,
)
from apis.garden.v1beta1.metric_names import (
    ACCELERATORS,
    COST,
    canonical_metric,
    is_fixed_name,
)
from apis.garden.v1beta1.quota import is_meant_for_shoots
from apis.meta.types.selectors import LabelSelector
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object

UNREADY_GRACE_PERIOD: Final = timedelta(minutes=2)

_NEVER_METERED: Final = "kube-system"
NAME_LABEL: Final = "kubernetes.io/metadata.name"


class MeterState:
    """The information about a stored Meter that is needed to compute a quota's `Enforced` condition.

    `unready_since` is the time at which the Meter became unready, or None if it is ready. A Meter is unready
    if any of its clusters is, or if no cluster has reported yet. Shoot clusters are ignored, because they
    come and go, and their meters don't use the Meter's selector.

    `uncounted` maps each namespace with a refused claim to its labels in the metered cluster. `down_since` is like
    `unready_since`, but ignores the clusters in which only these namespaces are affected.

    `is_silent` is true if the status says that a cluster's meter has stopped. Such a cluster doesn't count as unready.

    `excluded` contains the namespaces that the meter ignores in at least one cluster. `shared_clusters` names the
    clusters that aren't Shoots.
    """

    def __init__(self, meter: Object) -> None:
        self.name: str = meter["metadata"]["name"]
        self.spec: Object = meter["spec"]
        self.metrics: ChargedMetrics = charged_metrics(meter)
        self.selector = LabelSelector.of_object(self.spec["namespaceSelector"])
        self.excluded = excluded_namespaces(meter) | {_NEVER_METERED}
        clusters = clusters_of(meter)
        entries = [cluster for cluster in clusters if shoot_of_cluster(cluster) is None]
        self.shared_clusters = frozenset(text_at(entry, "name") for entry in entries)
        own = [ready_condition(entry) for entry in entries]
        self.uses_selector = self.name != NODES and (bool(own) or not clusters)
        self.has_shoots = len(own) < len(clusters)
        self.is_skipped = bool(clusters) and all(map(is_skipped, clusters))
        self.has_observer = any(ready.get("reason") == OBSERVING for ready in own)
        self.has_emergency = any(ready.get("reason") == EMERGENCY_SWITCH for ready in own)
        self.may_evict = all(entry.get("mayEvict") for entry in entries)
        self.device_class_metrics: set[str] = {
            metric for entry in entries for metric in list_at(entry, "deviceClassMetrics")
        }
        self.uncounted: dict[str, Mapping[str, str]] = {
            namespace["name"]: {**dict_at(namespace, "labels"), NAME_LABEL: namespace["name"]}
            for entry in entries
            for namespace in list_at(entry, "uncountedNamespaces")
        }
        created = meter["metadata"]["creationTimestamp"]
        overall = ready_condition(meter["status"])
        self.is_silent = any(map(is_silent, entries))
        statuses = list(filterfalse(is_silent, entries)) if clusters else [meter["status"]]
        self.unready_since = _unready_since(statuses, created)
        self.down_since = _unready_since(filterfalse(is_partly_ready, statuses), created)
        self.was_ready = parse_rfc3339(overall["lastTransitionTime"]) > parse_rfc3339(created)

    def always_charges(self, metric: str) -> bool:
        """Returns whether the Meter always charges a metric.

        False means that the metric is only charged while some quota names it.

        Only call this for a metric that the Meter can charge.
        """
        priced = (canonical_metric(price["metric"]) for price in self.spec.get("prices") or ())
        is_built_in = is_fixed_name(metric) or metric.startswith("count/")
        return is_built_in or metric in self.metrics.named or metric in priced


def _unready_since(statuses: Iterable[object], created: str) -> datetime | None:
    behind = (ready for ready in map(ready_condition, statuses) if ready.get("status") != "True")
    times = (text_at(ready, "lastTransitionTime") or created for ready in behind)
    return min(map(parse_rfc3339, times), default=None)


@dataclass(frozen=True, slots=True)
class Metering:
    """A snapshot, taken at the time `now`, of everything that can charge usage to quotas.

    `meters` contains the Meters by name. `has_profiles` is true if a CloudProfile exists, which means that
    Shoots can be charged too.

    To keep stored records small, the meter ignores some metrics if child quotas name too many different ones.
    `ignored` is a function that returns those metrics. It has to read all quotas, so it is only
    called when necessary.

    `uncounted_by_quota` maps a quota's storage key to those of its namespaces that have a refused claim.

    `overdue` contains the last heartbeats of the silent meters, except for those in Shoots.
    """

    meters: Mapping[str, MeterState]
    has_profiles: bool
    now: datetime
    ignored: Callable[[], Container[str]] = frozenset
    uncounted_by_quota: Mapping[str, Set[str]] = field(default_factory=dict)
    overdue: Sequence[Heartbeat] = ()

    def for_quota(self, quota: Object) -> "Metering":
        """Returns the snapshot to judge a quota by. A quota for Shoots is judged as if a CloudProfile existed."""
        return replace(self, has_profiles=True) if is_meant_for_shoots(quota) else self

    def is_silent(self, meter: MeterState) -> bool:
        """Reports whether a Meter lacks the heartbeats of a cluster, even if its status doesn't say so yet."""
        return meter.is_silent or any(last.sender.meter == meter.name for last in self.overdue)

    def charging(self, metric: str) -> list[MeterState]:
        """Returns the Meters that can charge a canonical metric."""
        found = [meter for meter in self.meters.values() if metric in meter.metrics]
        devices = self.meters.get(RESOURCE_CLAIMS)
        if devices and not devices.is_skipped and devices not in found and self._includes_gpus(metric):
            found.append(devices)
        return found

    def _includes_gpus(self, metric: str) -> bool:
        """Reports whether the GPUs of pods count toward a metric. If so, those of ResourceClaims do too."""
        if (pods := self.meters.get(PODS)) is None:
            return False
        shared = {*ACCELERATORS, *pods.device_class_metrics}
        if metric == COST:
            return any(price["metric"] in shared for price in list_at(pods.spec, "prices"))
        return metric in shared
