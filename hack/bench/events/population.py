"""Fills the cluster with a company's quotas, namespaces, nodes and running pods.

Kubernetes' objects are written straight into kube-apiserver's etcd, which is much faster than using the API. Pods are
copies of the protobuf that kube-apiserver stored for a real one, in which strings are replaced by others of the same
length.
"""

import asyncio
from collections.abc import Iterator, Mapping
from decimal import Decimal
from itertools import groupby
from uuid import uuid4

from apis.meta.encoding import codec
from apis.meta.types.quantity import NANOS, nanos_of
from hack.bench import clients, etcd_keys, past_days, pods, workloads
from hack.bench.company import Company
from hack.bench.events.hub import Hub
from hack.bench.members import API, METERS
from hack.bench.report import say
from hack.bench.workloads import Object, Write, manifest

_NAMESPACES_PER_QUOTA = 10
_PODS_PER_NODE = 100
_REPLICA_SET = "web-5d8f7c6b9d"
_MEMORY_COST = Decimal("0.01")
FIRST_COST = Decimal("0.02")
"""What a pod costs per hour until the prices change."""


def node_name(number: int) -> str:
    return f"node-{number:05}"


def _pod_name(number: int) -> str:
    return f"{_REPLICA_SET}-{number:05x}"


class Population:
    """The pods that run throughout the benchmark. `pods_in` has their number in each namespace."""

    def __init__(self, hub: Hub, size: int, namespaces: int) -> None:
        self._hub = hub
        self.size = size
        self.pod_cost = FIRST_COST
        self._company = Company(namespaces, max(3, namespaces // _NAMESPACES_PER_QUOTA), size // namespaces)
        self.pods_in = {
            workspace.namespace: len(range(number, size, namespaces))
            for number, workspace in enumerate(self._company.team_namespaces())
        }

    def create(self) -> None:
        """Creates everything but the claims. No meter may have run yet."""
        hub = self._hub
        say(f"creating {self._company.quotas:,} quotas")
        for name in {"platform", "departments", *(team.department for team in self._company.team_namespaces())}:
            hub.request("POST", "/api/v1/namespaces", workloads.namespace(name, {}))
        hub.request("POST", f"{API}/meteredclusters", manifest("MeteredCluster", "local", spec={}))
        self._company.create_quotas(hub.api)
        self.set_cost(FIRST_COST)
        spec = {"version": "v1", "namespaceSelector": {"matchLabels": pods.METERED}}
        for name in set(METERS) - {"pods"}:
            hub.request("POST", f"{API}/meters", manifest("Meter", name, spec=spec))
        say(f"storing {self.size:,} pods in {len(self.pods_in):,} namespaces")
        etcd_keys.put_all(hub.api.etcd, self._namespaces_and_nodes())
        for _, same_length in groupby(self.pods_in, len):
            first, *others = same_length
            etcd_keys.put_all(hub.api.etcd, _Original(hub, first).copies([first, *others], self.pods_in))

    def store_history(self) -> None:
        """Stores the spending of the month's earlier days, which the leader rewrites at midnight."""
        say("storing the month's history")
        hub = self._hub
        every_metadata = (quota["metadata"] for quota in hub.request("GET", f"{API}/quotas")["items"])
        uids = {f"{metadata['namespace']}/{metadata['name']}": metadata["uid"] for metadata in every_metadata}
        today = hub.clock().date()
        past_days.store(hub.etcd, self._company, uids, today, today.day - 1)
        # Otherwise, `verify` would see days appear that no ledger has spent.
        etcd_keys.call(hub.etcd, "kv/compaction", {"revision": etcd_keys.revision(hub.etcd)})

    def set_cost(self, pod_cost: Decimal) -> None:
        """Changes the price of CPUs, so that each pod costs this much per hour."""
        prices = [
            {"metric": "requests.cpu", "perHour": str((pod_cost - _MEMORY_COST) * 4)},
            {"metric": "requests.memory", "perHour": str(_MEMORY_COST * 2), "per": "1Gi"},
        ]
        self._hub.request("PATCH", f"{API}/meters/pods", {"spec": {"prices": prices}})
        self.pod_cost = pod_cost

    def running_cost(self) -> Decimal:
        """Returns what the pods are billed per hour. It reads the departments' quotas, which omit the two teams."""
        quotas = self._hub.request("GET", f"{API}/namespaces/departments/quotas")["items"]
        rates = (quota["status"]["budget"]["metrics"]["cost"].get("running", "0") for quota in quotas)
        return Decimal(sum(int(nanos_of(rate)) for rate in rates)) / NANOS

    def wait_billed(self) -> None:
        """Waits until every pod is billed at the current prices."""

        def obstacle() -> str:
            cost = self.running_cost()
            wanted = self.size * self.pod_cost
            return "" if cost == wanted else f"the pods are billed {cost} per hour instead of {wanted}"

        self._hub.wait(obstacle)

    def _namespaces_and_nodes(self) -> Iterator[tuple[str, bytes]]:
        for namespace in self._company.manifests():
            namespace["metadata"]["labels"] |= pods.METERED
            yield f"namespaces/{namespace['metadata']['name']}", codec.encode(namespace)
        status = {"allocatable": {"cpu": "32", "memory": "128Gi"}, "conditions": [{"type": "Ready", "status": "True"}]}
        for name in map(node_name, range(self.size // _PODS_PER_NODE + 1)):
            node = manifest("Node", name, api_version="v1", status=status)
            node["metadata"]["uid"] = str(uuid4())
            yield f"minions/{name}", codec.encode(node)


class _Original:
    """A running pod and its ReplicaSet, created through the API."""

    def __init__(self, hub: Hub, namespace: str) -> None:
        self._namespace = namespace
        name = _pod_name(0)
        pod = pods.typical_pod(name)
        owner = _create_replica_set(hub, namespace, pod)
        pod["metadata"]["ownerReferences"] = [owner]
        pod["spec"]["nodeName"] = node_name(0)
        collection = f"/api/v1/namespaces/{namespace}/pods"
        account = manifest("ServiceAccount", "default", api_version="v1")
        writes = [
            Write(f"/api/v1/namespaces/{namespace}/serviceaccounts", account),
            Write(collection, pod),
            pods.life(collection, pods.typical_pod)["start"](name),
        ]
        asyncio.run(clients.send(hub.api, writes, connections=1))
        self._owner_uid = owner["uid"]
        self._uid = hub.request("GET", f"{collection}/{name}")["metadata"]["uid"]
        (self._pod,) = etcd_keys.values(hub.api.etcd, f"pods/{namespace}/").values()
        (self._replica_set,) = etcd_keys.values(hub.api.etcd, f"replicasets/{namespace}/").values()

    def copies(self, namespaces: list[str], pods_in: Mapping[str, int]) -> Iterator[tuple[str, bytes]]:
        """Yields the keys and values that fill the namespaces, whose names must be as long as the original's."""
        stored = 0
        for namespace in namespaces:
            is_original = namespace == self._namespace
            shared = {} if is_original else {self._namespace: namespace, self._owner_uid: str(uuid4())}
            yield f"replicasets/{namespace}/{_REPLICA_SET}", _replaced(self._replica_set, shared)
            for name in map(_pod_name, range(1 if is_original else 0, pods_in[namespace])):
                own = {_pod_name(0): name, self._uid: str(uuid4()), node_name(0): node_name(stored // _PODS_PER_NODE)}
                yield f"pods/{namespace}/{name}", _replaced(self._pod, shared | own)
                stored += 1


def _replaced(value: bytes, replacements: Mapping[str, str]) -> bytes:
    for old, new in replacements.items():
        value = value.replace(old.encode(), new.encode())
    return value


def _create_replica_set(hub: Hub, namespace: str, pod: Object) -> Object:
    """Returns an owner reference to a new ReplicaSet. The garbage collector deletes pods whose owner is missing."""
    labels = pod["metadata"]["labels"]
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod["spec"]}}
    body = manifest("ReplicaSet", _REPLICA_SET, api_version="apps/v1", spec=spec)
    uid = hub.request("POST", f"/apis/apps/v1/namespaces/{namespace}/replicasets", body)["metadata"]["uid"]
    return {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": _REPLICA_SET, "uid": uid, "controller": True}
