"""Answers questions about devices that involve both pods and Dynamic Resource Allocation (DRA)."""

from admission.meter_pricing.gpu_slices import GpuWeights
from admission.meter_pricing.resource_claims import claims_of_pod
from apis.garden.v1beta1.common.metric_names import ACCELERATORS, DEVICES_OF_CLASS
from apis.garden.v1beta1.metering.meter import DENY
from apis.garden.v1beta1.metering.meter_status import MAX_CLASS_METRICS
from apis.meta.types.quantity import NANOS
from apis.meta.values import ReadOnlyObject
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.pricing.devices import Devices
from quotaapi.meter.pricing.extended_resources import name_prefix


def shared_device_metrics(pods: Inventory, namespace: str, pod: ReadOnlyObject) -> set[str]:
    """Returns the metrics that a pod would spend through ResourceClaims that already exist.

    A ResourceClaim that isn't cached yet has only just passed the budgets itself.
    """
    devices = pods.devices
    if devices is None or devices.config.action not in (DENY, pods.config.action):
        return set()
    metrics: set[str] = set()
    for name in claims_of_pod(pod):
        key = Key(namespace, name)
        if (found := devices.objects.values.get(key)) and devices.is_selected(key):
            metrics |= devices.config.pricer.device_metrics(found.price)
    return metrics


def gpus_through_dra(pods: Inventory) -> list[str]:
    """Returns the metrics of pods that a DeviceClass also counts toward. Only the inventory of pods knows them."""
    classes = {key.name + DEVICES_OF_CLASS: resource for key, resource in pods.device_classes.values.items()}
    served = {metric: resource for metric, resource in classes.items() if resource}
    devices = Devices(GpuWeights(pods.config.meter["spec"]), pods.config.pricer.prices, served)
    relevant = {*ACCELERATORS, *pods.context.limited, *pods.config.pricer.prices.metrics}
    metrics = relevant.intersection(devices.resources(dict.fromkeys(classes, NANOS)))
    return sorted(metrics, key=lambda metric: (metric not in ACCELERATORS, metric))[:MAX_CLASS_METRICS]


def is_taking_over(devices: Inventory, pod: Key) -> bool:
    """Reports whether the ResourceClaim that the scheduler has created for a pod still needs the controller.

    When a pod ends, that ResourceClaim has to be charged for the devices before the pod's quota is released.
    Otherwise, a new pod could take the quota while the devices are still in use.
    """
    prefix = name_prefix(pod.name)
    keys = (key for key in devices.changes.dirty_in(pod.namespace) if key.name.startswith(prefix))
    return any(key in devices.objects.values and key in devices.claims.values for key in keys) and not devices.fault
