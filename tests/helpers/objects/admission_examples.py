"""Valid objects and in-memory lookups for the tests of admission plugins."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from admission.attributes import CreateAttributes, DeleteAttributes, UpdateAttributes
from admission.cluster_lookups import NamespacePhase
from admission.quota.model.views import BindingView, QuotaLifetime, QuotaView, binding_view, lifetime_of
from admission.shoots.prices.charges import ShootCharge, charge
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.encoding import codec
from apis.meta.resource import Resource
from apis.meta.storage.record import Header, Record, encode_body
from apis.meta.user import UserInfo
from apis.meta.values import Object
from tests.helpers.objects import builders

GROUP = "garden.sapcloud.io/v1beta1"
NAMESPACE = "garden-dev"
NOW = datetime(2019, 4, 1, 12, 0, 0, tzinfo=UTC)
USER = UserInfo("mia", ("system:authenticated",))

AWS: Object = {
    "constraints": {
        "machineTypes": [
            {"name": "m4.large", "cpu": "2", "gpu": "0", "memory": "8Gi", "usable": True},
            {"name": "m4.xlarge", "cpu": "4", "gpu": "0", "memory": "16Gi", "usable": True},
            {"name": "m4.16xlarge", "cpu": "64", "gpu": "0", "memory": "256Gi", "usable": False},
            {"name": "p2.xlarge", "cpu": "4", "gpu": "1", "memory": "61Gi"},
        ],
        "volumeTypes": [
            {"name": "gp2", "class": "standard", "usable": True},
            {"name": "io1", "class": "premium", "usable": False},
        ],
    }
}
OPENSTACK: Object = {
    "constraints": {
        "machineTypes": [
            {
                "name": "medium_2_4",
                "cpu": "2",
                "gpu": "0",
                "memory": "4Gi",
                "usable": True,
                "volumeType": "default",
                "volumeSize": "20Gi",
            }
        ]
    }
}
PACKET: Object = {
    "constraints": {
        "machineTypes": [{"name": "c1.small", "cpu": "4", "gpu": "0", "memory": "32Gi"}],
        "volumeTypes": [
            {"name": "storage_1", "class": "standard", "usable": True},
            {"name": "storage_2", "class": "performance", "usable": True},
        ],
    }
}


def a_profile(provider: str = "aws", section: Object | None = None) -> Object:
    default = {"aws": AWS, "openstack": OPENSTACK, "packet": PACKET}.get(provider, {})
    return {
        "apiVersion": GROUP,
        "kind": "CloudProfile",
        "metadata": {"name": provider},
        "spec": {provider: default if section is None else section},
    }


def a_worker(name: str = "cpu-worker", **fields: Any) -> Object:
    """Returns an AWS worker group. Fields that are set to None are omitted."""
    worker = {
        "name": name,
        "machineType": "m4.large",
        "volumeType": "gp2",
        "volumeSize": "20Gi",
        "autoScalerMin": 1,
        "autoScalerMax": 2,
        **fields,
    }
    return {key: value for key, value in worker.items() if value is not None}


def shoot_with(
    *workers: Object, provider: str = "aws", nginx: bool = False, annotations: Mapping[str, str] | None = None
) -> Object:
    """Returns the Shoot `demo` as admission plugins see it, with the given worker groups on `provider`."""
    shoot = builders.a_shoot("demo", namespace=NAMESPACE, profile=provider)
    shoot["metadata"]["creationTimestamp"] = "2019-04-01T12:00:00Z"
    if annotations:
        shoot["metadata"]["annotations"] = dict(annotations)
    cloud = shoot["spec"]["cloud"]
    del cloud["aws"]
    cloud[provider] = {"workers": list(workers)} if workers else {}
    cloud["secretBindingRef"] = {"name": "core"}
    shoot["spec"] = {"cloud": cloud, "addons": {"nginx-ingress": {"enabled": nginx}}}
    return shoot


def a_range(name: str, *limits: Object, **spec: Any) -> Object:
    return {
        "apiVersion": GROUP,
        "kind": "ShootLimitRange",
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {"limits": list(limits), **spec},
    }


def a_quota(name: str, *, days: int | None = None) -> Object:
    spec: Object = {"scope": "secret", "metrics": {}}
    if days is not None:
        spec["clusterLifetimeDays"] = days
    return {"apiVersion": GROUP, "kind": "Quota", "metadata": {"name": name, "namespace": "garden-trial"}, "spec": spec}


def a_binding(kind: str = "SecretBinding", *, secret: str = "core", quotas: Sequence[str] = ()) -> Object:
    """Returns a binding. Each of the `quotas` is `namespace/name`, or just `name` in the binding's own namespace."""
    refs = [dict(zip(("name", "namespace"), reversed(q.split("/")), strict=False)) for q in quotas]
    return {
        "apiVersion": GROUP,
        "kind": kind,
        "metadata": {"name": "core", "namespace": NAMESPACE},
        "secretRef": {"name": secret},
        "quotas": refs,
    }


def record_of(obj: Object, header: Header | None = None) -> Record:
    metadata = obj["metadata"]
    plural = BY_KIND[obj["kind"]].plural
    key = object_key(plural, metadata.get("namespace", ""), metadata["name"])
    return Record(key, 5, 0, encode_body(obj), header or Header())


def charge_by(shoot: Object, profile: Object | None, prices: Mapping[str, Any] | None = None) -> ShootCharge:
    """Returns the Shoot's charge, based on a stored CloudProfile.

    The profile only needs the fields that determine prices. Pass None to simulate a deleted profile.
    """
    stored = None if profile is None else Record("profile", 5, 0, codec.encode(profile))
    return charge(shoot, stored, prices)


def creating(obj: Object, *, user: UserInfo = USER) -> CreateAttributes:
    return CreateAttributes(*_target(obj), user, obj)


def updating(obj: Object, old: Object, *, user: UserInfo = USER, subresource: str = "") -> UpdateAttributes:
    return UpdateAttributes(*_target(obj), user, obj, old, subresource)


def removing(old: Object, *, user: UserInfo = USER) -> DeleteAttributes:
    return DeleteAttributes(*_target(old), user, old)


def _target(obj: Object) -> tuple[Resource, str, str]:
    metadata = obj["metadata"]
    return BY_KIND[obj["kind"]], metadata.get("namespace", ""), metadata["name"]


class FakeLookups:
    """Implements every lookup that the admission plugins use. Tests supply the data by setting its attributes."""

    def __init__(self) -> None:
        self.profiles: dict[str, Object] = {"aws": a_profile()}
        self.ranges: list[Object] = []
        self.quotas: list[Object] = []
        self.bound: Object | None = None
        self.prices: Mapping[str, Any] | None = None
        self.namespace_annotations: dict[tuple[str, str], str] = {}
        self.quota_owners: set[tuple[str, str]] = set()
        self.exempt: set[str] = set()
        self.unreadable: set[tuple[str, str, str]] = set()
        self.missing_secrets: set[tuple[str, str]] = set()
        self.asked: list[str] = []
        self.phases: dict[str, NamespacePhase | None] = {NAMESPACE: NamespacePhase.ACTIVE}

    async def profile(self, name: str) -> Record | None:
        return record_of(self.profiles[name]) if name in self.profiles else None

    async def binding(self, key: str) -> BindingView | None:
        return binding_view(record_of(self.bound)) if self.bound else None

    async def bound_quotas(self, shoot: Object) -> Sequence[QuotaView]:
        return ()

    async def stored_prices(self, namespace: str, name: str) -> Mapping[str, Any] | None:
        return self.prices

    async def limit_ranges(self, namespace: str) -> Sequence[Record]:
        return [record_of(item) for item in self.ranges]

    async def lifetimes_of(self, namespace: str, kind: str, name: str) -> Sequence[QuotaLifetime]:
        found = (lifetime_of(quota) for quota in self.quotas)
        return [lifetime for lifetime in found if lifetime is not None]

    async def may(self, user: UserInfo, verb: str, group: str, resource: str, namespace: str, name: str) -> bool:
        self.asked.append(f"{verb} {resource} {namespace}/{name}")
        if verb == "bypass":
            return user.name in self.exempt
        if verb == "update":
            return (user.name, f"{namespace}/{name}") in self.quota_owners
        return (resource, namespace, name) not in self.unreadable

    async def secret_exists(self, namespace: str, name: str, *, cached: bool = False) -> bool | None:
        self.asked.append(f"{'existed' if cached else 'exists'} {namespace}/{name}")
        return (namespace, name) not in self.missing_secrets

    async def phase(self, name: str) -> NamespacePhase | None:
        return self.phases.get(name, NamespacePhase.UNKNOWN)

    async def annotation(self, name: str, key: str) -> str | None:
        return self.namespace_annotations.get((name, key))
