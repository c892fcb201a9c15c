"""The pods that the benchmarks create.

This module also defines the API requests in a pod's lifecycle, and three kinds of admission control for pods.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace

from hack.bench import workloads
from hack.bench.workloads import API_VERSION, NAMESPACE, Object, Workload, Write, manifest

METERED = {"metered": "true"}
"""The labels of the namespaces that the Meter and its quota select."""

_TIME = "2026-01-01T00:00:00Z"
_IMAGE = "example.org/web:1.0"


def _core(kind: str, name: str, **fields: object) -> Object:
    return manifest(kind, name, api_version="v1", **fields)


def _small_pod(name: str) -> Object:
    container = {
        "name": "main",
        "image": _IMAGE,
        "ports": [{"containerPort": 8080}],
        "resources": {"requests": {"cpu": "250m", "memory": "512Mi"}},
    }
    return _core("Pod", name, spec={"containers": [container]})


def typical_pod(name: str) -> Object:
    """Returns a pod like one from a Deployment, with labels, annotations, environment variables, probes and limits."""
    pod = _small_pod(name)
    probe = {"httpGet": {"path": "/healthz", "port": 8080}}
    labels = {f"app.kubernetes.io/{key}": "web" for key in ("name", "instance", "component")}
    pod["metadata"]["labels"] = labels | {"pod-template-hash": "5d8f7c6b9d"}
    pod["metadata"]["annotations"] = {"checksum/config": "0" * 64, "prometheus.io/port": "8080"}
    (container,) = pod["spec"]["containers"]
    container["env"] = [{"name": f"SETTING_{n}", "value": f"value-{n}"} for n in range(10)]
    container["resources"]["limits"] = {"memory": "1Gi"}
    container |= {"livenessProbe": probe, "readinessProbe": probe}
    return pod


def deployment(workload: Workload, replicas: int) -> Write:
    """Returns the API request that creates a Deployment of typical pods in a workload's namespace."""
    pod = typical_pod("web")
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": pod["spec"]}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    namespace = workload.collection.split("/")[-2]
    body = manifest("Deployment", "web", api_version="apps/v1", spec=spec)
    return Write(f"/apis/apps/v1/namespaces/{namespace}/deployments", body)


def _status(path: str, phase: str, state: Object) -> Write:
    """Returns the status update that a kubelet sends when a pod enters a phase."""
    is_ready = phase == "Running"
    container = {
        "name": "main",
        "image": _IMAGE,
        "imageID": f"example.org/web@sha256:{'0' * 64}",
        "containerID": f"containerd://{'0' * 64}",
        "ready": is_ready,
        "restartCount": 0,
        "state": state,
    }
    conditions = [
        {"type": kind, "status": str(is_ready), "lastTransitionTime": _TIME}
        for kind in ("PodReadyToStartContainers", "ContainersReady", "Ready")
    ]
    status = {"phase": phase, "startTime": _TIME, "hostIP": "10.1.0.1", "podIP": "10.2.0.1"}
    details = {"conditions": conditions, "containerStatuses": [container]}
    return Write(f"{path}/status", {"status": status | details}, "PATCH")


def life(collection: str, build: Callable[[str], Object]) -> Mapping[str, Callable[[str], Write]]:
    """Returns the stages of a pod's lifecycle in order.

    Each comes with a function that builds its API request from the pod's name.
    """
    running = {"running": {"startedAt": _TIME}}
    ended = {"terminated": {"exitCode": 0}}
    return {
        "create": lambda name: Write(collection, build(name)),
        "bind": lambda name: Write(f"{collection}/{name}/binding", _core("Binding", name, target={"name": "node"})),
        "start": lambda name: _status(f"{collection}/{name}", "Running", running),
        "finish": lambda name: _status(f"{collection}/{name}", "Succeeded", ended),
        "delete": lambda name: Write(f"{collection}/{name}", {}, "DELETE"),
    }


def in_namespace(name: str, labels: Mapping[str, str], *setup: Write, quota: str = "") -> Workload:
    """Returns a Workload that creates pods in a new namespace.

    Its setup also creates the default service account, because the controller that normally does so isn't
    running.
    """
    path = f"/api/v1/namespaces/{name}"
    own = (
        Write("/api/v1/namespaces", workloads.namespace(name, labels)),
        Write(f"{path}/serviceaccounts", _core("ServiceAccount", "default")),
    )
    return Workload("pods", f"{path}/pods", _small_pod, (*own, *setup), quota, "pods")


WITHOUT_QUOTA = in_namespace("unlimited", {})

_LIMITS = {"requests.cpu": "1G", "requests.memory": "1Ei", "pods": "1G"}
_QUOTAS = "/api/v1/namespaces/core/resourcequotas"
_QUOTA = _core("ResourceQuota", "total", spec={"hard": _LIMITS})
_STATUS = {"status": {"hard": _LIMITS, "used": dict.fromkeys(_LIMITS, "0")}}
UNDER_RESOURCE_QUOTA = in_namespace(
    "core", {}, Write(_QUOTAS, _QUOTA), Write(f"{_QUOTAS}/total/status", _STATUS, "PATCH"), quota=f"{_QUOTAS}/total"
)

_RBAC = "rbac.authorization.k8s.io/v1"
_READER = {
    "apiVersion": _RBAC,
    "kind": "ClusterRole",
    "metadata": {"name": "pods", "labels": {"quota.garden.sapcloud.io/aggregate-to-meter": "true"}},
    "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "watch"]}],
}
CLAIMS = replace(workloads.claims("metered", METERED), collection=workloads.ALL_CLAIMS, metric="pods")
"""The claims that the meter creates for the pods, and the quota that counts them."""

UNDER_METER = in_namespace(
    "metered",
    METERED,
    Write("/api/v1/namespaces", workloads.namespace(NAMESPACE, {})),
    Write(f"/apis/{_RBAC}/clusterroles", _READER),
    quota=CLAIMS.quota,
)
_PRICES = [
    {"metric": "requests.cpu", "perHour": "0.04"},
    {"metric": "requests.memory", "perHour": "0.005", "per": "1Gi"},
]
_METER_SPEC = {"version": "v1", "prices": _PRICES, "namespaceSelector": {"matchLabels": METERED}}
METER = Write(f"/apis/{API_VERSION}/meters", manifest("Meter", "pods", spec=_METER_SPEC))


def under_webhook(client_config: Object) -> Workload:
    """Returns a Workload whose pods are checked only by a validating webhook."""
    labels = {"webhook": "idle"}
    rule = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"]}
    webhook = {
        "name": "idle.example.org",
        "clientConfig": client_config,
        "rules": [rule | {"resources": ["pods"]}],
        "namespaceSelector": {"matchLabels": labels},
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
    }
    version = "admissionregistration.k8s.io/v1"
    kind = "ValidatingWebhookConfiguration"
    configuration = manifest(kind, "idle", api_version=version, webhooks=[webhook])
    path = f"/apis/{version}/validatingwebhookconfigurations"
    return in_namespace("idle", labels, Write(path, configuration))
