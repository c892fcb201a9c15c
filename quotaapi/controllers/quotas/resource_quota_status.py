"""Keeps the object counts in `status.used` of the cluster's ResourceQuotas up to date.

kube-controller-manager recounts after a deletion and every five minutes. It doesn't recount when an object is
created, because it expects admission to count new objects. No admission decision depends on these numbers.
They are only shown by `kubectl describe quota`.

Each key of this controller is a namespace. A namespace is reconciled when an object in it is created or
removed. It is also reconciled every few seconds, because kube-controller-manager may write a count from an
outdated cache.
"""

from collections.abc import Iterable
from functools import partial
from typing import Final

from admission.quota.write_rules.object_counts import count_name, hard_count, whole_number
from apis.garden.storage_keys import resource_prefix, split_object_key
from apis.garden.v1beta1.register import RESOURCES
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import EXPECTED, Controller, Watch
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.controller_loop import Again
from quotaapi.kube.errors import Conflict, KubeError, NotFound
from quotaapi.quotaserver.resource_quotas import ClusterResourceQuotas
from storage.interface import Event

_SETTLE_SECONDS: Final = 1.0
_RESYNC_SECONDS: Final = 5.0

_COUNTED: Final = {
    count_name(resource): resource for resource in RESOURCES if resource.namespaced and resource.is_stored
}


def resource_quota_status(context: ControllerContext, client: KubeClient, quotas: ClusterResourceQuotas) -> Controller:
    async def namespaces() -> Iterable[str]:
        return {key.namespace for key, quota in quotas.informer.values.items() if _counted_by(quota)}

    return Controller(
        "resource-quota-status",
        partial(_reconcile, context, client, quotas),
        [Watch(resource.plural, _namespace_with_new_count) for resource in _COUNTED.values()],
        namespaces,
        resync_seconds=_RESYNC_SECONDS,
        settle_seconds=_SETTLE_SECONDS,
        expected=(*EXPECTED, KubeError),
    )


def _namespace_with_new_count(event: Event) -> Iterable[str]:
    is_update = event.facts is not None and event.previous_facts is not None
    return () if is_update else (split_object_key(event.record.key)[1],)


async def _reconcile(
    context: ControllerContext, client: KubeClient, quotas: ClusterResourceQuotas, namespace: str
) -> Again:
    again = None
    for quota in quotas.informer.in_namespace(namespace):
        if not (used := _corrections(context, quota)):
            continue
        name = quota["metadata"]["name"]
        version = quota["metadata"]["resourceVersion"]
        path = f"/api/v1/namespaces/{namespace}/resourcequotas/{name}/status"
        patch = {"metadata": {"resourceVersion": version}, "status": {"used": used}}
        try:
            await client.request("PATCH", path, patch, content_type=MERGE_PATCH)
        except Conflict, NotFound:
            again = _SETTLE_SECONDS
    return again


def _counted_by(quota: Object) -> set[str]:
    """Returns the `count/...` names that a ResourceQuota limits.

    Only names for this API group's resources are included.
    """
    return _COUNTED.keys() & dict_at(quota, "status", "hard").keys()


def _corrections(context: ControllerContext, quota: Object) -> dict[str, str]:
    """Returns the correct value for each object count that is wrong in a ResourceQuota's `status.used`."""
    used = {}
    for name in _counted_by(quota):
        resource = _COUNTED[name]
        shown = quota["status"].get("used", {}).get(name)
        if hard_count(quota, resource) is not None:
            prefix = resource_prefix(resource.plural, quota["metadata"]["namespace"])
            count = len(context.cached(prefix))
            if shown is None or whole_number(shown) != count:
                used[name] = str(count)
    return used
