"""Refuses a Meter whose expressions do not compile. It would otherwise refuse every object in every cluster.

It also warns of the mistakes in a bill that only compiled expressions show: a price for a metric that the Meter does not
charge, and requests that two Meters charge.
"""

from collections.abc import Iterable, Iterator

from admission.attributes import Attributes
from admission.meter_pricing.charged_metrics import ChargedMetrics, charged_metrics, meter_for
from admission.plugins.lookups import MeteredClusters
from apis.garden.v1beta1.meter import METER, PODS, VOLUME_CLAIMS
from apis.garden.v1beta1.metric_names import canonical_metric
from apis.meta import errors
from apis.meta.resource import Resource
from apis.meta.unstructured import at, list_at
from apis.meta.values import Object


class MeterExpressions:
    """Compiles the expressions of a new or changed spec. This is validation, so it cannot be disabled."""

    def __init__(self, clusters: MeteredClusters) -> None:
        self._clusters = clusters

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is METER

    async def validate(self, attributes: Attributes) -> None:
        if attributes.obj is None or attributes.obj["spec"] == at(attributes.old, "spec"):
            return
        # A server without expressions does not load the parser, RE2 and the library.
        from admission.meter_pricing.program import Program

        if found := Program(attributes.obj["spec"]).errors:
            raise errors.invalid(METER.kind, METER.group, attributes.name, found)
        attributes.warnings.extend(unused_prices(attributes.obj))
        others = [each.metrics for each in (await self._clusters.metering()).meters.values()]
        attributes.warnings.extend(counted_twice(attributes.obj, others))


def unused_prices(meter: Object) -> Iterator[str]:
    """Yields a warning for each price whose metric a valid Meter does not seem to charge."""
    charged = charged_metrics(meter)
    for index, price in enumerate(list_at(meter, "spec", "prices")):
        if (metric := canonical_metric(price["metric"]) or "") not in charged:
            text = (
                f"spec.prices[{index}]: has no effect, because this Meter does not count {metric}"
            )
            if list_at(meter, "spec", "charges"):
                text += ", unless an expression computes that name"
            yield text + _advice(metric, charged)


def _advice(metric: str, charged: ChargedMetrics) -> str:
    """Returns how to mend the price of a metric that is not `charged`, after a colon, or an empty string."""
    if other := meter_for(metric):
        return f": move it to the Meter {other}"
    if metric == "gpu" and charged.meter == PODS:
        return ": use a name such as requests.nvidia.com/gpu"
    resource = metric.removeprefix("limits.")
    is_of_pods = resource in ("cpu", "memory") or "/" in resource
    request = f"requests.{resource}"
    return f": did you mean {request}?" if is_of_pods and request in charged else ""


def counted_twice(meter: Object, others: Iterable[ChargedMetrics]) -> Iterator[str]:
    """Yields a warning for each Meter that charges the requests of pods or volume claims which have a Meter too.

    Only pairs that include `meter` count.
    """
    own = meter["metadata"]["name"]
    meters = {each.meter: each for each in (*others, charged_metrics(meter))}
    for name, charged in sorted(meters.items()):
        for metric in filter(charged.__contains__, ("requests.cpu", *sorted(charged.named))):
            child = meter_for(metric)
            is_twice = child in (PODS, VOLUME_CLAIMS) and child != name and child in meters
            if is_twice and own in (name, child) and "requests." in metric:
                yield (
                    f"the Meters {name} and {child} both seem to count {metric}, so any {child} "
                    "that these objects create would be counted twice: count requests.* only in "
                    f"the Meter {child}"
                )
                break
