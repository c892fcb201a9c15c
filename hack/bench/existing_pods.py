"""The `--existing` benchmark, in which a meter charges a cluster's existing pods.

It measures the time and memory that the meter needs.
"""

import asyncio
import json  # noqa: TID251 -- the benchmarks import nothing of the product
import time
import uuid
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

from hack.bench import clients, pods, workloads
from hack.bench.cluster import Cluster, Installation
from hack.bench.meter import prepare_metering
from hack.bench.report import Table, say
from hack.bench.servers import BenchError, Etcd
from hack.bench.workloads import Object
from tests.helpers.network.ports import reserved_port

_PODS_IN_NAMESPACE = 100
"""A namespace's pods are stored in one etcd transaction, which is limited to 128 operations."""

_QUIET_WITHIN_SECONDS = 300


def tables(checkouts: Mapping[str, Path], sizes: Sequence[int], replicas: int) -> Iterator[Table]:
    """Measures a new cluster of each size. Raises BenchError if a Meter is Ready before all pods are charged."""
    for size in sizes:
        first = Table(f"a meter starts beside {size:,} pods", list(checkouts))
        further = Table("then a further replica of each starts", list(checkouts))
        for name, checkout in checkouts.items():
            with ExitStack() as running:
                cluster = Installation(checkout, replicas, running)
                _fill(cluster, size)
                prepare_metering(cluster)
                cluster.wait_quiet(_QUIET_WITHIN_SECONDS)
                for row, value in _first_start(cluster, size):
                    first.add(row, name, value)
                for row, value in _further_replicas(cluster):
                    further.add(row, name, value)
        yield from (first, further)


def _first_start(cluster: Installation, size: int) -> Iterator[tuple[str, float]]:
    before = cluster.cpu_seconds()
    start = time.perf_counter()
    cluster.start_meters()
    asyncio.run(clients.seconds_until_ready(cluster.api, pods.METER))
    seconds = time.perf_counter() - start
    say(f"Ready after {seconds:.1f} s")
    if (used := asyncio.run(clients.used(cluster.api, pods.CLAIMS))) != size:
        raise BenchError(f"the Meter is Ready, but the quota counts {used} of {size} pods")
    yield "until the Meter is Ready, s", seconds
    cluster.wait_quiet(_QUIET_WITHIN_SECONDS)
    yield "until all is idle, s", time.perf_counter() - start
    yield "CPU time, s: total", sum(cluster.cpu_seconds().values()) - sum(before.values())
    for part, after in cluster.cpu_seconds().items():
        yield f"CPU time, s: {part}", after - before.get(part, 0)
    for name, part in (("meter", "meter or webhook"), ("server", "server"), ("etcd", "server's etcd")):
        yield f"{name}: RSS, MB", max(process.resident_mb() for process in cluster.parts[part])
        yield (f"{name}: peak RSS, MB", max(process.peak_resident_mb() for process in cluster.parts[part]))
    yield "etcd: database, MB", int(_post(cluster.etcd, "maintenance/status", {})["dbSize"]) / 1e6


def _further_replicas(cluster: Installation) -> Iterator[tuple[str, float]]:
    """Measures the startup of an additional server and meter.

    They have to read all claims, as they do after an upgrade.
    """
    for name, start_one in (("server", cluster.start_server), ("meter", cluster.start_meter)):
        start = time.perf_counter()
        process = start_one(reserved_port())
        yield f"{name}: until /readyz passes, s", time.perf_counter() - start
        cluster.wait_quiet(_QUIET_WITHIN_SECONDS)
        yield f"{name}: RSS, MB", process.resident_mb()
        yield f"{name}: peak RSS, MB", process.peak_resident_mb()
    yield "etcd: peak RSS, MB", cluster.etcd.peak_resident_mb()


def _fill(cluster: Cluster, size: int) -> None:
    """Stores `size` copies of a running pod directly in kube-apiserver's etcd.

    This is much faster than using the API.
    """
    original = pods.in_namespace("original", {})
    stages = pods.life(original.collection, pods.typical_pod)
    writes = [*original.setup, *(stages[stage]("web") for stage in ("create", "bind", "start"))]
    asyncio.run(clients.send(cluster.api, writes, connections=1))
    pod = cluster.request("GET", f"{original.collection}/web")
    del pod["metadata"]["resourceVersion"]
    say(f"storing {size:,} pods of {len(json.dumps(pod)):,} bytes")
    for first in range(0, size, _PODS_IN_NAMESPACE):
        namespace = f"team-{first}"
        cluster.request("POST", "/api/v1/namespaces", workloads.namespace(namespace, pods.METERED))
        owner = _replica_set(cluster, namespace, pod)
        numbers = range(first, min(first + _PODS_IN_NAMESPACE, size))
        puts = [_put(pod, namespace, f"{owner['name']}-{number:05x}", owner) for number in numbers]
        _post(cluster.api.etcd, "kv/txn", {"success": puts})


def _post(etcd: Etcd, path: str, body: Object) -> Object:
    return asyncio.run(clients.request(etcd, "POST", f"/v3/{path}", body))


def _replica_set(cluster: Cluster, namespace: str, pod: Object) -> Object:
    """Creates a ReplicaSet and returns an owner reference to it.

    The pods need an existing owner, or the garbage collector would delete them.
    """
    labels = pod["metadata"]["labels"]
    template = {"metadata": {"labels": labels}, "spec": pod["spec"]}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    name = f"web-{labels['pod-template-hash']}"
    kind = "ReplicaSet"
    body = workloads.manifest(kind, name, api_version="apps/v1", spec=spec)
    stored = cluster.request("POST", f"/apis/apps/v1/namespaces/{namespace}/replicasets", body)
    uid = stored["metadata"]["uid"]
    return {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": uid, "controller": True}


def _put(pod: Object, namespace: str, name: str, owner: Object) -> Object:
    own = {"namespace": namespace, "name": name, "uid": str(uuid.uuid4())}
    copy = pod | {"metadata": pod["metadata"] | own | {"ownerReferences": [owner]}}
    texts = {"key": f"/registry/pods/{namespace}/{name}", "value": json.dumps(copy)}
    return {"request_put": {key: b64encode(text.encode()).decode() for key, text in texts.items()}}
