"""Computes the usage of a PersistentVolumeClaim, following core ResourceQuota in Kubernetes 1.34."""

from typing import Final

from admission.meter_pricing.pod_resources import amounts
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import OF_STORAGE_CLASS
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import ZERO, Nanos
from apis.meta.values import Object

BETA_CLASS: Final = "volume.beta.kubernetes.io/storage-class"
_STORAGE: Final = "requests.storage"


def volume_claim_usage(claim: Object, *, in_shoot: bool) -> Usage:
    """Returns the usage of a volume claim. Raises ValueError for an invalid quantity."""
    spec = claim.get("spec") or {}
    status = claim.get("status") or {}
    size = amounts((spec.get("resources") or {}).get("requests")).get("storage", ZERO)
    size = max(size, amounts(status.get("allocatedResources")).get("storage", ZERO))
    return _usage(claim, size, in_shoot)


def bound_volume_usage(claim: Object, *, in_shoot: bool) -> Usage | None:
    """Returns the usage of the volume that a claim is bound to, or None if it is not bound.

    Raises ValueError for an invalid quantity.
    """
    status = claim.get("status") or {}
    if status.get("phase") != "Bound":
        return None
    return _usage(claim, amounts(status.get("capacity")).get("storage", ZERO), in_shoot)


def broader_metrics(metric: str) -> tuple[str, ...]:
    """Returns the other metrics that include the volumes of a storage class's metric, such as `requests.storage`.

    The result is empty if `metric` doesn't belong to a storage class.
    """
    if metric.startswith("pvc.") and "/" not in metric:
        return (_STORAGE,)
    name, _, general = metric.partition(OF_STORAGE_CLASS)
    if general == _STORAGE:
        return general, f"pvc.{name}"
    return (general, f"count/{general}") if general else ()


def _usage(claim: Object, size: Nanos, in_shoot: bool) -> Usage:
    size = -(-size // NANOS) * NANOS
    usage = {"persistentvolumeclaims": NANOS, _STORAGE: size}
    annotations = claim["metadata"].get("annotations") or {}
    # Unlike a ResourceQuota, ignore an empty annotation. Kubernetes lets a tenant add one to a bound claim.
    if name := annotations.get(BETA_CLASS) or (claim.get("spec") or {}).get("storageClassName"):
        usage |= {f"{name}{OF_STORAGE_CLASS}{key}": nanos for key, nanos in usage.items()}
        if in_shoot:
            usage[f"pvc.{name}"] = size
    return usage
