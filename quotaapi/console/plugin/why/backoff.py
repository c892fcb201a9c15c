"""Finds the built-in controllers that lack pods because creating one has failed, for `why` and `quotaapi doctor`.

After each failure, a controller waits twice as long before it tries again, up to about 17 minutes. So a workload can
stay down long after an outage has ended, or its quota has been raised. Any change to the controller ends the wait.

Every failure leaves a `FailedCreate` Event, which by default outlives the longest wait. The Event doesn't say whether
its cause still exists, so callers find that out with a dry run.
"""

from collections import defaultdict
from collections.abc import AsyncIterator, Iterable
from typing import Final, NamedTuple

from apis.kubernetes.pods import is_pod_ready
from apis.kubernetes.workloads import has_job_finished
from apis.meta.clock import utc_now
from apis.meta.unstructured import at, controller_of, is_terminating, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.plugin.why import workloads
from quotaapi.console.plugin.why.lookup import POD_TYPE, VOLUME_CLAIM_TYPE, ResourceType
from quotaapi.console.plugin.why.manifest import name_of, title_of
from quotaapi.console.plugin.why.workloads import number_at
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.listing import list_all
from quotaapi.kube.objects import find

LONGEST_WAIT: Final = "17 minutes"

_WAKE_ANNOTATION: Final = "woken"
_EVENTS: Final = ResourceType("v1", "events")
_CONTROLLERS: Final = {
    "DaemonSet": ResourceType("apps/v1", "daemonsets"),
    "Job": ResourceType("batch/v1", "jobs"),
    "ReplicaSet": ResourceType("apps/v1", "replicasets"),
    "ReplicationController": ResourceType("v1", "replicationcontrollers"),
    "StatefulSet": ResourceType("apps/v1", "statefulsets"),
}


class Backoff(NamedTuple):
    """A controller that is waiting to retry. `next_objects` has the volume claims and the pod that it will create."""

    controller: Object
    next_objects: list[tuple[ResourceType, Object]]

    @property
    def title(self) -> str:
        """The name by which people know the workload, such as `Deployment/web` for one of its ReplicaSets."""
        owner = controller_of(self.controller)
        return f"{owner['kind']}/{owner['name']}" if owner else title_of(self.controller)


def wake_command(namespace: str, backoffs: Iterable[Backoff]) -> str:
    """Returns the shell command that makes controllers in one namespace retry at once."""
    names = " ".join(sorted(title_of(backoff.controller).lower() for backoff in backoffs))
    return f'kubectl -n {namespace} annotate --overwrite {names} {_WAKE_ANNOTATION}="$(date +%s)"'


async def wake(client: KubeClient, backoff: Backoff) -> None:
    """Makes a controller retry at once, like `wake_command`. This restarts no pod. Raises KubeError."""
    controller = backoff.controller
    path = _CONTROLLERS[controller["kind"]].path(own_namespace(controller), name_of(controller))
    patch = {"metadata": {"annotations": {_WAKE_ANNOTATION: str(int(utc_now().timestamp()))}}}
    await client.request("PATCH", path, patch, content_type=MERGE_PATCH)


async def read_backoffs(client: KubeClient, namespace: str) -> list[Backoff]:
    """Returns the waiting controllers in a namespace. Raises KubeError."""
    return [backoff async for backoff in find_backoffs(client, namespace)]


async def find_backoffs(client: KubeClient, namespace: str = "") -> AsyncIterator[Backoff]:
    """Yields the waiting controllers in a namespace, or in all of them, as it finds them. Raises KubeError."""
    failures, _ = await list_all(client, _EVENTS.path(namespace), {"fieldSelector": "reason=FailedCreate"}, _subject)
    uids_by_path: defaultdict[str, set[str]] = defaultdict(set)
    for path, uid in filter(None, failures):
        uids_by_path[path].add(uid)
    for path, uids in sorted(uids_by_path.items()):
        controllers, _ = await list_all(client, path, {}, lambda obj: obj if _lacks_pods(obj) else {})
        failed = [controller for controller in controllers if text_at(controller, "metadata", "uid") in uids]
        for controller in failed:
            if next_objects := await _next_objects(client, controller):
                yield Backoff(controller, next_objects)


def _subject(event: Object) -> tuple[str, str] | None:
    """Returns the collection and the uid of the controller that an Event is about."""
    resource = _CONTROLLERS.get(text_at(event, "involvedObject", "kind"))
    return (resource.path(own_namespace(event)), text_at(event, "involvedObject", "uid")) if resource else None


def _lacks_pods(controller: Object) -> bool:
    if is_terminating(controller):
        return False
    status = controller.get("status")
    if controller["kind"] == "DaemonSet":
        return number_at(status, "currentNumberScheduled") < number_at(status, "desiredNumberScheduled")
    if controller["kind"] == "Job":
        is_idle = has_job_finished(controller) or at(controller, "spec", "suspend")
        return not is_idle and number_at(status, "active") < workloads.pod_count(controller)
    return number_at(status, "replicas") < workloads.pod_count(controller)


async def _next_objects(client: KubeClient, controller: Object) -> list[tuple[ResourceType, Object]]:
    pod = workloads.pod_of(controller)
    if pod is None:
        return []
    if controller["kind"] != "StatefulSet":
        return [(POD_TYPE, pod)]
    pod_name = await _next_stateful_pod(client, controller)
    if not pod_name:
        return []
    claims = [
        (VOLUME_CLAIM_TYPE, workloads.instance_of("v1", "PersistentVolumeClaim", controller, template))
        for template in list_at(controller, "spec", "volumeClaimTemplates")
        if not await find(client, VOLUME_CLAIM_TYPE.path(own_namespace(pod), f"{name_of(template)}-{pod_name}"))
    ]
    return [*claims, (POD_TYPE, pod)]


async def _next_stateful_pod(client: KubeClient, stateful_set: Object) -> str:
    """Returns the name of the first missing pod, or an empty string if an earlier pod has to become ready first."""
    is_ordered = at(stateful_set, "spec", "podManagementPolicy") != "Parallel"
    for ordinal in workloads.ordinals(stateful_set, workloads.pod_count(stateful_set)):
        name = f"{name_of(stateful_set)}-{ordinal}"
        pod = await find(client, POD_TYPE.path(own_namespace(stateful_set), name))
        if pod is None:
            return name
        if is_ordered and not is_pod_ready(pod):
            break
    return ""
