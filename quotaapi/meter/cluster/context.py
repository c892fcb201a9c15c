"""The clients and caches that all Meters share, similar to the ControllerContext of kube-controller-manager."""

import logging
import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, cast

from admission.meter_pricing.limited_metrics import (
    Quota,
    QuotaMetrics,
    known_selector,
    limited_by,
    parse_metrics,
    parse_quota,
)
from apis.garden.v1beta1.metering.meter import DENY, OBSERVE, WARN
from apis.garden.v1beta1.quotas.quota_fields import MAX_DEPTH
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.meta.clock import utc_now
from apis.meta.unstructured import dict_at, list_at
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.events import EventRecorder
from quotaapi.kube.informer import Informer, RestoreSafeInformer
from quotaapi.kube.keys import Key, key_of
from quotaapi.kube.listing import list_all
from quotaapi.meter.api_resources import APPLIED_QUOTAS, CLAIMS, METERS, QUOTAS
from quotaapi.meter.claims.batches import Batcher
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.cluster.membership import Membership
from quotaapi.meter.cluster.namespaces import Labels, Namespaces
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.workloads.running_services import RunningServices

_log = logging.getLogger(__name__)

_SHOOTS: Final = METERS._replace(plural="shoots")

_POLL_SECONDS: Final = 2
"""The interval at which AppliedQuotas are polled, because they can't be watched."""

_CONTROLLER_REQUESTS: Final = 64
"""The maximum number of requests that the controller has in flight.

With two replicas, the total stays below a server's limit, and leaves some capacity for admission reviews.
"""


def identity_and_spec(obj: Object) -> Object:
    """Returns the name, uid, generation and spec of a Meter or Shoot. All other fields are left out."""
    metadata = {name: obj["metadata"].get(name) for name in ("name", "uid", "generation")}
    return {"metadata": metadata, "spec": obj["spec"]}


def reduced_meter(obj: Object) -> RawMeter:
    """Returns a Meter's name, uid, generation and spec.

    A value that only a newer version knows must not let requests pass unchecked. So an unknown action becomes `Deny`,
    and an unknown expression in the selector matches every namespace.
    """
    meter = identity_and_spec(obj)
    if meter["spec"]["action"] not in (DENY, WARN, OBSERVE):
        meter["spec"] = meter["spec"] | {"action": DENY}
    selector = meter["spec"]["namespaceSelector"]
    if known_selector(selector) is None:
        _log.error("the Meter %s may select too many namespaces until the meter is upgraded", obj["metadata"]["name"])
        meter["spec"] = meter["spec"] | {"namespaceSelector": _known_terms(selector)}
    return cast("RawMeter", meter)


def _known_terms(selector: Object) -> Object:
    labels = dict_at(selector, "matchLabels").items()
    expressions = list_at(selector, "matchExpressions")
    known = {
        "matchLabels": {key: value for key, value in labels if known_selector({"matchLabels": {key: value}})},
        "matchExpressions": [term for term in expressions if known_selector({"matchExpressions": [term]})],
    }
    # kube-apiserver drops empty fields, so the stored webhook would never equal the desired one.
    return {field: terms for field, terms in known.items() if terms}


class MeterContext:
    """The meter's clients and settings, and its informers for namespaces, quotas and the Shoot.

    `limited` contains the metrics that appear in quotas (see `limited_metrics`). `is_emergency` is true while
    the cluster's emergency switch is on, which turns off enforcement. `may_evict` says whether the meter has
    permission to evict pods. `is_eviction_overdue` has an entry for each quota that may have pods to evict. Both are
    None if the evictor hasn't been able to check.

    Three callbacks report changes: `relabelled` for a namespace's labels, `limits_changed` for `limited`, and
    `shoot_changed` for the MeteredCluster and its Shoot. The `read_` methods bypass the informers, and raise KubeError.
    """

    def __init__(
        self,
        cluster: KubeClient,
        server: KubeClient,
        settings: MeterSettings,
        *,
        relabelled: Callable[[str], None],
        limits_changed: Callable[[], None],
        shoot_changed: Callable[[], None],
    ) -> None:
        self.cluster = cluster
        self.server = server
        self.settings = settings
        self.limited: frozenset[str] = frozenset()
        self.is_emergency = False
        self.may_evict: bool | None = None
        self.is_eviction_overdue: Mapping[Key, bool] | None = None
        self.events = EventRecorder(cluster, utc_now, monotonic=time.monotonic)
        self.running_services = RunningServices(settings.unix_time)
        self.membership = Membership(server, settings, shoot_changed)
        self._limits_changed = limits_changed
        self._is_limited_stale = False
        namespace, name = settings.shoot or ("", "")
        self.review_batcher = Batcher(server, CLAIMS.path(namespace))
        self.controller_batcher = Batcher(server, CLAIMS.path(namespace), _CONTROLLER_REQUESTS)
        # A Shoot's meter may only have access to the Shoot's namespace, while the quotas are stored
        # elsewhere.
        self._quota_path = (APPLIED_QUOTAS if settings.shoot else QUOTAS).path(namespace)
        self._quotas = RestoreSafeInformer(
            server,
            self._quota_path,
            parse_quota,
            self._quota_changed,
            updated=self._update_limited,
            watch=not settings.shoot,
            # A shared quota's status changes with every pod, and `parse_quota` reads only the spec.
            watch_query={"specChangesOnly": "true"},
            relist_seconds=_POLL_SECONDS if settings.shoot else 0,
        )
        self.namespaces = Namespaces(cluster, server, settings, relabelled)
        self._shoots = RestoreSafeInformer(
            server,
            _SHOOTS.path(namespace),
            identity_and_spec,
            lambda _key, _before: shoot_changed(),
            selector=f"metadata.name={name}",
        )
        self.informers: tuple[Informer[Any], ...] = (
            self.membership.informer,
            self._quotas,
            *([self._shoots] if settings.shoot else self.namespaces.informers),
        )

    @property
    def shoot(self) -> Object | None:
        return next(iter(self._shoots.values.values()), None)

    @property
    def only_observes(self) -> bool:
        """Whether every Meter is treated as if its action were `Observe`."""
        return self.settings.observe or self.is_emergency

    def action_of(self, meter: RawMeter) -> str:
        """Returns the action that a Meter has in this cluster."""
        action = OBSERVE if self.only_observes else meter["spec"]["action"]
        return WARN if action == DENY and self.membership.only_warns else action

    @property
    def quotas(self) -> Mapping[Key, Quota]:
        return self._quotas.values

    def labels(self, namespace: str) -> Labels | None:
        return self.namespaces.labels(namespace)

    def evicting_quotas(self) -> list[Key]:
        """Returns the cached quotas that are configured to evict pods once their budget is spent."""
        return [key for key, quota in self._quotas.values.items() if quota.evicts]

    def shares_quota(self, quota: Key, namespace: str) -> bool:
        """Guesses whether a namespace's usage counts against the given shared quota.

        The guess is based on the cached labels of the hub's namespace, which the server may not have applied yet.
        """
        found = self.quotas.get(quota)
        on_hub = self.namespaces.on_hub(namespace)
        return bool(found and found.is_shared and on_hub and self.quota_selects(quota, on_hub.labels))

    def quota_selects(self, quota: Key, labels: Labels) -> bool:
        """Reports whether a cached quota selects a namespace with these labels."""
        # Check the parents too, because a child quota's selector may match namespaces that its author has no
        # authority over.
        for _ in range(MAX_DEPTH):
            found = self._quotas.values.get(quota)
            if found is None or found.selector is None or not found.selector.matches(labels):
                return False
            if found.parent is None:
                return True
            quota = Key(*found.parent)
        return False

    def shares_any_quota(self, namespace: str, others: Iterable[str]) -> bool:
        """Guesses whether a namespace shares a quota with any of the namespaces in `others`.

        The result is also true if one of them is charged to the same namespace on the hub.
        """
        if not (names := set(others)):
            return False
        if self.namespaces.charged_to(namespace) in map(self.namespaces.charged_to, names):
            return True
        if (on_hub := self.namespaces.on_hub(namespace)) is None:
            return False
        own = [key for key, quota in self.quotas.items() if quota.is_shared and self.quota_selects(key, on_hub.labels)]
        return any(self.shares_quota(quota, other) for quota in own for other in names)

    async def read_limited(self) -> frozenset[str]:
        quotas, _ = await list_all(self.server, self._quota_path, {}, lambda obj: (key_of(obj), parse_metrics(obj)))
        return self._limited_by(dict(quotas))

    async def read_meter(self, name: str) -> RawMeter | None:
        found = (await read(self.server, METERS, Key("", name))).obj
        return None if found is None else reduced_meter(found)

    async def read_shoot(self) -> Object | None:
        if self.settings.shoot is None:
            return None
        found = (await read(self.server, _SHOOTS, Key(*self.settings.shoot))).obj
        return None if found is None else identity_and_spec(found)

    def _limited_by(self, quotas: Mapping[Key, QuotaMetrics]) -> frozenset[str]:
        if self.settings.shoot:
            # These are AppliedQuotas, which all apply to the Shoot's namespace.
            return frozenset(metric for quota in quotas.values() for metric in quota.names)
        return limited_by(quotas)

    def _quota_changed(self, key: Key, before: Quota | None) -> None:
        after = self.quotas.get(key)
        if before is None or after is None or before.metrics != after.metrics:
            self._is_limited_stale = True

    def _update_limited(self) -> None:
        """Recomputes `limited` if the latest watch event or list has changed any quota's metrics."""
        if not self._is_limited_stale:
            return
        self._is_limited_stale = False
        limited = self._limited_by({key: quota.metrics for key, quota in self.quotas.items()})
        if limited != self.limited:
            self.limited = limited
            self._limits_changed()
