"""Decides which of Kueue's Workloads to deactivate and reactivate. Nothing here does I/O or reads a clock.

Kueue doesn't know about budgets. It admits a Workload whose budget is spent, perhaps after preempting another team,
and then keeps the GPUs for pods that the meter refuses. So the meter takes such a Workload out of the queue, with
`spec.active: false`. This enforces nothing: the pod webhook does that. A Workload that we miss only wastes capacity,
whereas deactivating a running one destroys work. So when in doubt, the meter does nothing.

**Ownership.** The meter sets a label in the same write that deactivates a Workload, and removes it in the same write
that reactivates it. It never touches an inactive Workload without that label.

**Races.** Every write is conditional on the resourceVersion that the decision was based on, and the budgets are read
after that version was seen. So a replica can't undo a decision that another replica, or the webhook, made from newer
budgets, and replicas need no leader.

**Outages.** If the server doesn't answer, the webhook uses the budgets that its replica last saw. At worst, a new
Workload then waits until the server is back. The loop never does so, because a replica that is cut off from the server
would keep deactivating the Workloads that another replica reactivates.

**Running pods.** Kueue starts no pod before it has written a reservation into the Workload. If it does so while the
meter is deactivating the Workload, the meter's write fails. If a Workload already has a reservation, the meter has to
look at the pods (see `occupancy`). Only the evictor deactivates a Workload that has any.
"""

from enum import Enum, auto
from typing import Final

from apis.kubernetes.kueue import DEACTIVATED_LABEL, EVICTED_FOR_ANNOTATION, MESSAGE_ANNOTATION, POD_SET_LABEL
from apis.meta.unstructured import at, dict_at, is_condition_true, is_terminating, list_at, owners_of, text_at
from apis.meta.values import Object, valueclass
from quotaapi.kube.keys import Key, key_of

_WORKLOAD_ANNOTATION: Final = "kueue.x-k8s.io/workload"
_REPLACEMENT_ANNOTATION: Final = "kueue.x-k8s.io/workload-slice-replacement-for"

_MAX_NOTIFIED_OWNERS: Final = 8
"""The number of owners that get an Event. Every pod of a pod group is an owner."""


@valueclass
class Workload:
    """The fields of a Workload that the meter keeps in memory. Pod templates can be large, and are left out.

    * `rank` sorts Workloads roughly in the order in which Kueue admits them.
    * `links` contains its name and its owners' uids. A pod in its namespace belongs to it if they share a link.
    * `notified` contains references to the objects that get its Events.
    * `reserved_pods` is the number of pods for which Kueue keeps capacity once it is admitted.
    * `is_ending` is true if it is being deleted, or if Kueue is about to deactivate it for a reason of its own.
    * `has_other_pods` is true if deactivating it could stop pods that can't be traced to it: those in another
      cluster (MultiKueue), or those of an earlier Workload that it resizes.
    """

    key: Key
    uid: str
    version: str
    generation: int
    rank: tuple[int, str]
    links: frozenset[str]
    notified: tuple[Object, ...]
    reserved_pods: int
    is_active: bool
    is_reserved: bool
    is_finished: bool
    is_ending: bool
    has_other_pods: bool
    is_labelled: bool
    message: str
    evicted_for: str


def parse_workload(obj: Object) -> Workload:
    """Extracts the fields that the meter needs from a Workload, which doesn't have to be stored yet."""
    metadata = obj["metadata"]
    status = dict_at(obj, "status")
    annotations = dict_at(metadata, "annotations")
    owners = owners_of(obj)
    is_labelled = DEACTIVATED_LABEL in dict_at(metadata, "labels")
    is_remote = bool(status.get("clusterName") or status.get("nominatedClusterNames"))
    return Workload(
        key=key_of(obj),
        uid=text_at(metadata, "uid"),
        version=text_at(metadata, "resourceVersion"),
        generation=metadata.get("generation", 0),
        rank=(-(at(obj, "spec", "priority") or 0), text_at(metadata, "creationTimestamp")),
        links=frozenset({text_at(metadata, "name"), *(owner["uid"] for owner in owners)}),
        notified=tuple(
            {name: text_at(owner, name) for name in ("apiVersion", "kind", "name", "uid")}
            for owner in owners[:_MAX_NOTIFIED_OWNERS] or [obj | metadata]
        ),
        reserved_pods=_reserved_pods(obj),
        is_active=at(obj, "spec", "active") is not False,
        is_reserved=is_condition_true(obj, "QuotaReserved"),
        is_finished=is_condition_true(obj, "Finished"),
        is_ending=is_terminating(obj) or is_condition_true(obj, "DeactivationTarget"),
        has_other_pods=is_remote or _REPLACEMENT_ANNOTATION in annotations,
        is_labelled=is_labelled,
        message=text_at(annotations, MESSAGE_ANNOTATION) if is_labelled else "",
        evicted_for=text_at(annotations, EVICTED_FOR_ANNOTATION) if is_labelled else "",
    )


def _reserved_pods(workload: Object) -> int:
    def count(*path: str) -> int:
        return sum(pod_set.get("count", 1) for pod_set in list_at(workload, *path))

    needed = count("spec", "podSets") - count("status", "reclaimablePods")
    # Kueue can admit a job with fewer pods than it has asked for.
    return min(needed, count("status", "admission", "podSetAssignments") or needed)


class Step(Enum):
    """The next action to take for a Workload."""

    DEACTIVATE = auto()
    DEACTIVATE_IF_IDLE = auto()
    KEEP_WAITING = auto()
    REACTIVATE = auto()


def next_step(workload: Workload, *, lacks_budget: bool) -> Step | None:
    """Returns the next step for a Workload, or None if it must be left alone.

    `lacks_budget` says whether a spent budget would refuse any of its pods.
    """
    if workload.is_labelled:
        # If somebody else has activated it, drop the label, or we might later mistake their deactivation for ours.
        if workload.is_active or workload.is_finished:
            return Step.REACTIVATE
        if lacks_budget:
            return Step.KEEP_WAITING
        # Kueue stops a Workload in several steps. Let it finish them.
        return None if workload.is_reserved else Step.REACTIVATE
    if not lacks_budget or not workload.is_active:
        return None
    if workload.is_finished or workload.is_ending or workload.has_other_pods:
        return None
    return Step.DEACTIVATE_IF_IDLE if workload.is_reserved else Step.DEACTIVATE


@valueclass
class PodOrigin:
    """The fields that link a pod to its Workload, whatever the kind of job.

    `links` contains the uids of the pod and of its owners, and the name of its Workload. Kueue only puts that name on
    a pod while its feature TopologyAwareScheduling is on. `is_queued` says whether Kueue has started the pod.
    """

    key: Key
    links: frozenset[str]
    is_queued: bool


def origin_of(pod: Object) -> PodOrigin:
    metadata = pod["metadata"]
    links = {obj["uid"] for obj in (metadata, *owners_of(pod))}
    if name := text_at(metadata, "annotations", _WORKLOAD_ANNOTATION):
        links.add(name)
    return PodOrigin(key_of(pod), frozenset(links), POD_SET_LABEL in dict_at(metadata, "labels"))
