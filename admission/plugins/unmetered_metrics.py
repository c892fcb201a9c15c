"""Warns of a quota that seems to limit metered objects, and does not.

Programs may claim any metric, so a name that no Meter charges is not an error. Only likely mistakes get a warning: the
habits of ResourceQuota, where `cpu` means the requests of pods, a missing Meter, and a name close to one that is charged.
"""

from collections.abc import Iterator, Mapping, Set
from difflib import get_close_matches
from itertools import islice
from typing import Final

from admission.attributes import Attributes, CreateAttributes
from admission.plugins.lookups import Meters, SelectorQuotas
from apis.garden.v1beta1.meter import METER, PODS, SERVICES, VOLUME_CLAIMS, count_metric
from apis.garden.v1beta1.meter_status import clusters_of, shoot_of_cluster
from apis.garden.v1beta1.metric_names import COST, canonical_metric
from apis.garden.v1beta1.quota import QUOTA, selector_of
from apis.meta.resource import Resource
from apis.meta.unstructured import at, dict_at, own_namespace
from apis.meta.values import Object

_MAX_WARNINGS: Final = 10
_SIMILARITY: Final = 0.85

_NO_SELECTOR: Final = (
    "spec.namespaceSelector: is not set, so this quota does not limit the pods of any namespace, not "
    "even its own. Unless a binding will name it, delete it and create it with a selector"
)


class UnmeteredMetricWarnings:
    """Warns the author of a quota if there are Meters, and that of the Meter `pods` if there are quotas."""

    def __init__(self, meters: Meters, quotas: SelectorQuotas) -> None:
        self._meters = meters
        self._quotas = quotas

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA or resource is METER

    async def validate(self, attributes: Attributes) -> None:
        obj, is_new = attributes.obj, isinstance(attributes, CreateAttributes)
        if obj is None or attributes.subresource or obj["spec"] == at(attributes.old, "spec"):
            return
        if attributes.resource is METER and not (is_new and attributes.name == PODS):
            return
        meters = {each["metadata"]["name"]: each for each in await self._meters.meters()}
        if attributes.resource is METER:
            charged = _written_metrics(meters | {PODS: obj})
            found = (
                f"quota {own_namespace(quota)}/{quota['metadata']['name']}: {advice}"
                for quota in await self._quotas.selector_quotas()
                for advice in _advice_on_pods(_metrics_of(quota), charged)
            )
            attributes.warnings.extend(islice(found, _MAX_WARNINGS))
        elif meters and selector_of(obj) is not None:
            found = (f"spec.metrics: {advice}" for advice in _advice(_metrics_of(obj), meters))
            attributes.warnings.extend(islice(found, _MAX_WARNINGS))
        elif is_new and PODS in meters and _needs_selector(obj, meters[PODS]):
            attributes.warnings.append(_NO_SELECTOR)


def _metrics_of(quota: Object) -> set[str]:
    names = (*dict_at(quota, "spec", "metrics"), *dict_at(quota, "spec", "budget", "metrics"))
    return {canonical_metric(name) or name for name in names}


def _written_metrics(meters: Mapping[str, Object]) -> set[str]:
    """Returns the counts of the Meters, and the metrics that their expressions spell out."""
    # A server without Meters does not load the parser, RE2 and the library.
    from admission.meter_pricing.program import Program

    written = (Program(meter["spec"]).written_metrics for meter in meters.values())
    return set(map(count_metric, meters)).union(*written)


def _needs_selector(quota: Object, pod_meter: Object) -> bool:
    """Reports whether a quota limits pods, although only those inside Shoots reach it through a binding."""
    has_shoots = any(map(shoot_of_cluster, clusters_of(pod_meter)))
    return not has_shoots and PODS in map(_meter_for, _metrics_of(quota))


def _advice(metrics: Set[str], meters: Mapping[str, Object]) -> Iterator[str]:
    charged = _written_metrics(meters)
    if PODS in meters:
        yield from _advice_on_pods(metrics, charged)
    for metric in sorted(metrics - charged):
        needed = _meter_for(metric)
        if needed in meters:
            continue
        if similar := get_close_matches(metric, charged - metrics, 1, _SIMILARITY):
            yield f"no Meter charges {metric}: did you mean {similar[0]}?"
        elif needed:
            yield f"no Meter charges {metric} yet: create the Meter {needed}"


def _advice_on_pods(metrics: Set[str], charged: Set[str]) -> Iterator[str]:
    requests = [name for name in metrics if name.startswith("requests.")]
    if not requests and not metrics.isdisjoint(("cpu", "memory")):
        yield (
            "cpu and memory count the machines of clusters; to limit pods, use requests.cpu and "
            "requests.memory"
        )
    if "gpu" in metrics and "gpu" not in charged and not any("/" in name for name in requests):
        yield (
            "gpu counts the machines of clusters; to limit pods, use a name such as "
            "requests.nvidia.com/gpu"
        )
    if COST in metrics and COST not in charged:
        yield "no Meter charges cost, so pods are free: put a price in spec.charges of the Meter pods"
    for metric in sorted(metrics - charged - set(requests)):
        resource = metric.removeprefix("limits.")
        is_extended = resource.endswith("/gpu") or ("/" in resource and resource != metric)
        if is_extended and f"requests.{resource}" not in metrics:
            yield f"no Meter charges {metric}; to limit pods, use requests.{resource}"


def _meter_for(metric: str) -> str:
    """Returns the Meter that charges a name of core ResourceQuota, or an empty string for any other name."""
    if metric.startswith("count/"):
        return metric.removeprefix("count/")
    if metric.endswith((VOLUME_CLAIMS, "requests.storage")):
        return VOLUME_CLAIMS
    if metric == PODS or metric.startswith(("requests.", "limits.")):
        return PODS
    return SERVICES if metric.partition(".")[0] == SERVICES and "/" not in metric else ""
