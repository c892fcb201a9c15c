"""Turns the two forms for amounts in "Would it fit?" into questions for the server.

The form for pods describes a pod with one container, whose usage is worked out as in `kubectl quota why`. The other
form takes any remaining metrics. With a binding, they are those of a QuotaClaim. Without one, they may belong to
Kubernetes objects, such as volumes.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from admission.meter_pricing.charged_metrics import meter_for
from admission.meter_pricing.gpu_slices import GpuWeights
from admission.meter_pricing.pod_resources import amounts, with_default_requests
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.amounts import decimal_text, is_size
from apis.garden.v1beta1.common.metric_names import (
    CLAIM_COUNT,
    COST,
    GPUS,
    OF_STORAGE_CLASS,
    is_extended_resource,
    is_integer_metric,
)
from apis.garden.v1beta1.common.omitted_resources import Omitted, omitted_resources
from apis.garden.v1beta1.metering.meter import PODS, SERVICES, VOLUME_CLAIMS, count_metric
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import ZERO, Nanos
from apis.meta.unstructured import dict_at, list_at
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError
from quotaapi.console.model.estimates import limit_range_items, pod_usage, with_cost, with_default_resources
from quotaapi.console.web.models import form_fields
from quotaapi.console.web.models.form_fields import Form

POD_FIELDS: Final = "metrics"
OTHER_FIELDS: Final = "amounts"
"""The prefixes of the two forms' fields, as in `metrics[requests.cpu]`."""

STORAGE: Final = "requests.storage"

_USUAL: Final = ("requests.cpu", "requests.memory", "limits.cpu", "limits.memory")
_COUNTS: Final = (PODS, count_metric(PODS))
_SMALLEST_SIZE: Final = 2**10 * NANOS


@dataclass(frozen=True, slots=True)
class Question:
    """The usage to review, and what is known about it without asking the server.

    `objections` are the reasons why Kubernetes would refuse the objects, and `doubts` those why it might. `unknown` are
    the metrics that the objects may use, although `usage` lacks them.
    """

    usage: Usage
    omitted: Omitted = field(default_factory=dict)
    objections: Sequence[str] = ()
    unknown: Collection[str] = ()
    doubts: Sequence[str] = ()


def is_of_pods(metric: str) -> bool:
    """Reports whether the form for pods covers a metric."""
    return meter_for(metric) == PODS or metric == COST


def pod_fields(restricted: Collection[str]) -> list[str]:
    """Returns the metrics to ask about for each pod, given those that quotas restrict. It is empty if any pod fits."""
    if not any(is_of_pods(metric) or metric == CLAIM_COUNT for metric in restricted):
        return []
    others = {metric for metric in restricted if is_of_pods(metric)}.difference(_USUAL, _COUNTS, [COST])
    if COST not in restricted:
        return [*_USUAL, *sorted(others)]
    # GPUs have a price even where they have no limit.
    return [*_USUAL, *sorted(others if others.intersection(GPUS) else {*others, GPUS[0]}), COST]


def about_pods(form: Form, limit_ranges: Sequence[Object] | None, meter_spec: Object | None) -> Question:
    """Returns the question for the form for pods. Raises ConsoleError for invalid input.

    Pass None for the namespace's LimitRanges or for the spec of the Meter `pods` if they are unknown.
    """
    given = _entered(form, POD_FIELDS)
    count, fraction = divmod(given.pop(PODS, NANOS), NANOS)
    if fraction or not count:
        raise ConsoleError.at(f"{POD_FIELDS}[{PODS}]", "Enter a whole number above 0")
    cost = given.pop(COST, None)
    pod = with_default_resources(_pod(given), limit_ranges or ())
    usage = pod_usage(pod, GpuWeights(meter_spec or {})) | {CLAIM_COUNT: NANOS}
    omitted = omitted_resources(pod["spec"])
    if cost is not None:
        usage[COST] = cost
    elif meter_spec and not list_at(meter_spec, "charges") and not (omitted and limit_ranges is None):
        usage = with_cost(usage, pod, meter_spec)
    total = {metric: nanos * count for metric, nanos in usage.items()}
    unknown = {COST} - usage.keys()
    if limit_ranges is None:
        return Question(total, unknown=unknown.union(omitted))
    return Question(total, omitted, list(_objections(pod, limit_ranges)), unknown)


def about_amounts(form: Form) -> Question:
    """Returns the question for the form for other amounts. Raises ConsoleError for invalid input."""
    if not (given := _entered(form, OTHER_FIELDS)):
        raise ConsoleError("Enter at least one amount.", 422)
    may_cost = COST not in given and any(nanos and meter_for(metric) for metric, nanos in given.items())
    # Every charged object is a claim, or has one.
    return Question({CLAIM_COUNT: NANOS} | given, unknown=[COST] if may_cost else ())


def with_objects(question: Question) -> Question:
    """Adds the amounts that follow from those that were entered. For example, storage needs at least one volume."""
    usage = dict(question.usage)
    of_classes = [metric.partition(OF_STORAGE_CLASS) for metric in usage if OF_STORAGE_CLASS in metric]
    for name, _, general in of_classes:
        if general == STORAGE and usage[f"{name}{OF_STORAGE_CLASS}{STORAGE}"]:
            usage.setdefault(f"{name}{OF_STORAGE_CLASS}{VOLUME_CLAIMS}", NANOS)
    for general in (STORAGE, VOLUME_CLAIMS):
        if parts := [nanos for metric, nanos in usage.items() if metric.endswith(OF_STORAGE_CLASS + general)]:
            usage[general] = max(sum(parts, ZERO), usage.get(general, ZERO))
    for meter in (VOLUME_CLAIMS, SERVICES):
        if any(nanos and meter_for(metric) == meter for metric, nanos in usage.items()):
            counts = (meter, count_metric(meter))
            least = max(NANOS, usage.get(f"{meter}.loadbalancers", ZERO))
            usage |= dict.fromkeys(counts, max((usage[name] for name in counts if name in usage), default=least))
    return replace(question, usage=usage)


def with_volume_bounds(question: Question, entered: Usage, limit_ranges: Sequence[Object] | None) -> Question:
    """Adds what LimitRanges say about the storage in a question from `with_objects`. Pass None if they are unknown.

    They bound each volume, but the form only has the total size and, if a quota limits it, the number of volumes.
    """
    if limit_ranges is None:
        return replace(question, doubts=["You may not list the LimitRanges, which can limit the size of each volume."])
    size = question.usage[STORAGE]
    count = question.usage[VOLUME_CLAIMS] // NANOS
    is_counted = count and any(metric.endswith(VOLUME_CLAIMS) for metric in entered)
    objections = []
    doubts = []
    for item in limit_range_items(limit_ranges, "PersistentVolumeClaim"):
        if size < count * amounts(item.get("min")).get("storage", 0):
            objections.append(f"A LimitRange requires at least {item['min']['storage']} for each volume.")
        if size > (most := amounts(item.get("max")).get("storage", size)):
            bound = f"A LimitRange allows at most {item['max']['storage']} for each volume"
            if is_counted and size > count * most:
                objections.append(f"{bound}.")
            else:
                doubts.append(f"{bound}, so this only fits if it is divided into volumes that small.")
    return replace(question, objections=objections, doubts=doubts)


def _entered(form: Form, prefix: str) -> dict[str, Nanos]:
    given = form_fields.amounts(form, prefix)
    for metric, nanos in given.items():
        name = f"{prefix}[{metric}]"
        if is_size(metric) and nanos and (nanos < _SMALLEST_SIZE or form[name][-1].isdigit()):
            raise ConsoleError.at(name, "Enter a size with its unit, such as 512Mi or 8Gi")
        if nanos % NANOS and (is_integer_metric(metric) or (prefix == POD_FIELDS and is_extended_resource(metric))):
            raise ConsoleError.at(name, "Enter a whole number")
    return given


def _pod(given: Usage) -> Object:
    resources: Object = {"requests": {}, "limits": {}}
    for metric, nanos in given.items():
        side, _, resource = metric.partition(".")
        if side not in resources:
            raise ConsoleError.at(f"{POD_FIELDS}[{metric}]", "This is not a request or limit of a pod")
        # Kubernetes only accepts a request for a device or for huge pages if the limit is the same.
        is_exclusive = is_extended_resource(metric) or resource.startswith("hugepages-")
        resources["limits" if is_exclusive else side][resource] = decimal_text(nanos)
    return {"spec": {"containers": [{"name": "main", "resources": resources}]}}


def _objections(pod: Object, limit_ranges: Sequence[Object]) -> Iterator[str]:
    """Yields the reasons why Kubernetes' validation and LimitRanger would refuse a pod with one container."""
    (container,) = with_default_requests(pod["spec"])["containers"]
    requests, limits = (amounts(dict_at(container, "resources", side)) for side in ("requests", "limits"))
    for name, limit in limits.items():
        if requests[name] > limit:
            yield f"The request for {name} is above its limit, which Kubernetes refuses. Enter a higher limit."
    for item in limit_range_items(limit_ranges, "Container", "Pod"):
        for name, least in amounts(item.get("min")).items():
            if requests.get(name, 0) < least:
                yield f"A LimitRange requires a request for {name} of at least {item['min'][name]}."
        for name, most in amounts(item.get("max")).items():
            if name not in limits or requests[name] > most or limits[name] > most:
                yield f"A LimitRange requires a request and a limit for {name} of at most {item['max'][name]}."
        for name, ratio in amounts(item.get("maxLimitRequestRatio")).items():
            if not limits.get(name) or limits[name] * NANOS > ratio * requests[name]:
                yield f"A LimitRange requires a limit for {name} of at most {decimal_text(ratio)} times the request."
