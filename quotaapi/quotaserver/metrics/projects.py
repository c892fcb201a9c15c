"""Exports what the alerts for a project's own address need. That address is an annotation on its binding.

The ends of clusters are reported by address instead of by quota, so that a project hears of each one only once, and
only at the address of the cluster's own binding. Tenants choose the number of their Shoots and private bindings, so
only the coming days are reported, and each namespace has a maximum.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from heapq import nsmallest
from typing import Final

from prometheus_client import Metric

from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.secretbindings import NOTIFY, PRIVATE_SECRET_BINDING, address_of
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.unstructured import is_terminating

type Times = Mapping[str, Sequence[float]]
"""Unix times at which Shoots will be deleted, by the key of their binding. Each binding has at least one."""

type _Series = dict[tuple[str, ...], float]

MAX_ENDS: Final = 50
"""The maximum number of a namespace's expirations that are reported, and of its predictions."""

_HORIZON: Final = timedelta(days=4)
"""An alert starts three days ahead. If it is about a prediction, it lasts until that is four days away."""

_INFO = metrics.sampled(
    "quotaapi_project_info",
    f"Always 1, for each quota that applies to a binding with the annotation `{NOTIFY}`. `recipient` is that "
    "address. A quota has at most one for each namespace.",
    ("quota_namespace", "quota", "workload_namespace", "recipient"),
)
_EXPIRATION = metrics.sampled(
    "quotaapi_project_expiration_timestamp_seconds",
    "Each time in the next four days at which a Shoot expires whose binding has an address. `expiration_time` repeats "
    f"the value. Only a namespace's first {MAX_ENDS} are reported.",
    ("workload_namespace", "recipient", "expiration_time"),
)
_PREDICTED_EXPIRATION = metrics.sampled(
    "quotaapi_project_predicted_expiration_timestamp_seconds",
    "Like a project's expirations, but for the times at which budgets are predicted to delete Shoots. These times "
    "move, so `prediction` identifies one by its binding and its position, as in `crosssecretbindings/trial/1`.",
    ("workload_namespace", "recipient", "prediction"),
)


def addresses_of(bindings: Iterable[Record]) -> dict[str, str]:
    """Returns the address of each binding that has one, by its key, in the order of their precedence.

    A binding that a project can write itself comes after a sponsor's, and one that has ended after its successor.
    """
    # Searching the bytes saves decoding the bindings that have no address.
    marker = NOTIFY.encode()
    found = []
    for record in (record for record in bindings if marker in record.body):
        binding = record.object()
        if address := address_of(binding):
            found.append((binding["kind"] == PRIVATE_SECRET_BINDING.kind, is_terminating(binding), record.key, address))
    return {key: address for _, _, key, address in sorted(found)}


def project_info(addresses: Mapping[str, str], quotas_of: Callable[[str], Iterable[QuotaRef]]) -> Metric:
    """Returns the metric that has one address for each quota and namespace, because PromQL can't join several."""
    chosen: dict[tuple[str, str, str], str] = {}
    for binding_key, address in addresses.items():
        _, namespace, _ = split_object_key(binding_key)
        for quota in quotas_of(binding_key):
            chosen.setdefault((*quota, namespace), address)
    return _INFO.by({(*labels, address): 1 for labels, address in chosen.items()})


def project_ends(addresses: Mapping[str, str], stored: Times, predicted: Times, now: datetime) -> Iterator[Metric]:
    """Yields the metrics with the expirations and the predictions that each address will soon hear of."""
    horizon = (now + _HORIZON).timestamp()
    expirations: dict[str, _Series] = {}
    predictions: dict[str, _Series] = {}
    for binding_key, address in addresses.items():
        plural, namespace, name = split_object_key(binding_key)
        for time in _before(horizon, stored.get(binding_key, ())):
            expirations.setdefault(namespace, {})[namespace, address, str(int(time))] = time
        for position, time in enumerate(_before(horizon, predicted.get(binding_key, ())), 1):
            predictions.setdefault(namespace, {})[namespace, address, f"{plural}/{name}/{position}"] = time
    yield _EXPIRATION.by(_first_of_each(expirations.values()))
    yield _PREDICTED_EXPIRATION.by(_first_of_each(predictions.values()))


def _before(horizon: float, times: Iterable[float]) -> list[float]:
    return sorted({time for time in times if time < horizon})


def _first_of_each(namespaces: Iterable[_Series]) -> _Series:
    return {
        labels: series[labels] for series in namespaces for labels in nsmallest(MAX_ENDS, series, series.__getitem__)
    }
