"""Tells from an object alone which workload it belongs to.

Tenants can write any owner reference and any label, so none of these answers proves anything.
"""

import re
import sys
from typing import Final, NamedTuple

from apis.meta.unstructured import at, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.kube.kueue import is_queued

_JOB_OF_CRON_JOB: Final = re.compile(r"(.+)-[0-9]{8}")
"""Matches the name of a CronJob's Job: the CronJob's name, followed by the scheduled time in minutes since 1970."""

_REVISION_LABELS: Final = {"Deployment": "pod-template-hash", "Rollout": "rollouts-pod-template-hash"}
"""The kinds that own ReplicaSets. Each names them by appending the value of a pod label to its own name."""


class Workload(NamedTuple):
    """Identifies the owner that controls a group of objects, such as a ReplicaSet."""

    namespace: str
    kind: str
    name: str


def controller_of(obj: Object) -> Object | None:
    """Returns the reference to an object's controlling owner, or None if it has none."""
    return next((owner for owner in list_at(obj, "metadata", "ownerReferences") if at(owner, "controller")), None)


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


def service_of(pod: Object) -> Workload | None:
    """Returns a pod's workload if that is a *service*, which is meant to keep running. Otherwise, returns None."""
    workload = top_level_workload_of(pod)
    if workload is None or is_queued(pod):
        return None
    # KubeVirt's pods never restart, but a virtual machine needs a second one to migrate to another node.
    keeps_running = text_at(pod, "spec", "restartPolicy") == "Always" or workload.kind == "VirtualMachineInstance"
    return workload if keeps_running else None
