"""Exports when each namespace's Shoots will be deleted as Prometheus metrics, from the watch cache.

Tenants choose the names and the number of their Shoots, so a namespace has one series per quota, which names no Shoot.
`projects.py` has the series for a project's own address.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from itertools import chain

from prometheus_client import Metric

from admission.quota.model.selection import SelectingQuota, Selection
from admission.quota.model.view_cache import ViewCache
from admission.quota.model.views import QuotaView, binding_view
from apis.garden.storage_keys import NAMESPACE_LEDGERS, namespace_of_ledger, resource_prefix, split_object_key
from apis.garden.v1beta1.common.fields import EXPIRING
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.register import QUOTA, SHOOT
from apis.meta import metrics
from apis.meta.storage.record import Record
from quotaapi.quotaserver.metrics.projects import Times, addresses_of, project_ends, project_info
from quotaapi.quotaserver.reports.stored_dates import stored_dates
from storage.interface import Reader

_LABELS = ("quota_namespace", "quota", "workload_namespace")
_NEXT_EXPIRATION = metrics.sampled(
    "quotaapi_shoot_next_expiration_timestamp_seconds",
    "Earliest time at which one of a namespace's Shoots under a quota expires. A Shoot counts under each quota of its "
    "binding, and under the narrowest one that selects the namespace. Without any, the quota's labels are empty.",
    _LABELS,
)
_PREDICTED_EXPIRATION = metrics.sampled(
    "quotaapi_shoot_predicted_expiration_timestamp_seconds",
    "Earliest time at which a budget with `whenSpent: Expire` is predicted to delete one of a namespace's Shoots. "
    "The labels are those of the next expiration. It can be a minute out of date.",
    _LABELS,
)
_COMPLETE = metrics.sampled(
    "quotaapi_shoot_expirations_complete",
    "1 if this server reports all expirations and predictions, and 0 while it is still reading the Shoots.",
)


def expiration_metrics(reader: Reader, views: ViewCache, predicted: Times | None, now: datetime) -> Iterator[Metric]:
    """Returns the metrics. The iterator decodes the Shoots lazily, and may be consumed in another thread.

    `predicted` is None until the server has made its first prediction.
    """
    quotas = reader.cached(resource_prefix(QUOTA.plural))
    bindings = chain(*(reader.cached(resource_prefix(plural)) or () for plural in BINDING_PLURALS.values()))
    scopes = _Scopes(
        {record.key: views.quota(record) for record in quotas or ()},
        {record.key: record for record in bindings},
        {namespace_of_ledger(record.key): record for record in reader.cached(NAMESPACE_LEDGERS) or ()},
    )
    shoots = reader.by_index(SHOOT.plural, EXPIRING, EXPIRING)
    is_complete = quotas is not None and predicted is not None
    return chain([_COMPLETE.of(is_complete)], _families(scopes, shoots, predicted or {}, now))


class _Scopes:
    """Finds the quotas that apply to a binding's Shoots. It decodes each record at most once."""

    def __init__(
        self, quotas: Mapping[str, QuotaView], bindings: Mapping[str, Record], ledgers: Mapping[str, Record]
    ) -> None:
        self.bindings = bindings
        self.quotas = quotas
        self._ledgers = ledgers
        self._listed: dict[str, Sequence[str]] = {}
        self._selecting: dict[str, Sequence[str]] = {}

    def all_of(self, binding_key: str) -> list[QuotaRef]:
        """Returns the quotas that a binding lists, and those that select its namespace."""
        return self._existing(*self._listed_by(binding_key), *self._selecting_of(binding_key))

    def nearest_to(self, binding_key: str) -> list[QuotaRef]:
        """Returns the quotas that a binding lists, and the narrowest one that selects its namespace."""
        return self._existing(*self._listed_by(binding_key), *self._selecting_of(binding_key)[:1])

    def _existing(self, *keys: str) -> list[QuotaRef]:
        return [self.quotas[key].ref for key in keys if key in self.quotas]

    def _listed_by(self, binding_key: str) -> Sequence[str]:
        if binding_key not in self._listed:
            binding = self.bindings.get(binding_key)
            self._listed[binding_key] = binding_view(binding).quota_keys if binding else ()
        return self._listed[binding_key]

    def _selecting_of(self, binding_key: str) -> Sequence[str]:
        _, namespace, _ = split_object_key(binding_key)
        if namespace not in self._selecting:
            ledger = self._ledgers.get(namespace)
            self._selecting[namespace] = _narrowest_first(Selection.of_record(ledger).quotas) if ledger else ()
        return self._selecting[namespace]


def _narrowest_first(selecting: Sequence[SelectingQuota]) -> list[str]:
    # Parents are listed before their children, and a namespace's own quota is narrower than a shared one.
    children_first = reversed(selecting)
    return [quota.key for quota in sorted(children_first, key=lambda quota: quota.scope.has_total)]


def _families(scopes: _Scopes, shoots: Sequence[Record], predicted: Times, now: datetime) -> Iterator[Metric]:
    stored = _expirations(scopes, shoots, now)
    yield _NEXT_EXPIRATION.by(_earliest(scopes, stored))
    yield _PREDICTED_EXPIRATION.by(_earliest(scopes, predicted))
    addresses = addresses_of(scopes.bindings.values())
    yield project_info(addresses, scopes.all_of)
    yield from project_ends(addresses, stored, predicted, now)


def _expirations(scopes: _Scopes, shoots: Sequence[Record], now: datetime) -> Times:
    times: dict[str, list[float]] = {}
    for dates in (stored_dates(record.object()) for record in shoots):
        if not dates.is_terminating and (end := dates.end(now, scopes.quotas.get)):
            times.setdefault(dates.binding_key, []).append(end.time.timestamp())
    return times


def _earliest(scopes: _Scopes, by_binding: Times) -> dict[tuple[str, str, str], float]:
    """Returns the earliest time for each quota and namespace."""
    series: dict[tuple[str, str, str], float] = {}
    for binding_key, times in by_binding.items():
        _, namespace, _ = split_object_key(binding_key)
        first = min(times)
        for quota in scopes.nearest_to(binding_key) or [QuotaRef("", "")]:
            series[*quota, namespace] = min(first, series.get((*quota, namespace), first))
    return series
