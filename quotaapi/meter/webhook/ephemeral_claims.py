"""Keeps the claim of a generic ephemeral volume with its pod, for as long as the pod can use the volume.

Kubernetes only protects such a claim from deletion while its controlling owner has the pod's uid. Without that owner,
the claim can be deleted, and the pod keeps the volume for free. A tenant can also make the garbage collector or a
StatefulSet remove the owner, so nobody is exempt. Those controllers retry, and succeed once the pod has stopped.
The webhook only skips updates whose lost owner can't be a pod (`update_conditions.LOSES_CONTROLLER`).

This rule always fails open. A StatefulSet keeps its claims by removing their owner, and if an outage refused that, the
garbage collector would delete them along with that owner.

This belongs to the deletion policy, but an admission policy can't look up the pod.
"""

from contextlib import suppress
from typing import Final

from apis.garden.v1beta1.metering.meter import DELETION_POLICY_LABEL, EXEMPT, PODS, VOLUME_CLAIMS, meter_name
from apis.kubernetes.pods import has_finished
from apis.meta.field_errors import go_quote
from apis.meta.unstructured import at, controller_of, dict_at, is_terminating, list_at, text_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.kube.errors import Forbidden
from quotaapi.kube.keys import Key, key_of
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.webhook import refusals

_PODS: Final = ApiResource("", "v1", PODS)
_MAX_VOLUME_NAME: Final = 63


def applies_to(request: Object) -> bool:
    """Reports whether an admission request takes a PersistentVolumeClaim from its controlling owner."""
    resource = meter_name(text_at(request, "resource", "group"), text_at(request, "resource", "resource"))
    return resource == VOLUME_CLAIMS and bool(_lost_owner(dict_at(request, "object"), dict_at(request, "oldObject")))


async def check_owner(inventory: Inventory, new: Object, old: Object) -> None:
    """Raises StatusError if an update takes a PersistentVolumeClaim from the pod that uses it. Raises KubeError."""
    uid = _lost_owner(new, old)
    if not uid:
        return
    key = key_of(old)
    if (inventory.context.labels(key.namespace) or {}).get(DELETION_POLICY_LABEL) == EXEMPT:
        return
    # Without the permission, the meter would otherwise refuse every change of an owner.
    with suppress(Forbidden):
        # The owner's kind and name prove nothing, because Kubernetes only compares the uid.
        for pod_name, volume in _pods_and_volumes(key.name):
            pod = (await read(inventory.context.cluster, _PODS, Key(key.namespace, pod_name))).obj
            if pod and text_at(pod, "metadata", "uid") == uid and _uses(pod, volume):
                why = (
                    f"it is an ephemeral volume of the pod {go_quote(pod_name)}, which must stay its controlling owner "
                    "until it has stopped: to keep the claim, delete the pod with --cascade=orphan"
                )
                raise refusals.forbidden(inventory, key, why)


def _lost_owner(new: ReadOnlyObject, old: ReadOnlyObject) -> str:
    """Returns the uid of the controlling owner that an update removes, or an empty string."""
    uid = text_at(controller_of(old), "uid")
    return "" if uid == text_at(controller_of(new), "uid") else uid


def _pods_and_volumes(claim_name: str) -> list[tuple[str, str]]:
    """Returns the ways to read a claim's name as `POD-VOLUME`."""
    splits = ((claim_name[:i], claim_name[i + 1 :]) for i, character in enumerate(claim_name) if character == "-")
    return [(pod, volume) for pod, volume in splits if len(volume) <= _MAX_VOLUME_NAME]


def _uses(pod: Object, volume_name: str) -> bool:
    is_shut_down = is_terminating(pod) and at(pod, "metadata", "deletionGracePeriodSeconds") == 0
    if is_shut_down or has_finished(pod):
        return False
    return any(volume["name"] == volume_name and "ephemeral" in volume for volume in list_at(pod, "spec", "volumes"))
