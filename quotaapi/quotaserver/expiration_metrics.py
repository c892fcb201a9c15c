"""Exports the next expiration of a Shoot in each namespace as a Prometheus metric, from the watch cache.

Tenants choose the names and the number of their Shoots, so a namespace has a single series, which names no Shoot.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

from prometheus_client import Metric

from admission.quota.model.selection import Selection
from admission.quota.model.view_cache import ViewCache
from admission.quota.model.views import QuotaView, binding_view
from admission.shoots.kind import SHOOT_KIND
from admission.shoots.lifetimes import expiration_of
from apis.garden.storage_keys import NAMESPACE_LEDGERS, namespace_of_ledger, resource_prefix
from apis.garden.v1beta1.common.fields import EXPIRING
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.quotas.quota_fields import Scope
from apis.garden.v1beta1.register import QUOTA, SHOOT
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.unstructured import is_terminating, own_namespace
from storage.interface import Reader

_NARROWEST_FIRST: Final = (Scope.PROJECT, Scope.SHARED, Scope.SECRET)

_NEXT_EXPIRATION = metrics.sampled(
    "quotaapi_shoot_next_expiration_timestamp_seconds",
    "Earliest time at which one of a namespace's Shoots expires. Omitted if none does. The other labels name that "
    "Shoot's quota with the narrowest scope, or are empty if it has no quota.",
    ("quota_namespace", "quota", "workload_namespace"),
)


def expiration_metrics(reader: Reader, views: ViewCache) -> Iterator[Metric]:
    """Returns the metric. The iterator decodes the Shoots lazily, and may be consumed in another thread."""
    shoots = reader.by_index(SHOOT.plural, EXPIRING, EXPIRING)
    if not shoots:
        return iter([_NEXT_EXPIRATION.by({})])
    quotas = {record.key: views.quota(record) for record in reader.cached(resource_prefix(QUOTA.plural)) or ()}
    bindings = chain(*(reader.cached(resource_prefix(plural)) or () for plural in BINDING_PLURALS.values()))
    return _families(shoots, quotas, list(bindings), reader.cached(NAMESPACE_LEDGERS) or ())


def _families(
    shoots: Sequence[Record], quotas: Mapping[str, QuotaView], bindings: Sequence[Record], ledgers: Sequence[Record]
) -> Iterator[Metric]:
    binding_of = {record.key: record for record in bindings}
    ledger_of = {namespace_of_ledger(record.key): record for record in ledgers}
    series = {}
    for namespace, (expires, binding_key) in _earliest(shoots).items():
        keys = list(binding_view(binding_of[binding_key]).quota_keys if binding_key in binding_of else ())
        if namespace in ledger_of:
            # Parents are listed before their children.
            keys += (quota.key for quota in reversed(Selection.of_record(ledger_of[namespace]).quotas))
        known = (quotas[key] for key in keys if key in quotas)
        narrowest = min(known, key=lambda quota: _NARROWEST_FIRST.index(quota.scope), default=None)
        series[*(narrowest.ref if narrowest else ("", "")), namespace] = expires
    yield _NEXT_EXPIRATION.by(series)


def _earliest(shoots: Sequence[Record]) -> dict[str, tuple[float, str]]:
    """Returns each namespace's earliest expiration as a Unix time, and the key of that Shoot's binding."""
    earliest: dict[str, tuple[float, str]] = {}
    for shoot in (record.object() for record in shoots):
        if (expires := expiration_of(shoot)) and not is_terminating(shoot):
            found = (expires.timestamp(), *SHOOT_KIND.bindings(shoot))
            earliest[own_namespace(shoot)] = min(found, earliest.get(own_namespace(shoot), found))
    return earliest
