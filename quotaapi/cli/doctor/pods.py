"""Explains why the pods of one of quotaapi's components aren't ready."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from apis.kubernetes.nodes import is_node_ready
from apis.kubernetes.pods import is_pod_ready, node_of
from apis.meta.unstructured import dict_at, find_condition, is_terminating, list_at, text_at
from apis.meta.values import Object
from quotaapi.cli.doctor.findings import Finding, Severity, error
from quotaapi.cli.doctor.state import ETCD, ClusterState
from quotaapi.cli.register.objects import NAME, SERVING_SECRET

UNREADY: Final = "PodNotReady"
CRASHING: Final = "PodCrashing"
UNSCHEDULABLE: Final = "PodUnschedulable"
VOLUME_LOST: Final = "VolumeLost"
NO_STORAGE_CLASS: Final = "NoStorageClass"

_IMAGE_FAILURES: Final = ("ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName")
_GENERATED_SECRETS: Final = (ETCD, SERVING_SECRET)
_QUOTED_CHARACTERS: Final = 600


def is_down(state: ClusterState, name: str) -> bool:
    """Reports whether a Deployment exists, but has no ready pod."""
    return name in state.workloads and not any(map(is_pod_ready, state.pods_of(name)))


def run_now(state: ClusterState, cron_job: str) -> str:
    """Returns the command that starts a Job from a CronJob."""
    return f'{state.kubectl} create job "{cron_job}-now-$(date +%s)" --from=cronjob/{cron_job}'


def deployment_problem(state: ClusterState, name: str) -> Finding | None:
    """Returns an error if none of a Deployment's pods is ready, and a warning if only some of them are."""
    wanted = state.workloads[name]["spec"]["replicas"]
    if not wanted:
        problem = f"The Deployment {name} is scaled to 0."
        if f"{NAME}-import" in state.workloads:
            return error("ImportMode", problem, "Finish the import, and set the Helm value importMode=false.")
        return error("ScaledDown", problem, "Start it again:", f"{state.kubectl} scale deploy/{name} --replicas=2")
    pods = state.pods_of(name)
    ready = sum(map(is_pod_ready, pods))
    if ready >= max(wanted, len(pods)):
        return None
    cause = first_cause(state, pods)
    return replace(
        cause,
        severity=Severity.WARNING if ready else Severity.ERROR,
        problem=f"{ready} of {max(wanted, len(pods))} pods of {name} are ready. {cause.problem}",
    )


def first_cause(state: ClusterState, pods: Sequence[Object]) -> Finding:
    """Returns the most specific reason why a component with these pods has too few ready ones."""
    unready = [pod for pod in pods if not is_pod_ready(pod)]
    for pod in unready:
        if cause := next(obstacles(state, pod), None) or _crash(state, pod):
            return cause
    if not unready:
        remedy = "If it doesn't appear, look for a lost node, or for a policy that refuses it:"
        return error("PodMissing", "A pod is missing.", remedy, f"{state.kubectl} events --types=Warning")
    name = unready[0]["metadata"]["name"]
    return error(
        UNREADY,
        f"The pod {name} isn't ready.",
        "If it has only just started, wait a minute. Otherwise, see what it is waiting for:",
        f"{state.kubectl} events --for=pod/{name}",
        f"{state.kubectl} logs {name} --tail=20",
    )


def obstacles(state: ClusterState, pod: Object) -> Iterator[Finding]:
    """Yields whatever keeps a pod from starting, with causes before their effects."""
    name = pod["metadata"]["name"]
    settings = _settings(state)
    if (node := state.nodes.get(node_of(pod))) and not is_node_ready(node):
        yield error("OnUnreadyNode", f"The pod {name} is on the node {node_of(pod)}.", "Fix that node first.")
    yield from volume_problems(state, pod)
    scheduled = find_condition(pod.get("status"), "PodScheduled") or {}
    if scheduled.get("status") == "False":
        problem = f"The pod {name} can't be scheduled: {scheduled.get('message')}"
        remedy = f"Add, repair or uncordon a node that suits it and its volume, or correct {settings}."
        yield error(UNSCHEDULABLE, problem, remedy)
    for volume in list_at(pod, "spec", "volumes"):
        secret = text_at(volume, "secret", "secretName")
        if secret and secret not in state.secrets and not volume["secret"].get("optional"):
            problem = f"The Secret {secret} doesn't exist."
            if secret == SERVING_SECRET and state.is_manual:
                yield error("NoSecret", problem, "Run `quotaapi register` again to issue it.")
            elif secret in _GENERATED_SECRETS and not state.is_manual:
                yield error("NoSecret", problem, "Issue it:", run_now(state, f"{NAME}-register"))
            else:
                yield error("NoSecret", problem, f"Create it, or correct its name in {settings}.")
    for container in list_at(pod, "status", "containerStatuses"):
        if text_at(container, "state", "waiting", "reason") in _IMAGE_FAILURES:
            problem = f"The pod {name} can't pull the image {container['image']}."
            remedy = state.advice(
                helm="Correct the image or global.imagePullSecrets in the Helm values, and run `helm upgrade`.",
                manual="Correct the image or the imagePullSecrets in the manifest.",
            )
            yield error("NoImage", problem, remedy)


def _settings(state: ClusterState) -> str:
    return state.advice(helm="the Helm values", manual="the manifest")


def claims_of(pod: object) -> list[str]:
    """Returns the names of the PersistentVolumeClaims in a pod or a pod template."""
    volumes = list_at(pod, "spec", "volumes")
    return [name for volume in volumes if (name := text_at(volume, "persistentVolumeClaim", "claimName"))]


def volume_problems(state: ClusterState, pod: object) -> Iterator[Finding]:
    """Yields an error for each PersistentVolumeClaim that a pod or a pod template can't use."""
    for name in claims_of(pod):
        claim = state.volume_claims.get(name)
        phase = text_at(claim, "status", "phase")
        storage_class = text_at(claim, "spec", "storageClassName")
        if claim is None or phase == "Lost" or is_terminating(claim):
            what = "doesn't exist" if claim is None else "has lost its volume or is being deleted"
            yield error(VOLUME_LOST, f"The PersistentVolumeClaim {name} {what}.", "Create it again.")
        elif phase == "Pending" and storage_class not in state.storage_classes:
            needed = f"the StorageClass {storage_class}" if storage_class else "a default StorageClass"
            problem = (
                f"The PersistentVolumeClaim {name} needs {needed}, which doesn't exist. "
                f"The cluster's StorageClasses are: {', '.join(sorted(state.storage_classes)) or 'none'}."
            )
            yield error(NO_STORAGE_CLASS, problem, f"Create {needed}.")


def last_failure(pod: object) -> str:
    """Returns how a pod's container last failed, including the end of its log, or an empty string if it didn't."""
    if not (ended := _failed_state(pod)):
        return ""
    output = " ".join(text_at(ended, "message").split())[-_QUOTED_CHARACTERS:]
    return f"{ended.get('reason')}, exit code {ended['exitCode']}. {output}".strip()


def _failed_state(pod: object) -> Object:
    for container in list_at(pod, "status", "containerStatuses"):
        # An earlier failure doesn't explain why a container that has started since isn't ready.
        for which in () if container.get("started") else ("state", "lastState"):
            if (ended := dict_at(container, which, "terminated")).get("exitCode"):
                return dict(ended)
    return {}


def _crash(state: ClusterState, pod: Object) -> Finding | None:
    name = pod["metadata"]["name"]
    if _failed_state(pod).get("reason") == "OOMKilled":
        remedy = f"Raise its memory limit in {_settings(state)}. See docs/reference/sizing.md."
        return error("OutOfMemory", f"The pod {name} runs out of memory.", remedy)
    if failure := last_failure(pod):
        roll_back = state.advice(helm="run `helm rollback`", manual="roll it back")
        remedy = f"If this began with an upgrade, {roll_back}. Otherwise, fix what its log reports:"
        command = f"{state.kubectl} logs {name} --previous"
        return error(CRASHING, f"The pod {name} has crashed: {failure}", remedy, command)
    return None
