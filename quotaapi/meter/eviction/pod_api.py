"""Sends the evictor's API requests to the cluster. If a request fails, the function raises KubeError."""

import logging
from datetime import datetime, timedelta
from http import HTTPStatus
from typing import Final
from uuid import uuid4

from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at, dict_at, is_terminating, text_at
from apis.meta.values import Object
from quotaapi.kube.api_client import KubeClient
from quotaapi.kube.errors import Conflict, KubeError, Refused
from quotaapi.kube.events import ClusterEvent
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import ADMISSION_TIMEOUT_SECONDS
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.eviction.notices import stop_seconds

_log = logging.getLogger(__name__)

NOTICE: Final = "BudgetEvictionScheduled"
CANCELLED: Final = "BudgetEvictionCancelled"
EVICTED: Final = "BudgetEviction"
"""The values of `reason` in the Events that the evictor creates."""

_PODS: Final = ApiResource("", "v1", "pods")
_EVENTS: Final = _PODS._replace(plural="events")
_ACCESS_REVIEWS: Final = ApiResource("authorization.k8s.io", "v1", "selfsubjectaccessreviews")
_RIGHTS: Final = (
    {"verb": "create", "resource": "pods", "subresource": "eviction"},
    {"verb": "delete", "resource": "pods"},
    {"verb": "create", "resource": "events"},
)
_STRATEGIC_MERGE_PATCH: Final = "application/strategic-merge-patch+json"
_DEFAULT_STOP_SECONDS: Final = 30
_EVENT_LIFETIME: Final = timedelta(minutes=10)


async def has_rights(cluster: KubeClient) -> bool:
    """Asks the cluster whether the meter may give notices and evict pods in all namespaces."""
    for attributes in _RIGHTS:
        review = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": attributes},
        }
        response = await cluster.request(
            "POST", _ACCESS_REVIEWS.path(), review, timeout_seconds=ADMISSION_TIMEOUT_SECONDS
        )
        if not at(response.body, "status", "allowed"):
            return False
    return True


def pod_event(pod: Key, uid: str, reason: str, message: str, now: datetime) -> ClusterEvent:
    """Builds an Event for a pod.

    The Event gets a random name. If the name were predictable, a tenant could block the Event by taking that
    name first.
    """
    involved = {"apiVersion": "v1", "kind": "Pod", "uid": uid, **pod._asdict()}
    is_warning = reason != CANCELLED
    return ClusterEvent(involved, reason, message, now, now + _EVENT_LIFETIME, is_warning, occurrence=uuid4().hex)


async def create_event(cluster: KubeClient, event: ClusterEvent) -> None:
    """Creates an Event for a pod. Unlike the EventRecorder, this only returns once the cluster has stored it.

    A policy may require labels on everything, so a refused Event is sent again with its pod's labels. The first
    attempt has none, because a tenant could choose labels that make it fail.
    """
    pod = Key(event.involved["namespace"], event.involved["name"])
    path = _EVENTS.path(pod.namespace)
    body = event.body(event.happened)
    try:
        await cluster.request("POST", path, body, timeout_seconds=ADMISSION_TIMEOUT_SECONDS)
    except Refused:
        labels = dict_at((await read(cluster, _PODS, pod)).obj, "metadata", "labels")
        if not labels:
            raise
        body["metadata"]["labels"] = labels
        await cluster.request("POST", path, body, timeout_seconds=ADMISSION_TIMEOUT_SECONDS)


async def evict(cluster: KubeClient, pod: Object, now: datetime) -> bool:
    """Evicts a pod, or deletes it if a PodDisruptionBudget prevents the eviction.

    Returns False if the pod was already terminating. A long grace period is then shortened in the Pod object, but that
    doesn't stop the containers any earlier, because a kubelet keeps the first grace period that it sees.
    """
    metadata = pod["metadata"]
    asked = at(pod, "spec", "terminationGracePeriodSeconds")
    seconds = stop_seconds(_DEFAULT_STOP_SECONDS if asked is None else asked)
    if is_terminating(pod) and metadata.get("deletionGracePeriodSeconds", 0) <= seconds:
        return False
    path = f"{_PODS.path(metadata['namespace'])}/{metadata['name']}"
    options = {"gracePeriodSeconds": seconds, "preconditions": {"uid": metadata["uid"]}}
    eviction = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"namespace": metadata["namespace"], "name": metadata["name"]},
        "deleteOptions": options,
    }
    try:
        # kube-apiserver retries for more than ten seconds before it reports a conflict. Tenants can cause such
        # conflicts, so the meter has to wait for that response, and then delete the pod instead.
        await cluster.request("POST", f"{path}/eviction", eviction, timeout_seconds=ADMISSION_TIMEOUT_SECONDS)
    except KubeError as error:
        if not _is_tenants_obstacle(error):
            raise
        await _mark_disrupted(cluster, path, metadata["uid"], now)
        await cluster.request("DELETE", path, options, timeout_seconds=ADMISSION_TIMEOUT_SECONDS)
    return not is_terminating(pod)


async def _mark_disrupted(cluster: KubeClient, path: str, uid: str, now: datetime) -> None:
    """Gives a pod the condition that an eviction would have added, which a Job's `podFailurePolicy` can match."""
    condition = {
        "type": "DisruptionTarget",
        "status": "True",
        "reason": EVICTED,
        "lastTransitionTime": format_rfc3339(now),
    }
    patch = {"metadata": {"uid": uid}, "status": {"conditions": [condition]}}
    try:
        await cluster.request(
            "PATCH",
            f"{path}/status",
            patch,
            content_type=_STRATEGIC_MERGE_PATCH,
            timeout_seconds=ADMISSION_TIMEOUT_SECONDS,
        )
    # A tenant can make this fail, for example by padding the pod, so it must not prevent the deletion.
    except KubeError as error:
        _log.warning("cannot add the condition DisruptionTarget to %s: %s", path, error)


def _is_tenants_obstacle(error: KubeError) -> bool:
    """Reports whether an eviction has failed for a reason that tenants control, such as a PodDisruptionBudget.

    The result is false if a webhook or a policy has refused the eviction. The administrator chose those, so
    the meter respects them.
    """
    if any(cause.get("reason") == "DisruptionBudget" for cause in error.causes):
        return True
    # Constant updates to the pod or its PodDisruptionBudget cause conflicts. If the conflict is due to the
    # uid precondition instead, the delete fails in the same way.
    if isinstance(error, Conflict) or text_at(error.details, "kind").startswith("poddisruptionbudget"):
        return True
    # The response is a 500 without a reason if the pod has two PodDisruptionBudgets, or if it is too large
    # for the condition that an eviction adds.
    is_bare = text_at(error.body, "kind") == "Status" and not text_at(error.body, "reason")
    return error.status == HTTPStatus.INTERNAL_SERVER_ERROR and is_bare
