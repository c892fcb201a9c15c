"""Estimates how much a Meter's running objects would cost per hour at different prices.

A claim records the amounts that its object spends. A pod's claim also records the labels of the pod's node.
That is nearly everything that the meter needs to price the object, so the server can apply other prices
without asking any cluster. Two things can be missing, and the estimate warns about both:

* A claim records only the node labels that the current prices use. If the new prices use another label, the
  pod is counted at the highest price that is still possible.
* A claim records a custom metric only while a quota or a price names it. So if such a metric gets a price for
  the first time, its usage might be missing from the estimate.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache, partial
from typing import Any

from admission.meter_pricing.gpu_slices import GpuWeights
from admission.meter_pricing.idle_prices import IdlePrices
from admission.meter_pricing.price_list import MeterPrices
from admission.meter_pricing.resource_claims import with_gpu_prices
from admission.quota.model.usage import Usage, decode
from apis.garden.v1beta1.common.metric_names import (
    COST,
    DEVICES_OF_CLASS,
    canonical_metric,
    is_extended_resource,
    is_fixed_name,
)
from apis.garden.v1beta1.metering.claim_owners import resource_of
from apis.garden.v1beta1.metering.meter import NODES, PODS, RESOURCE_CLAIMS
from apis.garden.v1beta1.metering.quotaclaim import running_of
from apis.meta.types.units import ZERO, Nanos
from apis.meta.unstructured import at, list_at, text_at
from apis.meta.values import Object


class PriceChange:
    """Compares the hourly cost of a Meter's running objects at its current prices and at the proposed `prices`.

    Call `add` for each claim, and then read the totals from `before` and `after`, in nanos (10^-9). The
    proposed prices must be valid.

    `others` contains the specs of the other Meters by name, because ResourceClaims pay the GPU prices of pods.
    """

    def __init__(self, meter: Object, prices: Sequence[Object], others: Mapping[str, Object]) -> None:
        spec = meter["spec"]
        self._meter: str = meter["metadata"]["name"]
        self._specs = {**others, self._meter: spec}
        self._weights = GpuWeights(self._specs.get(PODS, {}))
        self._old = cache(partial(_price_list, self._specs))
        self._new = cache(partial(_price_list, self._specs | {self._meter: spec | {"prices": list(prices)}}))
        self._unseen = {name for name in self._new(self._meter, "").metrics if not is_fixed_name(name)}
        self._unseen -= self._old(self._meter, "").metrics
        self._by_node = {canonical_metric(price["metric"]) for price in prices if price.get("nodeLabels")}
        self._on_unknown_nodes = 0
        self.idle = IdlePrices(list_at(spec, "prices"), prices)
        self.objects = 0
        self.before = 0
        self.after = 0

    def add(self, claim: Object) -> None:
        """Adds a claim to the totals if it represents a running object that pays the Meter's prices."""
        resource = resource_of(claim)
        if resource not in self._specs or not (running := decode(running_of(claim))):
            return
        if not self._is_affected(resource, running):
            return
        if self._meter in (PODS, NODES) and at(claim, "spec", "shootRef"):
            return  # The Shoot's own cost includes its machines, so these have no price.
        recorded = list_at(claim, "status", "node", "labels")
        labels = {label["key"]: label.get("value") for label in recorded}
        cluster = text_at(claim, "spec", "objectRef", "cluster")
        cost = running.get(COST, ZERO)
        self.objects += 1
        self.before += cost
        self.after += self._cost_at(self._new(resource, cluster), running, labels)
        if self._specs[resource].get("charges"):
            # Expressions can charge a cost of their own, which no price changes.
            self.after += max(0, cost - self._cost_at(self._old(resource, cluster), running, labels))
        self._unseen -= running.keys()
        self.idle.add(running, cluster, labels)
        if not labels.keys() >= set(self._new(resource, cluster).keys):
            # The labels only matter to pods that use a metric whose price depends on them.
            self._on_unknown_nodes += not self._by_node.isdisjoint(running)

    def _cost_at(self, prices: MeterPrices, running: Usage, labels: dict[str, Any]) -> Nanos:
        # A class's own price replaces that of the extended resource that it serves. A claim doesn't record which one
        # that is, so the estimate is too low if one ResourceClaim mixes such a class with others that have no price.
        classes = (metric for metric in running.keys() & prices.metrics if metric.endswith(DEVICES_OF_CLASS))
        if not all(map(self._weights.weight, classes)):
            running = {metric: nanos for metric, nanos in running.items() if not is_extended_resource(metric)}
        return prices.cost(running, prices.highest(labels))

    def _is_affected(self, resource: str, running: Usage) -> bool:
        if resource != RESOURCE_CLAIMS:
            return resource == self._meter
        if any(map(is_extended_resource, running)):
            return self._meter in (PODS, RESOURCE_CLAIMS)
        is_paid_by_pod = COST not in running and bool(self._weights.gpus(running, running))
        return resource == self._meter and not is_paid_by_pod

    def warnings(self) -> Iterator[str]:
        """Yields the reasons why the real cost may differ from `after`."""
        if self._on_unknown_nodes:
            yield (
                f"the new cost may be lower, because the prices use node labels that are not recorded yet for "
                f"{self._on_unknown_nodes} of the pods. Those pods count at the highest possible price"
            )
        if self._unseen and self.objects:
            yield (
                f"the new cost may be higher, because it leaves out {', '.join(sorted(self._unseen))}. "
                "A custom metric is only recorded while a quota or a price names it"
            )


def _price_list(specs: Mapping[str, Object], meter: str, cluster: str) -> MeterPrices:
    spec = specs[meter]
    return MeterPrices(with_gpu_prices(spec, specs.get(PODS, {})) if meter == RESOURCE_CLAIMS else spec, cluster)
