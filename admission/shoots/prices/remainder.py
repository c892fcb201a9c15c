"""Computes what the quotas leave for use inside one cluster, as a core/v1 ResourceQuota.

    services.loadbalancers                                    loadbalancer - the shoot's own
    <class>.storageclass.storage.k8s.io/requests.storage      storage.<class> - the shoot's own disks
                                                              pvc.<class>

If several quotas or metrics limit one resource, the lowest remainder counts, at least zero. Resources
that no quota names are not limited. What a meter charges for use inside the cluster is not subtracted.
"""

import re
from collections.abc import Iterable, Mapping

from apis.garden.v1beta1.metric_names import canonical_metric
from apis.meta.storage.record import Charge
from apis.meta.types.quantity import NANOS, nanos_of, text_of
from apis.meta.values import Object

LOAD_BALANCERS = "services.loadbalancers"
STORAGE_SUFFIX = ".storageclass.storage.k8s.io/requests.storage"

_LOAD_BALANCER = "loadbalancer"
_STEMS = ("storage.", "pvc.")
_STORAGE_CLASS = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_LONGEST_PREFIX = 253
"""In the name of a resource, the part before the slash is a DNS subdomain."""


def remainder(limits: Iterable[Mapping[str, str]], charge: Charge) -> dict[str, str]:
    """Returns `spec.hard` of the ResourceQuota, without classes that cannot name a StorageClass.

    `limits` has the limits of every quota of the shoot; `charge` is the shoot's own.
    """
    left: dict[str, int] = {}
    for metrics in limits:
        for shown, limit in metrics.items():
            metric = canonical_metric(shown) or ""
            name = _resource(metric)
            if name:
                # Load balancers and bytes are whole.
                rest = max(nanos_of(limit) - nanos_of(charge.get(metric, "0")), 0) // NANOS
                left[name] = min(rest, left.get(name, rest))
    return {name: _text(name, left[name]) for name in sorted(left)}


def resource_quota(name: str, hard: Mapping[str, str]) -> Object:
    """Returns a ResourceQuota to apply inside the cluster, so without namespace, uid and version."""
    return {
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": name},
        "spec": {"hard": dict(hard)},
    }


def _resource(metric: str) -> str:
    """Returns the name under which a cluster counts the metric, or "" if it does not."""
    if metric == _LOAD_BALANCER:
        return LOAD_BALANCERS
    for stem in _STEMS:
        if metric.startswith(stem):
            volume_class = metric.removeprefix(stem)
            prefix = volume_class + STORAGE_SUFFIX.partition("/")[0]
            if _STORAGE_CLASS.fullmatch(volume_class) and len(prefix) <= _LONGEST_PREFIX:
                return volume_class + STORAGE_SUFFIX
    return ""


def _text(name: str, amount: int) -> str:
    return text_of(amount * NANOS, "DecimalSI" if name == LOAD_BALANCERS else "BinarySI")
