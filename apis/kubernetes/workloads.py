"""Tells from an object alone which workload it belongs to.

Tenants can write any owner reference and any label, so none of these answers proves anything.
"""

import re
import sys
from typing import Final, NamedTuple

from apis.kubernetes.kueue import is_queued
from apis.meta.unstructured import controller_of, is_condition_true, own_namespace, text_at
from apis.meta.values import Object

_JOB_OF_CRON_JOB: Final = re.compile(r"(.+)-(?:2[6-9]|[3-9][0-9])[0-9]{6}")
"""Matches the name of a CronJob's Job: the CronJob's name, followed by the scheduled time in minutes since 1970.

It accepts the times from 2019 to 2160. A date such as 20270104 is a smaller number.
"""

_REVISION_LABELS: Final = {"Deployment": "pod-template-hash", "Rollout": "rollouts-pod-template-hash"}
"""Each of these kinds names its ReplicaSets by appending the value of a pod label to its own name."""

REPLICA_SET_OWNERS: Final = frozenset(_REVISION_LABELS)


class Workload(NamedTuple):
    """Identifies the owner that controls a group of objects, such as a ReplicaSet."""

    namespace: str
    kind: str
    name: str


def workload_of(obj: Object) -> Workload | None:
    """Returns an object's controlling owner, or None if it has none. All Jobs of a CronJob count as that CronJob."""
    reference = controller_of(obj)
    if reference is None:
        return None
    kind = text_at(reference, "kind")[:63]
    name = text_at(reference, "name")[:253]
    if kind == "Job" and (job := _JOB_OF_CRON_JOB.fullmatch(name)):
        kind = "CronJob"
        name = job[1]
    return Workload(*map(sys.intern, (own_namespace(obj), kind, name)))


def top_level_workload_of(obj: Object) -> Workload | None:
    """Like `workload_of`, but all ReplicaSets of a Deployment or an Argo Rollout count as their owner."""
    owner = workload_of(obj)
    if owner is None or owner.kind != "ReplicaSet":
        return owner
    for kind, label in _REVISION_LABELS.items():
        revision = text_at(obj, "metadata", "labels", label)
        if revision and owner.name.endswith(f"-{revision}"):
            return Workload(owner.namespace, kind, sys.intern(owner.name.removesuffix(f"-{revision}")))
    return owner


def belongs_to(pod: Object, workload: Object) -> bool:
    """Reports whether a workload in a pod's namespace controls the pod, directly or through a ReplicaSet or a Job.

    A pod also belongs to itself.
    """
    kind = workload["kind"]
    name = text_at(workload, "metadata", "name")
    if kind == "Pod":
        return text_at(pod, "metadata", "name") == name
    owner = controller_of(pod)
    is_direct = (text_at(owner, "kind"), text_at(owner, "name")) == (kind, name)
    return is_direct or top_level_workload_of(pod) == Workload(own_namespace(pod), kind, name)


def has_job_finished(job: Object) -> bool:
    """Reports whether a Job's outcome is decided, so that it creates no more pods."""
    return any(is_condition_true(job, name) for name in ("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"))


def service_of(pod: Object) -> Workload | None:
    """Returns a pod's workload if that is a *service*, which is meant to keep running. Otherwise, returns None."""
    workload = top_level_workload_of(pod)
    if workload is None or is_queued(pod):
        return None
    return workload if _keeps_running(pod, workload) else None


def _keeps_running(pod: Object, workload: Workload) -> bool:
    # KubeVirt's pods never restart, but a virtual machine needs a second one to migrate to another node.
    if workload.kind == "VirtualMachineInstance":
        return True
    # With Ray's autoscaler v2, KubeRay replaces pods instead of restarting them. Only a RayService's pods have
    # this label. Its value is "false" on a head that gets no traffic.
    if workload.kind == "RayCluster" and text_at(pod, "metadata", "labels", "ray.io/serve"):
        return True
    return text_at(pod, "spec", "restartPolicy") == "Always"
