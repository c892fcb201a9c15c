"""What exists in a namespace, and whether its controllers have anything left to do.

A quiet period wouldn't show that they are done, because a controller may be slow or in its backoff. So a workload
is only *at rest* if it has all its pods, or if its next pod wouldn't fit. The sums for that don't use the meter's
code, and the ResourceQuota has to agree with them too.
"""

from collections import Counter
from dataclasses import dataclass

from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import text_at
from tests.helpers.clients.api import Object
from tests.helpers.kubernetes.applications import pod_spec_of
from tests.helpers.twin.objects import CPU, DEFAULT_CPU, LIMITS, STORAGE, UNITS, VOLUMES


def amount_of(metric: str, quantity: str) -> int:
    return nanos_of(quantity) // nanos_of(f"1{UNITS[metric]}")


def name_of(obj: Object) -> str:
    return text_at(obj, "metadata", "name")


def workload_of(pod: Object) -> str:
    """Returns the name of a pod's Deployment or Job, or an empty string for a bare pod."""
    return text_at(pod, "metadata", "labels", "app")


def container_of(obj: Object) -> Object:
    container: Object = pod_spec_of(obj)["containers"][0]
    return container


def cpu_of(obj: Object) -> int:
    """Returns the CPU request of a pod, or of each new pod of a workload."""
    request = text_at(container_of(obj), "resources", "requests", "cpu")
    return amount_of(CPU, request) if request else DEFAULT_CPU


def size_of(volume: Object) -> int:
    return amount_of(STORAGE, volume["spec"]["resources"]["requests"]["storage"])


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The objects of one namespace. Each list is sorted by name."""

    deployments: list[Object]
    replica_sets: list[Object]
    jobs: list[Object]
    volumes: list[Object]
    pods: list[Object]

    @property
    def active_pods(self) -> list[Object]:
        return [pod for pod in self.pods if pod["status"]["phase"] in ("Pending", "Running")]

    def pods_of(self, workload: str) -> list[Object]:
        """Returns the active pods of a workload, or the bare ones if its name is empty."""
        return [pod for pod in self.active_pods if workload_of(pod) == workload]

    @property
    def usage(self) -> dict[str, int]:
        return {
            "pods": len(self.active_pods),
            CPU: sum(map(cpu_of, self.active_pods)),
            VOLUMES: len(self.volumes),
            STORAGE: sum(map(size_of, self.volumes)),
        }

    def remaining(self, metric: str) -> int:
        return LIMITS[metric] - self.usage[metric]

    def fits(self, cpu: int) -> bool:
        return self.remaining("pods") > 0 and cpu <= self.remaining(CPU)

    @property
    def census(self) -> Counter[tuple[str, str, int, str]]:
        """The number of pods by workload or name, image, CPU and phase."""
        return Counter(
            (workload_of(pod) or name_of(pod), container_of(pod)["image"], cpu_of(pod), pod["status"]["phase"])
            for pod in self.pods
        )

    @property
    def busy_workloads(self) -> list[str]:
        """The workloads that aren't at rest, such as `jobs/batch-3`."""
        return [
            *(f"deployments/{name_of(obj)}" for obj in self.deployments if not self._is_deployment_at_rest(obj)),
            *(f"jobs/{name_of(job)}" for job in self.jobs if not self._is_job_at_rest(job)),
        ]

    @property
    def is_at_rest(self) -> bool:
        everything = (*self.deployments, *self.volumes, *self.pods)
        is_deleting = any("deletionTimestamp" in obj["metadata"] for obj in everything)
        are_bound = all(volume["status"]["phase"] == "Bound" for volume in self.volumes)
        return are_bound and not is_deleting and not self.busy_workloads

    def _is_deployment_at_rest(self, deployment: Object) -> bool:
        replica_sets = [obj for obj in self.replica_sets if workload_of(obj) == name_of(deployment)]
        if not all(map(_is_observed, (deployment, *replica_sets))):
            return False
        pods = self.pods_of(name_of(deployment))
        asked_for = sum(obj["spec"]["replicas"] for obj in replica_sets)
        wanted = deployment["spec"]["replicas"]
        is_blocked = len(pods) < asked_for and not self.fits(cpu_of(deployment))
        if any(container_of(pod)["image"] != container_of(deployment)["image"] for pod in pods):
            # A rollout also makes progress by deleting old pods, as far as its strategy allows.
            minimum = wanted - deployment["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"]
            return is_blocked and len(pods) <= minimum
        return asked_for == wanted and (len(pods) == wanted or is_blocked)

    def _is_job_at_rest(self, job: Object) -> bool:
        phases = [pod["status"]["phase"] for pod in self.pods if workload_of(pod) == name_of(job)]
        wanted = min(job["spec"]["parallelism"], job["spec"]["completions"] - phases.count("Succeeded"))
        return phases.count("Running") == wanted or not self.fits(cpu_of(job))


def _is_observed(obj: Object) -> bool:
    return bool(obj["status"].get("observedGeneration") == obj["metadata"]["generation"])
