"""Deactivates and reactivates Workloads, and builds the Events that tell their owners.

Each write returns False, and changes nothing, if the Workload has changed since it was read. Any other failure raises
KubeError.
"""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Final

from apis.kubernetes.kueue import DEACTIVATED_LABEL, EVICTED_FOR_ANNOTATION, MESSAGE_ANNOTATION, workloads_path
from apis.meta import metrics
from apis.meta.values import Object
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.errors import Conflict, NotFound
from quotaapi.kube.events import ClusterEvent
from quotaapi.kube.kube_api import ADMISSION_TIMEOUT_SECONDS
from quotaapi.meter.kueue.workloads import Workload

WAITING: Final = "WaitingForBudget"
INCOMPLETE: Final = "BudgetSpent"
REACTIVATED: Final = "Reactivated"
"""The values of `reason` in the Events."""

_SUMMARIES: Final = {
    WAITING: "Waiting for budget.",
    INCOMPLETE: (
        "No more pods can start, but Kueue keeps capacity for them until the existing pods end. "
        "To free it sooner, an administrator can set whenSpent: Evict on the budget."
    ),
    REACTIVATED: "No longer waiting for budget, and back in Kueue's queue.",
}
_EVENT_LIFETIME: Final = timedelta(minutes=10)

DEACTIVATIONS: Final = metrics.counter(
    "quotaapi_meter_workload_deactivations_total",
    "Number of Kueue Workloads that this replica has deactivated because of a spent budget, by their "
    "state: `new` (in the webhook), `queued`, `admitted` (but without pods) or `running`.",
    ("state",),
)


async def deactivate(cluster: KubeClient, workload: Workload, message: str, evicted_for: str = "") -> bool:
    """Deactivates and labels a Workload, or updates the message of one that is labelled already.

    If the Workload is running, `evicted_for` is the metric for which it is stopped.
    """
    metadata = _marks("true", message, evicted_for or workload.evicted_for)
    is_done = await _patch(cluster, workload, metadata, is_active=False)
    if is_done and workload.is_active:
        state = "admitted" if workload.is_reserved else "queued"
        DEACTIVATIONS.labels("running" if evicted_for else state).inc()
    return is_done


async def reactivate(cluster: KubeClient, workload: Workload) -> bool:
    """Activates a Workload, and removes the meter's label and annotations."""
    return await _patch(cluster, workload, _marks(), is_active=True)


def _marks(label: str = "", message: str = "", evicted_for: str = "") -> Object:
    """Returns a merge patch for a Workload's metadata. An empty value removes its mark."""
    annotations = {MESSAGE_ANNOTATION: message or None, EVICTED_FOR_ANNOTATION: evicted_for or None}
    return {"labels": {DEACTIVATED_LABEL: label or None}, "annotations": annotations}


async def _patch(cluster: KubeClient, workload: Workload, metadata: Object, *, is_active: bool) -> bool:
    path = f"{workloads_path(workload.key.namespace)}/{workload.key.name}"
    patch = {"metadata": {**metadata, "resourceVersion": workload.version}, "spec": {"active": is_active}}
    query = {"fieldManager": "quotaapi-meter"}
    try:
        await cluster.request(
            "PATCH", path, patch, query=query, content_type=MERGE_PATCH, timeout_seconds=ADMISSION_TIMEOUT_SECONDS
        )
    except Conflict, NotFound:
        return False
    return True


def events_for(workload: Workload, reason: str, why: str, now: datetime) -> Iterator[ClusterEvent]:
    """Yields an Event for each owner of a Workload.

    All replicas choose the same name for it, so that only one is stored. The name changes every hour, because that
    is when Kubernetes deletes an Event, and a Workload can wait for weeks.
    """
    for owner in workload.notified:
        yield ClusterEvent(
            {**owner, "namespace": workload.key.namespace},
            reason,
            f"{_SUMMARIES[reason]} {why}".rstrip(),
            happened=now,
            until=now + _EVENT_LIFETIME,
            warning=reason != REACTIVATED,
            occurrence=f"{now:%Y-%m-%dT%H} {workload.generation} {why}",
        )
