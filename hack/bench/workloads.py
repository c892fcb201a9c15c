"""The objects that the benchmarks create, and the quotas that they are charged to.

To measure the creates of another kind, define a Workload and add it to a server's `workloads` in servers.py.
Workloads with the same name share the rows of the table.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

Object = dict[str, Any]

_GROUP = "garden.sapcloud.io"
API_VERSION = f"{_GROUP}/v1beta1"
NAMESPACE = "garden-bench"
_GARDEN = f"/apis/{API_VERSION}/namespaces/{NAMESPACE}"


@dataclass(frozen=True, slots=True)
class Write:
    """An API request that creates, updates or deletes an object."""

    path: str
    body: Object
    method: str = "POST"


@dataclass(frozen=True, slots=True)
class Workload:
    """A kind of object that a benchmark creates, together with the quota that counts it."""

    name: str
    collection: str
    """The path that the objects are posted to."""
    build: Callable[[str], Object]
    """Returns an object with the given name."""
    setup: Sequence[Write]
    quota: str
    """The path of a quota that counts the objects."""
    metric: str
    """The key of that count in the quota's `status.used`."""


def manifest(kind: str, name: str, *, api_version: str = API_VERSION, **fields: object) -> Object:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def _shoot(name: str) -> Object:
    """Returns a typical shoot, with two worker groups, add-ons, DNS and a maintenance window."""
    workers = [
        {
            "name": f"cpu-{machine}",
            "machineType": machine,
            "volumeType": "gp2",
            "volumeSize": "50Gi",
            "autoScalerMin": 1,
            "autoScalerMax": 3,
        }
        for machine in ("small", "large")
    ]
    spec = {
        "cloud": {
            "profile": "aws",
            "region": "eu-west-1",
            "secretBindingRef": {"kind": "CrossSecretBinding", "name": "account"},
            "aws": {"workers": workers, "zones": ["eu-west-1a"]},
        },
        "kubernetes": {"version": "1.14.0", "kubeAPIServer": {"enableBasicAuthentication": True}},
        "addons": {"nginx-ingress": {"enabled": True}, "kubernetes-dashboard": {"enabled": True}},
        "dns": {"provider": "aws-route53", "domain": "bench.example.org"},
        "maintenance": {
            "timeWindow": {"begin": "220000+0100", "end": "230000+0100"},
            "autoUpdate": {"kubernetesVersion": True},
        },
    }
    shoot = manifest("Shoot", name, spec=spec)
    shoot["metadata"]["labels"] = {"team": "bench", "purpose": "evaluation"}
    return shoot


_CONSTRAINTS = {
    "machineTypes": [
        {"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi"},
        {"name": "large", "cpu": "4", "gpu": "0", "memory": "16Gi"},
    ],
    "volumeTypes": [{"name": "gp2", "class": "standard"}],
}
_PLENTY = {"cpu": "1G", "memory": "1Ei", "storage.standard": "1Ei", "shoots": "1G"}

SHOOTS = Workload(
    name="shoots",
    collection=f"{_GARDEN}/shoots",
    build=_shoot,
    setup=(
        Write(
            f"/apis/{API_VERSION}/cloudprofiles",
            manifest("CloudProfile", "aws", spec={"aws": {"constraints": _CONSTRAINTS}}),
        ),
        Write(f"{_GARDEN}/quotas", manifest("Quota", "total", spec={"scope": "secret", "metrics": _PLENTY})),
        Write(
            f"{_GARDEN}/crosssecretbindings",
            manifest(
                "CrossSecretBinding",
                "account",
                secretRef={"namespace": NAMESPACE, "name": "account"},
                quotas=[{"namespace": NAMESPACE, "name": "total"}],
            ),
        ),
    ),
    quota=f"{_GARDEN}/quotas/total",
    metric="shoots",
)

_BUDGET = {"spec": {"budget": {"metrics": {"cpu": "1G", "memory": "1Ei"}}}}
BUDGETED_SHOOTS = replace(
    SHOOTS, setup=(*SHOOTS.setup, Write(f"{SHOOTS.quota}?fieldValidation=Strict", _BUDGET, "PATCH"))
)

_ACCOUNT = (
    Write("/api/v1/namespaces", manifest("Namespace", NAMESPACE, api_version="v1")),
    Write(f"/api/v1/namespaces/{NAMESPACE}/secrets", manifest("Secret", "account", api_version="v1")),
)
AGGREGATED_SHOOTS = replace(SHOOTS, setup=(*_ACCOUNT, *SHOOTS.setup))
"""The same shoots for a server in a cluster, where their namespace and secret must exist."""

ALL_CLAIMS = f"/apis/{API_VERSION}/quotaclaims"
_CLAIMED = {"requests.cpu": "250m", "requests.memory": "512Mi", "pods": "1"}


def old_namespace(name: str, labels: Mapping[str, str]) -> Object:
    """Returns a Namespace that is older than the history, or its users wouldn't be allowed to see that."""
    obj = namespace(name, labels)
    obj["metadata"] |= {"uid": name, "creationTimestamp": "2020-01-01T00:00:00Z"}
    return obj


def claims_in(name: str) -> str:
    """Returns the path of a namespace's claims."""
    return f"/apis/{API_VERSION}/namespaces/{name}/quotaclaims"


def namespace(name: str, labels: Mapping[str, str]) -> Object:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def claims(name: str, labels: Mapping[str, str]) -> Workload:
    """Returns a Workload that creates claims in the namespace `name`.

    Its quota is also called `name`, and selects the namespaces that have `labels`.
    """
    spec = {
        "scope": "shared",
        "namespaceSelector": {"matchLabels": labels},
        "metrics": {"requests.cpu": "1G", "requests.memory": "1Ei", "pods": "1G", "quotaclaims": "1G"},
    }
    return Workload(
        name="claims",
        collection=claims_in(name),
        build=lambda claim: manifest("QuotaClaim", claim, spec={"metrics": _CLAIMED}),
        setup=(Write(f"{_GARDEN}/quotas", manifest("Quota", name, spec=spec)),),
        quota=f"{_GARDEN}/quotas/{name}",
        metric="quotaclaims",
    )


_SCHEMA = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
_DEFINITION = manifest(
    "CustomResourceDefinition",
    f"shoots.{_GROUP}",
    api_version="apiextensions.k8s.io/v1",
    spec={
        "group": _GROUP,
        "scope": "Namespaced",
        "names": {"kind": "Shoot", "plural": "shoots"},
        "versions": [{"name": "v1beta1", "served": True, "storage": True, "schema": {"openAPIV3Schema": _SCHEMA}}],
    },
)
_COUNT = f"count/shoots.{_GROUP}"
_RESOURCE_QUOTAS = f"/api/v1/namespaces/{NAMESPACE}/resourcequotas"
_RESOURCE_QUOTA = manifest(
    "ResourceQuota",
    "total",
    api_version="v1",
    spec={"hard": {_COUNT: "1G"}},
    status={"hard": {_COUNT: "1G"}, "used": {_COUNT: "0"}},
)

CUSTOM_SHOOTS = Workload(
    name="shoots",
    collection=SHOOTS.collection,
    build=_shoot,
    setup=(
        Write("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", _DEFINITION),
        Write("/api/v1/namespaces", manifest("Namespace", NAMESPACE, api_version="v1")),
        Write(_RESOURCE_QUOTAS, _RESOURCE_QUOTA),
        # A ResourceQuota admits nothing until it has a status, and no kube-controller-manager is running to
        # set one.
        Write(f"{_RESOURCE_QUOTAS}/total/status", _RESOURCE_QUOTA, "PUT"),
    ),
    quota=f"{_RESOURCE_QUOTAS}/total",
    metric=_COUNT,
)
"""The same Shoots for kube-apiserver, defined as a custom resource and counted by a ResourceQuota."""
