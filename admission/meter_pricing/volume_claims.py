"""Counts a PersistentVolumeClaim as core ResourceQuota of Kubernetes 1.34 does."""

from typing import Final

from admission.meter_pricing.pod_resources import amounts
from admission.quota.usage import Usage
from apis.meta.types.quantity import NANOS
from apis.meta.values import Object

_BETA_CLASS: Final = "volume.beta.kubernetes.io/storage-class"


def volume_claim_usage(claim: Object, *, in_shoot: bool) -> Usage:
    """Returns the usage of a volume claim. Raises ValueError for an invalid quantity."""
    spec, status = claim.get("spec") or {}, claim.get("status") or {}
    size = amounts((spec.get("resources") or {}).get("requests")).get("storage", 0)
    size = max(size, amounts(status.get("allocatedResources")).get("storage", 0))
    size = -(-size // NANOS) * NANOS
    usage = {"persistentvolumeclaims": NANOS, "requests.storage": size}
    annotations = claim["metadata"].get("annotations") or {}
    if name := annotations.get(_BETA_CLASS, spec.get("storageClassName")):
        usage |= {f"{name}.storageclass.storage.k8s.io/{key}": n for key, n in usage.items()}
        if in_shoot:
            usage[f"pvc.{name}"] = size
    return usage
