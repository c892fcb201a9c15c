"""Finds the devices in a ResourceClaim that a pod is already charged for, so that they count only once.

A DeviceClass can serve an extended resource such as `nvidia.com/gpu`. A pod then requests that resource as usual, and
is charged for it. When kube-scheduler has chosen a node, it takes four steps:

1. It creates a ResourceClaim for the same devices, with the pod as its owner.
2. It allocates the ResourceClaim, and reserves it for the pod.
3. It writes the ResourceClaim's name to the pod's `status.extendedResourceClaimStatus`.
4. It binds the pod to the node.

The pod then *covers* those devices, up to the number that it is charged for. A tenant would like other ResourceClaims
to look covered too. They can write any name, annotation and owner, but no status and no DeviceClass. So a cover is
only proven if all of the following is true:

* The pod hasn't finished. Other pods can share the ResourceClaim, and keep its devices afterwards.
* The pod's status names the ResourceClaim.
* The ResourceClaim is reserved for the pod's uid. One that was deleted and recreated under the same name is not.
* The devices are on the pod's node. A pod elsewhere has its devices from another source.

If the scheduler finds a forged ResourceClaim for a waiting pod, it deletes it, even while other pods use its devices.
The meter can't count what is gone, so the deletion policy refuses such forgeries.

Before step 4 there is no such proof, but the ResourceClaim has to fit into a quota that its pod may have filled. So if
the scheduler itself creates it, the webhook accepts the cover, and records the pod's uid with the API request.

Only `system:kube-scheduler` is trusted for that. Trusting all service accounts in `kube-system` would include the
controller that creates ResourceClaims from tenants' templates.

The pod keeps the charge, because nobody knows at admission whether it will get a node with a device plugin. The meter
has to read DeviceClasses, because nothing else says which of the pod's resources a new ResourceClaim is for. The
scheduler also creates ResourceClaims for `deviceclass.resource.kubernetes.io/<class>`, which no pod is charged for.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from admission.meter_pricing.gpu_slices import GpuWeights, whole_metric
from admission.meter_pricing.keys import ObjectKey, ReferencedResource
from admission.meter_pricing.price_list import MeterPrices
from admission.meter_pricing.references import Lookup
from admission.meter_pricing.resource_claims import allocated_node, requested_devices
from admission.quota.model.usage import Usage, difference
from apis.garden.v1beta1.common.metric_names import DEVICES_OF_CLASS
from apis.kubernetes.pods import node_of
from apis.meta.types.names import dns1123_subdomain
from apis.meta.types.units import ZERO
from apis.meta.unstructured import is_terminating, list_at, own_namespace, owners_of, text_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.meter.pricing.built_in import pod_usage

SCHEDULER: Final = "system:kube-scheduler"
POD_RESOURCE: Final = ReferencedResource("", "v1", "pods")

_LONGEST_NAME_PREFIX: Final = 58
"""The number of characters that kube-apiserver keeps of a `generateName`."""


class Cover(NamedTuple):
    """The devices in a ResourceClaim that a pod is charged for.

    `devices` has one metric for each DeviceClass. `paid` contains those of them for which the pod also pays a price.
    Unless `is_proven` is true, the cover only holds if the scheduler has created the ResourceClaim for this pod.
    """

    pod_uid: str
    devices: Usage
    paid: Usage
    is_proven: bool


class ExtendedResources:
    """Finds covers. `version` is the API version of ResourceClaims, and `pods` is the spec of the Meter `pods`."""

    def __init__(self, version: str, pods: ReadOnlyObject) -> None:
        self.device_classes = ReferencedResource("resource.k8s.io", version, "deviceclasses")
        self._weights = GpuWeights(pods)
        self._priced = MeterPrices(pods).metrics

    def cover(self, claim: Object, served: Mapping[str, str], lookup: Lookup) -> Cover | None:
        """Returns the cover of a ResourceClaim, or None if it has none. `lookup` must only find metered pods."""
        candidates = list_at(claim, "status", "reservedFor") or owners_of(claim)
        if not candidates or not served:
            return None
        uid = text_at(candidates[0], "uid")
        name = text_at(candidates[0], "name")
        # Kubernetes accepts any text as an owner's name, even if it is too long for a URL.
        if dns1123_subdomain(name):
            return None
        pod = lookup(ObjectKey(POD_RESOURCE, own_namespace(claim), name))
        if pod is None or text_at(pod, "metadata", "uid") != uid:
            return None
        is_proven = _is_proven(claim, pod)
        if not is_proven and not _is_being_scheduled(claim, pod):
            return None
        charged = pod_usage(pod, 0, self._weights, node_is_lost=False).charged
        # The pod's slices are other devices than its whole GPUs.
        charged = difference(charged, self._weights.gpus(charged, charged))
        requested = requested_devices(claim)
        devices: Usage = {}
        for metric, resource in served.items():
            # Two classes can name the same resource, but the pod is only charged for it once.
            devices[metric] = min(requested[metric], charged.pop(resource, ZERO))
        paid = {metric: nanos for metric, nanos in devices.items() if self._has_price(served[metric])}
        return Cover(uid, devices, paid, is_proven)

    def served(self, claim: Object, lookup: Lookup) -> tuple[dict[str, str], list[ObjectKey]]:
        """Maps the metric of each requested DeviceClass to the metric of the extended resource that it serves.

        Also returns the classes that the price depends on. They include only the first one that is missing, because
        each costs an API request, and a tenant can invent hundreds. Allocating a device prices the claim again anyway.
        """
        served = {}
        found = []
        missing = []
        for metric in requested_devices(claim):
            key = ObjectKey(self.device_classes, "", metric.removesuffix(DEVICES_OF_CLASS))
            device_class = lookup(key)
            if device_class is None:
                missing.append(key)
                continue
            found.append(key)
            if resource := served_metric(device_class):
                served[metric] = resource
        return served, found + missing[:1]

    def _has_price(self, metric: str) -> bool:
        is_slice = bool(self._weights.weight(metric))
        return metric in self._priced or (is_slice and whole_metric(metric) in self._priced)


def served_metric(device_class: Object) -> str:
    """Returns the metric of the extended resource that a DeviceClass serves, or an empty string."""
    resource = text_at(device_class, "spec", "extendedResourceName")
    return resource and f"requests.{resource}"


def name_prefix(pod_name: str) -> str:
    """Returns the beginning of the name that the scheduler gives to a pod's ResourceClaim."""
    return f"{pod_name}-extended-resources-"[:_LONGEST_NAME_PREFIX]


def _is_proven(claim: Object, pod: Object) -> bool:
    node = node_of(pod)
    is_reserved = bool(list_at(claim, "status", "reservedFor"))
    return is_reserved and _names(pod, claim) and bool(node) and allocated_node(claim) in ("", node)


def _is_being_scheduled(claim: Object, pod: Object) -> bool:
    if len(list_at(claim, "status", "reservedFor")) > 1 or is_terminating(pod):
        return False
    # The pod is read after the ResourceClaim, so it can be several steps ahead.
    return _names(pod, claim) or not node_of(pod)


def _names(pod: Object, claim: Object) -> bool:
    named = text_at(pod, "status", "extendedResourceClaimStatus", "resourceClaimName")
    return named == text_at(claim, "metadata", "name")
