"""Finds the pods that a workload already has, and decides which of them it will keep.

They count against quotas already, so only the rest of the workload has to fit. The workload's spec can't say how
many there are: a Job whose pods are all refused has the same spec as one that is running.
"""

from collections.abc import Iterable, Sequence

from apis.kubernetes.pods import has_finished, is_gated
from apis.kubernetes.workloads import belongs_to
from apis.meta.unstructured import at, is_terminating, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.plugin.why.lookup import VOLUME_CLAIM_TYPE, Lookup, ResourceType
from quotaapi.console.plugin.why.manifest import name_of
from quotaapi.console.plugin.why.workloads import (
    ephemeral_volumes,
    is_updated_automatically,
    number_at,
    ordinal_of,
    ordinals,
)

ClaimKey = tuple[str, str]
"""Identifies a claim that is created for each pod, by the claim's kind and its name in the pod's spec."""


def active_pods(stored: Object, pods: Iterable[Object]) -> list[Object]:
    """Returns the pods of a workload that have been given their quota and are not ending, newest first."""
    active = (
        pod
        for pod in pods
        if belongs_to(pod, stored) and not (has_finished(pod) or is_gated(pod) or is_terminating(pod))
    )
    return sorted(active, key=lambda pod: text_at(pod, "metadata", "creationTimestamp"), reverse=True)


def kept_pods(workload: Object, stored: Object, pods: Sequence[Object], replicas: int) -> list[Object]:
    """Returns those of the active `pods` that remain if `workload` replaces `stored`."""
    if workload["kind"] == "CronJob":
        return []
    is_changed = at(workload, "spec", "template") != at(stored, "spec", "template")
    field = "updatedNumberScheduled" if workload["kind"] == "DaemonSet" else "updatedReplicas"
    # During a rollout, the pods from the current template are the newest ones.
    updated = 0 if is_changed else number_at(stored, "status", field)
    kept = [*pods[:updated], *(pod for pod in pods[updated:] if not is_updated_automatically(workload, pod))]
    if workload["kind"] == "StatefulSet":
        return [pod for pod in kept if ordinal_of(pod) in ordinals(workload, replicas)]
    return kept[:replicas]


async def claims_of(lookup: Lookup, pod: Object) -> dict[ClaimKey, tuple[ResourceType, Object | None]]:
    """Returns the ephemeral volume claims and ResourceClaims that have been created for a pod. Raises KubeError.

    A ResourceClaim is None if the user may not read it.
    """
    namespace = own_namespace(pod)
    found: dict[ClaimKey, tuple[ResourceType, Object | None]] = {}
    for volume, _ in ephemeral_volumes(pod):
        if claim := await lookup.get(VOLUME_CLAIM_TYPE.path(namespace, f"{name_of(pod)}-{volume}")):
            found["PersistentVolumeClaim", volume] = VOLUME_CLAIM_TYPE, claim
    for entry in list_at(pod, "status", "resourceClaimStatuses"):
        if name := entry.get("resourceClaimName"):
            resource = await lookup.dra_type("resourceclaims")
            found["ResourceClaim", entry["name"]] = resource, await lookup.get(resource.path(namespace, name))
    return found
