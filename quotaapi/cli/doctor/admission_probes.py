"""Finds out whether the cluster's policies and webhooks block quotaapi, by sending two requests that store nothing.

Reading their rules wouldn't be enough, because only a webhook knows what it refuses.

* The servers send an access review for their clients' requests, so a webhook that refuses those takes quotaapi down.
  An administrator may not notice, because the group `system:masters` needs no review. Exemptions often depend on the
  user, so the probe impersonates the servers.
* A dry run updates an existing Quota without changing it. A made-up Quota would break rules that the real ones follow,
  such as a required label. A policy may still deny that one Quota on purpose. That is less serious than a policy or
  webhook that can't decide, and so refuses whatever it matches.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto
from http import HTTPStatus

from admission.policy.configuration import UnreadableParams
from apis.group import GARDEN_V1BETA1, GROUP
from apis.kubernetes.namespaces import SYSTEM_NAMESPACE
from apis.meta.unstructured import is_terminating, own_namespace
from apis.meta.user import service_account
from apis.meta.values import Object
from quotaapi.apiserver.auth import subject_access_review
from quotaapi.cli.register.objects import NAME
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.errors import Conflict, Forbidden, KubeError, NotFound, Refused
from quotaapi.kube.keys import key_of
from quotaapi.kube.kube_api import ADMISSION_TIMEOUT_SECONDS


class Outcome(Enum):
    """How a probe ended. `FAILED` means that admission couldn't decide, and `UNKNOWN` that the probe didn't run."""

    ADMITTED = auto()
    DENIED = auto()
    FAILED = auto()
    UNKNOWN = auto()


@dataclass(frozen=True)
class ProbeResult:
    """The outcome of a probe. Unless it was admitted, `message` gives the reason."""

    outcome: Outcome
    message: str = ""

    @property
    def is_blocked(self) -> bool:
        return self.outcome in (Outcome.DENIED, Outcome.FAILED)


async def probe_access_review(client: KubeClient, server_namespace: str) -> ProbeResult:
    """Sends an access review as the servers' service account."""
    user = service_account(server_namespace, NAME).name
    as_servers = client.impersonating(user)
    try:
        # A read passes no webhook, so this only fails if the user may not impersonate the servers.
        await as_servers.request("GET", "/version")
    except KubeError as error:
        return ProbeResult(Outcome.UNKNOWN, error.message)
    spec = {"user": user, "resourceAttributes": {"verb": "list", "group": GROUP, "resource": "quotas"}}
    review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
    try:
        await as_servers.request("POST", subject_access_review.PATH, review, timeout_seconds=ADMISSION_TIMEOUT_SECONDS)
    except KubeError as error:
        return ProbeResult(_outcome_of(error), error.message)
    return ProbeResult(Outcome.ADMITTED)


async def probe_quota_update(client: KubeClient, quotas: Sequence[Object], server_namespace: str) -> ProbeResult:
    """Sends an empty patch for one of the quotas, as a dry run."""
    if not quotas:
        return ProbeResult(Outcome.UNKNOWN, "there is no Quota yet")

    def is_often_exempt(quota: Object) -> bool:
        return is_terminating(quota) or own_namespace(quota) in (server_namespace, SYSTEM_NAMESPACE)

    key = key_of(min(quotas, key=is_often_exempt))
    path = f"/apis/{GARDEN_V1BETA1}/namespaces/{key.namespace}/quotas/{key.name}"
    query = {"dryRun": "All"}
    try:
        await client.request(
            "PATCH", path, {}, query=query, content_type=MERGE_PATCH, timeout_seconds=ADMISSION_TIMEOUT_SECONDS
        )
    except KubeError as error:
        is_inconclusive = isinstance(error, NotFound | Conflict) or _lacks_permission(error)
        return ProbeResult(Outcome.UNKNOWN if is_inconclusive else _outcome_of(error), f"{key}: {error.message}")
    return ProbeResult(Outcome.ADMITTED)


def _outcome_of(error: KubeError) -> Outcome:
    lacks_params = any(cause.get("reason") == UnreadableParams.CAUSE for cause in error.causes)
    # A webhook that can't be called causes a 500.
    if lacks_params or error.status == HTTPStatus.INTERNAL_SERVER_ERROR:
        return Outcome.FAILED
    return Outcome.DENIED if isinstance(error, Refused) else Outcome.UNKNOWN


def _lacks_permission(error: KubeError) -> bool:
    """Reports whether a 403 comes from authorization. A policy's 403 has a cause, and a webhook's names no kind."""
    return isinstance(error, Forbidden) and "kind" in error.details and not error.causes
