"""Decides whether an API request starts new work, or keeps a service running. `running_services` explains the rule."""

from dataclasses import replace

from admission.meter_pricing.quote import wants_quote
from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.metering.meter import PODS, RESOURCE_CLAIMS, VOLUME_CLAIMS
from apis.kubernetes.workloads import Workload, service_of, workload_of
from apis.meta.types.names import dns1123_subdomain
from apis.meta.unstructured import controller_of, text_at
from apis.meta.values import Object
from quotaapi.kube.keys import Key
from quotaapi.meter.claims.rule import AdmittedRequest
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.workloads.running_services import MEMORY_SECONDS


async def with_service(
    admitted: AdmittedRequest, request: Object, inventory: Inventory, pods: Inventory | None
) -> AdmittedRequest:
    """Fills in `for_service` and `budget_note` for the `request` of an AdmissionReview. Raises KubeError.

    `inventory` belongs to the object's own Meter, and `pods` to the Meter `pods`.
    """
    # A database whose volume is full is as unavailable as one without a pod.
    if inventory.name == VOLUME_CLAIMS and text_at(request, "oldObject", "status", "phase") == "Bound":
        note = "the budget also keeps volumes from growing, because its whenSpent is not Deny"
        return replace(admitted, for_service=True, budget_note=note)
    service = await _service(request, inventory, pods)
    if service is None:
        return admitted
    running = inventory.context.running_services
    unused = running.unused(service, {PODS, *admitted.devices})
    if not unused:
        note = "the budget also stops running services, because its whenSpent is not Deny"
        return replace(admitted, for_service=True, budget_note=note)
    unseen = "run a pod" if PODS in unused else f"use {some_names(unused)}"
    when = "since the meter started" if running.has_just_started else f"in the last {MEMORY_SECONDS // 60} minutes"
    note = f"this counts as new work, because the meter has not seen the {service.kind} {unseen} {when}"
    return replace(admitted, budget_note=note)


async def _service(request: Object, inventory: Inventory, pods: Inventory | None) -> Workload | None:
    """Returns the service of a request's pod, or of the pod that owns a new ResourceClaim or ephemeral volume."""
    new = request["object"]
    old = request.get("oldObject")
    if inventory.name == PODS:
        return service_of(new)
    if old or pods is None or inventory.name not in (RESOURCE_CLAIMS, VOLUME_CLAIMS):
        return None
    owner = workload_of(new)
    if owner and owner.kind == "Pod":
        return await _service_of_pod(pods, Key(owner.namespace, owner.name), text_at(controller_of(new), "uid"))
    # `kubectl quota why` asks about a pod that doesn't exist yet, so it names the pod's service instead.
    return owner if wants_quote(request) else None


async def _service_of_pod(pods: Inventory, key: Key, uid: str) -> Workload | None:
    cached = pods.objects.values.get(key)
    if cached and cached.version.uid == uid:
        return cached.service
    # Kubernetes accepts any text as an owner's name, even if it is too long for a URL.
    if dns1123_subdomain(key.name) or pods.objects.forbidden:
        return None
    # The pod is usually milliseconds old, so the watch may not have reported it.
    pod = (await read(pods.context.cluster, pods.resource, key)).obj
    return service_of(pod) if pod and text_at(pod, "metadata", "uid") == uid else None
