"""Works out what a pod would be charged without a dry run, for `kubectl quota why` and "Would it fit?"."""

from collections.abc import Iterable, Iterator

from admission.meter_pricing.gpu_slices import DEFAULT_WEIGHTS, GpuWeights
from admission.meter_pricing.pod_resources import pod_resources, with_default_requests
from admission.meter_pricing.price_list import MeterPrices
from admission.quota.model.usage import Usage, encode
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, COST, canonical_name
from apis.garden.v1beta1.common.omitted_resources import OMITTED, Omitted, omitted_annotation
from apis.garden.v1beta1.metering.meter import PODS, count_metric
from apis.kubernetes.pods import CONTAINER_FIELDS, is_gated
from apis.meta.types.quantity import NANOS
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import new_object


def pod_usage(pod: Object, weights: GpuWeights = DEFAULT_WEIGHTS) -> Usage:
    """Returns the usage that follows from a pod alone. Raises ValueError for an invalid quantity."""
    usage = {count_metric(PODS): NANOS}
    if is_gated(pod):
        return usage
    return usage | {PODS: NANOS} | pod_resources(with_default_requests(pod["spec"]), {}, weights=weights)


def with_cost(usage: Usage, obj: Object, meter_spec: Object) -> Usage:
    """Adds an object's claim to its usage, and its cost at the highest prices that it could pay."""
    prices = MeterPrices(meter_spec)
    rates = prices.highest(dict_at(obj, "spec", "nodeSelector"))
    return usage | {COST: prices.cost(usage, rates), CLAIM_COUNT: NANOS}


def review_of(usage: Usage, omitted: Omitted) -> Object:
    """Returns the QuotaReview for the usage of new objects. If they are pods, their containers may omit metrics."""
    review = new_object("QuotaReview", spec={"metrics": encode(usage)})
    if omitted:
        review["metadata"] = {"annotations": {OMITTED: omitted_annotation(omitted)}}
    return review


def resource_quota_metric(name: str) -> str:
    """Returns the metric that a name in a ResourceQuota stands for."""
    if name in ("cpu", "memory", "ephemeral-storage"):
        return f"requests.{name}"
    if name in ("configmaps", "secrets", "replicationcontrollers", "resourcequotas"):
        return f"count/{name}"
    return canonical_name(name)


def limit_range_items(limit_ranges: Iterable[Object], *types: str) -> Iterator[Object]:
    """Yields the items of LimitRanges that have one of the types, such as `Container`."""
    for limit_range in limit_ranges:
        yield from (item for item in list_at(limit_range, "spec", "limits") if text_at(item, "type") in types)


def with_default_resources(pod: Object, limit_ranges: Iterable[Object]) -> Object:
    """Returns a pod with the defaults of some LimitRanges."""
    spec = dict(pod["spec"])
    for item in limit_range_items(limit_ranges, "Container"):
        for field in spec.keys() & CONTAINER_FIELDS:
            spec[field] = [_with_defaults(container, item) for container in list_at(spec, field)]
    return pod | {"spec": spec}


def _with_defaults(container: Object, item: Object) -> Object:
    """Applies one item of a LimitRange, like Kubernetes' `SetDefaults_LimitRangeItem` and the LimitRanger."""
    limits = {**dict_at(item, "max"), **dict_at(item, "default")}
    requests = {**dict_at(item, "min"), **limits, **dict_at(item, "defaultRequest")}
    given = dict_at(container, "resources")
    limits.update(dict_at(given, "limits"))
    # A container's own limit becomes its request before the LimitRanger sees the pod.
    requests.update({**dict_at(given, "limits"), **dict_at(given, "requests")})
    return container | {"resources": {**given, "limits": limits, "requests": requests}}
