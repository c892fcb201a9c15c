"""The limits and the objects that both namespaces get. CPU is in millicores, and storage is in GiB."""

from tests.helpers.clients.api import Object
from tests.helpers.kubernetes.applications import a_kind, a_volume_claim, a_workload, pod_spec_of
from tests.helpers.objects.builders import a_core

CPU = "requests.cpu"
STORAGE = "requests.storage"
VOLUMES = "persistentvolumeclaims"

LIMITS = {"pods": 8, CPU: 4000, VOLUMES: 3, STORAGE: 30}
UNITS = {"pods": "", CPU: "m", VOLUMES: "", STORAGE: "Gi"}
HARD = {metric: f"{amount}{UNITS[metric]}" for metric, amount in LIMITS.items()}

MAX_CLAIMS = 16
"""The servers' bound on a namespace's claims. The limits allow fewer objects, so only finished pods can exceed it."""

COST_CENTER = {"cost-center": "research"}
"""The label that a crowded cluster requires."""

DEFAULT_CPU = 300
LIMIT_RANGE = a_core(
    "LimitRange", "defaults", spec={"limits": [{"type": "Container", "defaultRequest": {"cpu": f"{DEFAULT_CPU}m"}}]}
)
STORAGE_CLASS = a_kind(
    "storage.k8s.io/v1", "StorageClass", "growing", provisioner="example.com/none", allowVolumeExpansion=True
)


def with_cost_center(obj: Object) -> Object:
    """Returns a copy of an object or a pod template that has the label `COST_CENTER`."""
    metadata = obj["metadata"]
    return obj | {"metadata": metadata | {"labels": metadata.get("labels", {}) | COST_CENTER}}


def containers(cpu: int, image: str = "none") -> list[Object]:
    """Returns a pod's containers. If `cpu` is the default, they leave it to the LimitRange."""
    requests = {} if cpu == DEFAULT_CPU else {"cpu": f"{cpu}m"}
    return [{"name": "main", "image": image, "resources": {"requests": requests}}]


def a_sized(kind: str, name: str, cpu: int, replicas: int = 1, **spec: object) -> Object:
    """Returns a Pod, Deployment or Job whose pods each request this much CPU."""
    workload = a_workload(kind, name, replicas, None, **spec)
    pod_spec_of(workload)["containers"] = containers(cpu)
    if template := workload["spec"].get("template"):
        workload["spec"]["template"] = with_cost_center(template)
    return with_cost_center(workload)


def a_growing_claim(name: str, gibibytes: int) -> Object:
    claim = a_volume_claim(name, gibibytes)
    claim["spec"]["storageClassName"] = STORAGE_CLASS["metadata"]["name"]
    return with_cost_center(claim)


def a_volume_for(claim: Object) -> Object:
    """Returns the PersistentVolume that a provisioner would create for a stored claim."""
    spec = {
        "accessModes": claim["spec"]["accessModes"],
        "capacity": claim["spec"]["resources"]["requests"],
        "storageClassName": claim["spec"]["storageClassName"],
        "claimRef": {field: claim["metadata"][field] for field in ("namespace", "name", "uid")},
        "hostPath": {"path": "/none"},
    }
    return a_core("PersistentVolume", f"pvc-{claim['metadata']['uid']}", spec=spec)
