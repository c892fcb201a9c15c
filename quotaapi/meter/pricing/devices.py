"""Counts and prices the devices of a ResourceClaim as if they came from a device plugin.

One device can count toward three metrics. From the most to the least specific, they are:

1. Its DeviceClass, such as `small.deviceclass.resource.k8s.io/devices`.
2. The extended resource that the class *serves*, such as `requests.nvidia.com/mig-1g.12gb`. The class names it in
   `spec.extendedResourceName`. It is ignored if the Meter `pods` gives the class itself a weight.
3. Its vendor's whole GPUs, such as a seventh of `requests.nvidia.com/gpu`. The weight is that of the extended resource
   if that is known, and otherwise that of the class.

All three count against limits, but only the most specific one that has a price is paid for. Only administrators can
write DeviceClasses. A ResourceClaim's own selectors are never interpreted, because tenants write them.

A request with `firstAvailable` gets only one of its alternatives. Limits have to assume the worst one, and that can be
a different one for each metric, and for the cost.

GPUs have one price list, in the Meter `pods`. With two lists, forgetting one would make GPUs free.

The size of a slice is also in the attributes of ResourceSlices. But each driver has its own attributes, and a
ResourceClaim has no devices yet when it is admitted. So administrators create a class for each profile.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from admission.meter_pricing.gpu_slices import GpuWeights
from admission.meter_pricing.price_list import MeterPrices
from admission.meter_pricing.resource_claims import allocated_devices, device_requests, requested_devices
from admission.quota.model.usage import Usage, difference
from apis.meta.types.units import ZERO, Nanos, Sums
from apis.meta.values import Object
from quotaapi.meter.pricing.built_in import Amounts, Unpaid
from quotaapi.meter.pricing.extended_resources import Cover


class Devices:
    """Converts the devices of one ResourceClaim. In all methods, `devices` has one metric for each DeviceClass.

    `served` maps the metric of a class to that of its extended resource. The devices in `cover` only count toward
    their class, because a pod is already charged for them.
    """

    def __init__(
        self, weights: GpuWeights, prices: MeterPrices, served: Mapping[str, str], cover: Cover | None = None
    ) -> None:
        self._weights = weights
        self._prices = prices
        self._served = {metric: resource for metric, resource in served.items() if not weights.is_chosen(metric)}
        self._covered = cover.devices if cover else {}
        self._paid = cover.paid if cover else {}

    def amounts(self, claim: Object) -> Amounts:
        """Returns the most that a ResourceClaim can get, for limits, and its allocated devices, for budgets."""
        requests = device_requests(claim)
        charged = requested_devices(claim)
        for metric in self.resources(charged):
            amount = partial(self._amount, metric)
            charged[metric] = amount(_worst_case(requests, amount))
        unpaid = self._unpaid(charged, _worst_case(requests, self._highest_cost))
        served = tuple(self._served.items())
        allocated = allocated_devices(claim)
        if allocated is None:
            return Amounts(charged, None, unpaid=Unpaid(unpaid, {}), served=served)
        running = allocated | self.resources(allocated)
        return Amounts(charged, running, unpaid=Unpaid(unpaid, self._unpaid(running, allocated)), served=served)

    def resources(self, devices: Usage) -> Usage:
        """Returns the extended resources and the whole GPUs that devices count as."""
        resources = Sums[Nanos]()
        slices = Sums[Nanos]()
        for metric, nanos in devices.items():
            own = max(nanos - self._covered.get(metric, ZERO), ZERO)
            slices[self._weighed_as(metric)] += own
            if metric in self._served:
                resources[self._served[metric]] += own
        resources += Sums(self._weights.gpus(slices, slices))
        return dict(resources)

    def _amount(self, metric: str, devices: Usage) -> Nanos:
        return self.resources(devices).get(metric, ZERO)

    def _weighed_as(self, metric: str) -> str:
        resource = self._served.get(metric, metric)
        return resource if self._weights.is_known(resource) else metric

    def _payable(self, devices: Usage) -> Usage:
        """Returns the usage of an imaginary pod that requests each device under the name whose price applies."""
        priced = self._prices.metrics
        requests = Sums[Nanos]()
        for metric, nanos in devices.items():
            names = (metric, self._served.get(metric, metric))
            name = next((name for name in names if name in priced), self._weighed_as(metric))
            of_pod = self._paid if metric in priced else self._covered
            requests[name] += max(nanos - of_pod.get(metric, ZERO), ZERO)
        return self._weights.with_slices(dict(requests))

    def _highest_cost(self, devices: Usage) -> Nanos:
        return self._prices.cost(self._payable(devices), self._prices.highest({}))

    def _unpaid(self, counted: Usage, devices: Usage) -> Usage:
        unpaid = difference(counted, self._payable(devices))
        return {metric: nanos for metric, nanos in unpaid.items() if metric in self._prices.metrics}


def _worst_case(requests: Sequence[Sequence[Usage]], measure: Callable[[Usage], Nanos]) -> Usage:
    """Returns the devices that a ResourceClaim gets if each request gets the alternative with the highest measure."""
    devices = Sums[Nanos]()
    for alternatives in requests:
        devices += Sums(max(alternatives, key=measure))
    return dict(devices)
