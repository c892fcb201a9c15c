"""The built-in Meters count random objects exactly as kube-controller-manager's ResourceQuota does."""

import random
from collections.abc import Mapping
from contextlib import suppress
from itertools import count

import pytest

from admission.meter_pricing.pod_resources import with_default_requests
from apis.meta.types.quantity import NANOS, nanos_of
from tests.helpers.clients.api import Api
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.objects.builders import a_core
from tests.helpers.waiting import until

pytestmark = pytest.mark.e2e

RESOURCES = ("pods", "persistentvolumeclaims", "services")
GPU = "example.com/gpu"
PAGES = "hugepages-2Mi"
CLASSES = ("gold", "iron")
METRICS = (
    *RESOURCES,
    *(f"count/{resource}" for resource in RESOURCES),
    *(f"{s}.{r}" for s in ("requests", "limits") for r in ("cpu", "memory", "ephemeral-storage")),
    *(f"requests.{name}" for name in (GPU, PAGES, "storage")),
    *(f"{c}.storageclass.storage.k8s.io/requests.storage" for c in CLASSES),
    *(f"{c}.storageclass.storage.k8s.io/persistentvolumeclaims" for c in CLASSES),
    "services.loadbalancers",
    "services.nodeports",
)
LIMITS = dict.fromkeys(METRICS, "1P")
MERGE = {"Content-Type": "application/merge-patch+json"}
STRATEGIC = {"Content-Type": "application/strategic-merge-patch+json"}


class RandomObjects:
    """Creates objects, and then does to them what kubelets, storage drivers and users do."""

    def __init__(self, api: Api, namespace: str, seed: int) -> None:
        self._api = api
        self._namespace = namespace
        self._random = random.Random(seed)
        self._finalized: list[str] = []

    async def add(self, number: int) -> None:
        """Adds one object. Its number decides its kind and fate, so that a small run has them all."""
        name = f"object-{number}"
        (turn, kind) = divmod(number, 5)
        if kind == 0:
            await self._volume_claim(name, turn)
        elif kind == 1:
            await self._service(name, turn)
        elif kind == 2:
            await self._resized_pod(name, turn)
        else:
            await self._pod(name, 2 * turn + kind)

    async def release(self) -> None:
        """Removes the finalizers that would keep the namespace forever."""
        for name in self._finalized:
            await self._write("PATCH", f"pods/{name}", {"metadata": {"finalizers": None}}, headers=MERGE)

    async def _write(self, method: str, path: str, body: object = None, **options: object) -> None:
        path = f"/api/v1/namespaces/{self._namespace}/{path}"
        answer = await self._api.request(method, path, body, **options)
        assert answer.status in (200, 201), answer

    def _containers(self, prefix: str, least: int) -> list[Object]:
        return [
            {"name": f"{prefix}{n}", "image": "none", "resources": self._resources()}
            for n in range(self._random.randint(least, 3))
        ]

    def _resources(self) -> Object:
        pick = self._random
        found: Object = {"requests": {"cpu": f"{pick.randint(1, 999)}m"}, "limits": {}}
        if pick.random() < 0.5:
            found["limits"]["cpu"] = str(pick.randint(3, 5))
        for name in ("memory", "ephemeral-storage"):
            if pick.random() < 0.7:
                found["requests"][name] = f"{pick.randint(1, 999)}{pick.choice(['Mi', 'M', 'm'])}"
            if pick.random() < 0.5:
                found["limits"][name] = f"{pick.randint(1, 4)}.1Gi"
        for name, unit in ((GPU, ""), (PAGES, "Mi")):
            if pick.random() < 0.3:
                found["limits"][name] = f"{2 * pick.randint(1, 4)}{unit}"
        return found

    def _pod_spec(self, turn: int) -> Object:
        spec: Object = {"containers": self._containers("c", 1)}
        spec["initContainers"] = self._containers("i", 0)
        for container in spec["initContainers"]:
            if self._random.random() < 0.5:
                container["restartPolicy"] = "Always"
        return spec | ({"runtimeClassName": self._namespace} if turn % 4 == 0 else {})

    async def _pod(self, name: str, turn: int) -> None:
        pod = a_core("Pod", name, self._namespace, spec=self._pod_spec(turn))
        if turn % 3 == 0:
            own = {"requests": {"cpu": "7"}, "limits": {"cpu": "31", "memory": "30Gi"}}
            pod["spec"]["resources"] = own
        if turn % 7 == 0:
            pod["metadata"]["finalizers"] = ["example.com/stay"]
            self._finalized.append(name)
        await self._write("POST", "pods", pod)
        if turn % 7 in (0, 1):
            await self._write("DELETE", f"pods/{name}")
        elif turn % 7 in (2, 3):
            status = {"phase": ("Succeeded", "Failed")[turn % 2]}
            await self._write("PATCH", f"pods/{name}/status", {"status": status}, headers=MERGE)

    async def _resized_pod(self, name: str, turn: int) -> None:
        spec = self._pod_spec(turn)
        await self._write("POST", "pods", a_core("Pod", name, self._namespace, spec=spec))
        status: Object = {
            "phase": "Running",
            "containerStatuses": [self._reported(container) for container in spec["containers"]],
            # Kubernetes 1.34 can't resize a plain init container, so a kubelet reports the amounts in its spec.
            "initContainerStatuses": [
                self._reported(container) if "restartPolicy" in container else container
                for container in with_default_requests(spec)["initContainers"]
            ],
        }
        await self._write("PATCH", f"pods/{name}/status", {"status": status}, headers=MERGE)
        resources = {"requests": {"cpu": f"{self._random.randint(1, 2000)}m"}}
        resize = {"spec": {"containers": [{"name": "c0", "resources": resources}]}}
        await self._write("PATCH", f"pods/{name}/resize", resize, headers=STRATEGIC)
        if reason := ("", "Deferred", "Infeasible")[turn % 3]:
            status = {"conditions": [{"type": "PodResizePending", "status": "True", "reason": reason}]}
            await self._write("PATCH", f"pods/{name}/status", {"status": status}, headers=MERGE)

    def _reported(self, container: Object) -> Object:
        allocated = {"cpu": f"{self._random.randint(1, 2000)}m"}
        return {**container, "resources": self._resources(), "allocatedResources": allocated}

    async def _volume_claim(self, name: str, turn: int) -> None:
        size = f"{self._random.randint(1, 99_999)}{self._random.choice(['Mi', 'M', 'm'])}"
        spec: Object = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
        claim = a_core("PersistentVolumeClaim", name, self._namespace, spec=spec)
        if turn % 3 == 0:
            spec["storageClassName"] = CLASSES[turn % 2]
        elif turn % 3 == 1:
            claim["metadata"]["annotations"] = {"volume.beta.kubernetes.io/storage-class": "gold"}
        await self._write("POST", "persistentvolumeclaims", claim)
        if turn % 4 == 0:
            patch = {"status": {"allocatedResources": {"storage": "50Gi"}}}
            await self._write("PATCH", f"persistentvolumeclaims/{name}/status", patch, headers=MERGE)

    async def _service(self, name: str, turn: int) -> None:
        ports = [{"name": f"p{n}", "port": 80 + n} for n in range(self._random.randint(1, 3))]
        kind = ("ClusterIP", "NodePort", "LoadBalancer", "LoadBalancer")[turn % 4]
        spec: Object = {"type": kind, "ports": ports}
        await self._write("POST", "services", a_core("Service", name, self._namespace, spec=spec))
        if turn % 4 == 3:
            # The ports that exist keep their node ports, and the new one gets none.
            more = {"allocateLoadBalancerNodePorts": False, "ports": [{"name": "new", "port": 99}]}
            await self._write("PATCH", f"services/{name}", {"spec": more}, headers=STRATEGIC)


def in_nanos(used: Mapping[str, str]) -> dict[str, int]:
    return {metric: nanos_of(amount) for metric, amount in used.items()}


@pytest.mark.parametrize("objects", [60, pytest.param(500, marks=pytest.mark.exhaustive)])
async def test_used_equals_that_of_a_resource_quota(
    cluster: RealCluster, metering: Metering, api: Api, objects: int
) -> None:
    team = metering.team(LIMITS)
    (namespace,) = team.namespaces
    # Many of the random containers omit a request or a limit.
    await api.patch("Quota", namespace, team.name, {"spec": {"action": "Warn"}})
    metering.start()
    metering.enforce(*(team.meter(resource) for resource in RESOURCES))
    runtime_class = {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": namespace},
        "handler": "sandbox",
        "overhead": {"podFixed": {"cpu": "250m", "memory": "120Mi"}},
    }
    cluster.apply(runtime_class)
    maker = RandomObjects(api, namespace, seed=objects)
    for number in range(objects):
        await maker.add(number)
    rounds = count()
    ours: dict[str, int] = {}
    theirs: dict[str, int] = {}

    def are_equal() -> bool:
        # A ResourceQuota comes last, since it refuses containers without limits. It overlooks most writes of a status
        # for five minutes, but counts again if its spec changes.
        hard = LIMITS | {"pods": str(objects + next(rounds))}
        cluster.apply(a_core("ResourceQuota", "core", namespace, spec={"hard": hard}))
        status = cluster.get("resourcequota", "core", "-n", namespace)["status"]
        theirs.update(in_nanos(status.get("used", {})))
        ours.update(in_nanos(team.used()))
        # Only a ResourceQuota counts finished pods.
        phases = [pod["status"]["phase"] for pod in cluster.get("pods", "-n", namespace)["items"]]
        ours["count/pods"] += (phases.count("Succeeded") + phases.count("Failed")) * NANOS
        return ours == theirs

    with suppress(TimeoutError):
        await until(are_equal, seconds=120, in_thread=True)
    cluster.kubectl("delete", "runtimeclass", namespace)
    await maker.release()

    assert ours == theirs
    assert [metric for metric in METRICS if not theirs[metric]] == []
