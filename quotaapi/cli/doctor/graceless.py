"""Finds the workloads whose pods the deletion policy refuses, because they need a grace period and have none.

The policy's refusals and warnings only reach the controller, and only their text would show where they came from.
So this module repeats the rule, which also works before the policy is installed.
"""

import asyncio
from collections.abc import Set
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from apis.kubernetes.pods import UNFINISHED_PODS
from apis.kubernetes.workloads import Workload, has_job_finished, top_level_workload_of
from apis.meta.unstructured import at, is_terminating, list_at, own_namespace
from apis.meta.values import Object
from quotaapi.console.plugin.why.lookup import POD_TYPE
from quotaapi.console.plugin.why.workloads import number_at, pod_of
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import KubeError, Refused
from quotaapi.kube.listing import list_all

_TIMEOUT_SECONDS: Final = 60
_GRACE: Final = "terminationGracePeriodSeconds"
_LONGEST_PROBE_GRACE_SECONDS: Final = 5
_TEMPLATES: Final = (
    *(f"/apis/apps/v1/{plural}" for plural in ("deployments", "statefulsets", "daemonsets", "replicasets")),
    *(f"/apis/batch/v1/{plural}" for plural in ("cronjobs", "jobs")),
    "/api/v1/replicationcontrollers",
)


@dataclass
class Graceless:
    """Maps each workload to the reason why its pods need a grace period. If it may be incomplete, `error` says why."""

    obstacles: dict[Workload, str] = field(default_factory=dict)
    error: str = ""


def obstacle_in(spec: Object) -> str:
    """Returns what could keep a pod running after an immediate deletion, or an empty string if nothing could.

    This is the variable `obstacle` in hack/helm-chart/policies/deletion.yaml, for a new pod without a grace period.
    """
    container, *others = spec["containers"]
    if others or any(at(init, "restartPolicy") == "Always" for init in list_at(spec, "initContainers")):
        return "more than one container"
    if any("image" in volume for volume in list_at(spec, "volumes")):
        return "an image volume"
    if at(container, "lifecycle", "postStart") is not None:
        return "a postStart hook"
    probes = ("livenessProbe", "startupProbe")
    if any(number_at(container, probe, _GRACE) > _LONGEST_PROBE_GRACE_SECONDS for probe in probes):
        return f"a probe with a grace period above {_LONGEST_PROBE_GRACE_SECONDS} seconds"
    return ""


async def read_graceless(client: KubeClient, namespaces: Set[str]) -> Graceless:
    """Examines the pods and the built-in controllers in these namespaces. Only the pods reveal other controllers."""
    found = Graceless()
    if not namespaces:
        return found
    try:
        async with asyncio.timeout(_TIMEOUT_SECONDS):
            for path in _TEMPLATES:
                for workload, pod in await _without_grace(client, path, {}, namespaces):
                    if obstacle := obstacle_in(pod["spec"]) or await _injected_obstacle(client, pod):
                        found.obstacles[workload] = obstacle
            selection = {"fieldSelector": UNFINISHED_PODS}
            for workload, pod in await _without_grace(client, "/api/v1/pods", selection, namespaces):
                if obstacle := obstacle_in(pod["spec"]):
                    found.obstacles[workload] = obstacle
    except TimeoutError:
        found.error = f"the check stopped after {_TIMEOUT_SECONDS} seconds"
    except KubeError as error:
        found.error = error.message.strip()
    return found


async def _without_grace(
    client: KubeClient, path: str, selection: dict[str, str], namespaces: Set[str]
) -> list[tuple[Workload, Object]]:
    """Lists a collection, and returns a workload and a pod for each object whose pods have no grace period."""

    def reduce(obj: Object) -> tuple[Workload, Object] | None:
        pod = pod_of(obj) if own_namespace(obj) in namespaces and not _is_over(obj) else None
        if pod is None or pod["spec"].get(_GRACE) != 0:
            return None
        return top_level_workload_of(obj) or Workload(own_namespace(obj), obj["kind"], obj["metadata"]["name"]), pod

    results, _ = await list_all(client, path, selection, reduce)
    return list(filter(None, results))


def _is_over(obj: Object) -> bool:
    is_old_revision = obj["kind"] == "ReplicaSet" and at(obj, "spec", "replicas") == 0
    return is_old_revision or is_terminating(obj) or has_job_finished(obj)


async def _injected_obstacle(client: KubeClient, pod: Object) -> str:
    """Returns the obstacle that a mutating webhook would add to a new pod, such as a service mesh's sidecar."""
    allowed = pod | {"spec": pod["spec"] | {_GRACE: 1}}
    with suppress(Refused):  # The policy isn't what keeps such a pod from being created.
        answer = await client.request("POST", POD_TYPE.path(own_namespace(pod)), allowed, query={"dryRun": "All"})
        return obstacle_in(answer.body["spec"])
    return ""
