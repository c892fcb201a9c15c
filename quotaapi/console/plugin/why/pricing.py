"""Finds out what one object is charged, and whether a budget refuses it.

The answer normally comes from a dry run. The object goes through the cluster's admission control, such as LimitRanges
and sidecar injection, and the meter reports its charge. If that is impossible, for example because the namespace
doesn't exist yet, the charge is estimated from the manifest. A `Doubt` then says which metrics may be wrong.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from admission.meter_pricing.gpu_slices import DEFAULT_WEIGHTS, GpuWeights
from admission.meter_pricing.price_list import MeterPrices
from admission.meter_pricing.quote import FIELD_MANAGER, ONLY_WARNS, parse_quote
from admission.meter_pricing.resource_claims import requested_devices
from admission.meter_pricing.services import service_counts
from admission.meter_pricing.volume_claims import broader_metrics, volume_claim_usage
from admission.quota.model.usage import Usage, decode, encode
from apis.garden.v1beta1.common.metric_names import ACCELERATORS, CLAIM_COUNT, COST
from apis.garden.v1beta1.common.omitted_resources import Omitted, omitted_resources
from apis.garden.v1beta1.metering.meter import (
    DENY,
    PODS,
    RESOURCE_CLAIMS,
    SERVICES,
    VOLUME_CLAIMS,
    count_metric,
    meter_name,
)
from apis.garden.v1beta1.metering.quotaclaim import charged_of
from apis.garden.v1beta1.quotas.refusal_causes import (
    FAILED_QUOTA,
    NOTE,
    OBJECTION,
    QUOTA_EXCEEDED,
    RESOURCE_OMITTED,
    shortages_of,
)
from apis.kubernetes.pods import is_gated, without_gates
from apis.meta.types.quantity import NANOS
from apis.meta.types.selectors import LabelSelector
from apis.meta.unstructured import dict_at, list_at, own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.client.calls import if_readable, path_of
from quotaapi.console.client.team_roles import TEAM_ROLES
from quotaapi.console.model.estimates import pod_usage, review_of, with_cost
from quotaapi.console.model.review import EXCEEDED_QUOTA
from quotaapi.console.plugin.why.lookup import Lookup, ResourceType
from quotaapi.console.plugin.why.manifest import name_of
from quotaapi.console.plugin.why.needs import Doubt, Need
from quotaapi.kube.errors import Refused

WITH_AMOUNTS: Final = (PODS, VOLUME_CLAIMS, SERVICES, RESOURCE_CLAIMS)
"""The resources that have built-in metrics other than their count."""

_DRY_RUN: Final = {"dryRun": "All", "fieldManager": FIELD_MANAGER}
_APPLY: Final = {"content_type": "application/apply-patch+yaml", "query": _DRY_RUN | {"force": "true"}}

_Claims = dict[tuple[str, str], dict[str, Object]]
"""The claims in a namespace, by their object's resource and name, and then by its uid."""


@dataclass(slots=True)
class Price:
    """The charge of one object, and what else its dry run has shown.

    `admitted` is the object as the cluster would store it, if the dry run succeeded. `failure` is the error if
    something other than a quota refused it. `is_quoted` says whether the meter reported `usage`. If it
    didn't see a pod as it will run, `omitted` has the requests and limits that the pod's containers don't specify.
    """

    usage: Usage
    admitted: Object | None = None
    failure: Refused | None = None
    is_quoted: bool = False
    is_enforced: bool = True
    causes: Sequence[Object] = ()
    warnings: Sequence[str] = ()
    doubts: list[Doubt] = field(default_factory=list)
    omitted: Omitted = field(default_factory=dict)

    def forget_omitted(self) -> None:
        """Turns this into the price of a pod that exists, because only a new one has to specify its resources."""
        self.causes = [cause for cause in self.causes if cause.get("reason") != RESOURCE_OMITTED]
        self.omitted = {}


def is_custom(metric: str) -> bool:
    """Reports whether a metric, such as `example.com/licenses`, can only come from a Meter's expressions."""
    return "/" in metric and not metric.startswith(("requests.", "limits.", "count/")) and ".k8s.io/" not in metric


def _needs_meter(metric: str) -> bool:
    return metric == COST or is_custom(metric)


def built_in_usage(resource: ResourceType, obj: Object, weights: GpuWeights = DEFAULT_WEIGHTS) -> Usage:
    """Returns the usage that follows from an object alone. Raises ValueError for an invalid quantity."""
    if resource.name == PODS:
        return pod_usage(obj, weights)
    usage = {count_metric(resource.name): NANOS}
    if resource.name == VOLUME_CLAIMS:
        usage |= volume_claim_usage(obj, in_shoot=False)
    elif resource.name == SERVICES:
        usage |= service_counts(obj)
    elif resource.name == RESOURCE_CLAIMS:
        usage |= weights.with_slices(requested_devices(obj))
    return usage


def _metered_usage(resource: ResourceType, obj: Object, charge: Usage) -> Usage:
    """Completes a charge with the metrics that the meter omits, but which a ResourceQuota may limit."""
    omitted = {metric: nanos for metric, nanos in built_in_usage(resource, obj).items() if metric not in ACCELERATORS}
    return omitted | charge | {CLAIM_COUNT: NANOS}


class Pricing:
    """Prices the objects of one check. All methods raise KubeError if the cluster is unavailable."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lookup
        self._claims: dict[str, _Claims] = {}

    async def current(self, resource: ResourceType, stored: Object) -> Usage:
        """Returns what an existing object is charged now, according to its claim if it has one."""
        namespace = own_namespace(stored)
        if namespace not in self._claims:
            self._claims[namespace] = _by_object(await self._lookup.items(path_of("quotaclaims", namespace)) or ())
        # Other clusters can have an object of the same name. A new claim has no uid yet.
        claims = self._claims[namespace].get((resource.name, name_of(stored)), {})
        if claim := claims.get(text_at(stored, "metadata", "uid")) or claims.get(""):
            return _metered_usage(resource, stored, decode(charged_of(claim)))
        return built_in_usage(resource, stored)

    async def price(self, resource: ResourceType, obj: Object, method: str = "POST") -> Price:
        """Returns an object's price after a create (POST), a replacement (PUT) or a server-side apply (PATCH)."""
        lookup = self._lookup
        namespace = own_namespace(obj)
        if not resource.is_served or await lookup.is_standalone() or await lookup.is_new(namespace):
            return await self._estimate(resource, obj)
        path = resource.path(namespace, "" if method == "POST" else name_of(obj))
        options = _APPLY if method == "PATCH" else {"query": _DRY_RUN}
        try:
            response = await lookup.session.call(method, path, obj, **options)
        except Refused as error:
            price = _quoted(resource, obj, error.warnings) or await self._estimate(resource, obj)
            price.omitted = {}  # A LimitRange or a webhook might have filled that in.
            if shortages_of(error.causes):
                price.causes = error.causes
            # A ResourceQuota is checked later, but without a quote, nothing shows what admission added to a pod.
            elif EXCEEDED_QUOTA not in error.message or (resource.name == PODS and not price.is_quoted):
                price.failure = error
            return price
        admitted = response.body
        if resource.name == PODS and is_gated(admitted) and not is_gated(obj):  # Kueue's webhook adds a gate.
            return await self._estimate(resource, admitted | {"spec": without_gates(admitted["spec"])})
        price = _quoted(resource, admitted, response.warnings) or _unmetered(resource, admitted, response.warnings)
        price.admitted = admitted
        return price

    async def add_findings(self, need: Need, price: Price, kind: str, count: int) -> None:
        """Records everything about `count` new objects except their amounts, such as a budget that refuses them."""
        need.doubts += price.doubts
        # The amounts in a warning only include the one object of the dry run.
        need.warnings += (f"for one {kind} alone: {warning}" for warning in price.warnings)
        if price.failure:
            need.doubts.append(Doubt(f"the cluster refused a dry run of the {kind}: {price.failure.message}"))
        if price.is_quoted:
            metrics = encode({metric: nanos for metric, nanos in price.usage.items() if metric != CLAIM_COUNT})
            need.charged.append({"kind": kind, "count": count, "metrics": metrics})
        if await self._lookup.is_new(need.namespace):
            need.omitted = {**need.omitted, **price.omitted}
        if not price.is_enforced:
            return
        need.enforced.update(price.usage)
        causes = price.causes if price.is_quoted else await self.review(need, price.usage, price.omitted)
        # Limits are checked for the whole file, which may also release quota.
        need.causes += (cause for cause in causes if cause.get("reason") not in (QUOTA_EXCEEDED, NOTE))
        need.warnings += (f"{need.title}: {cause['message']}" for cause in causes if cause.get("reason") == NOTE)

    async def review(self, need: Need, usage: Usage, omitted: Omitted | None = None) -> Sequence[Object]:
        """Asks the server about additional usage, and returns the causes if it would be refused."""
        lookup = self._lookup
        if await lookup.is_new(need.namespace) or not await lookup.items(path_of("appliedquotas", need.namespace)):
            return ()
        question = review_of(usage, omitted or {})
        response = await if_readable(lookup.session.call("POST", path_of("quotareviews", need.namespace), question))
        if response is None:
            why = "you aren't allowed to create QuotaReviews, so budgets weren't checked."
            need.doubts.append(Doubt(f"{why} {TEAM_ROLES}"))
            return ()
        status = response.body["status"]
        need.warnings += (text for text in status.get("warnings", ()) if EXCEEDED_QUOTA in text or FAILED_QUOTA in text)
        if status["allowed"]:
            return ()
        return list_at(status, "causes") or [{"reason": OBJECTION, "message": status["reason"]}]

    async def _estimate(self, resource: ResourceType, obj: Object) -> Price:
        """Prices an object from its manifest and, if the user may read it, from its Meter."""
        meters = await self._lookup.items(path_of("meters"))
        spec: Object = next((meter["spec"] for meter in meters or () if name_of(meter) == resource.name), {})
        price = Price(built_in_usage(resource, obj, GpuWeights(spec)))
        if resource.name == PODS:
            price.omitted = omitted_resources(obj["spec"])
        if spec:
            price.usage = with_cost(price.usage, obj, spec)
        if meters is not None and not await self._lookup.is_standalone():
            labels = await self._lookup.future_labels(own_namespace(obj))
            is_selected = LabelSelector.of_object(dict_at(spec, "namespaceSelector")).matches(labels)
            price.is_enforced = spec.get("action") == DENY and is_selected
        price.doubts += _doubts_about_estimate(resource, obj, None if meters is None else spec)
        return price


def _doubts_about_estimate(resource: ResourceType, obj: Object, meter_spec: Object | None) -> Iterator[Doubt]:
    """Yields what only a dry run could have shown. `meter_spec` is None if the user may not read Meters."""
    unknown = f"the meter couldn't be asked what the {obj['kind']} is charged."
    if resource.name == RESOURCE_CLAIMS:
        yield Doubt(unknown, lambda metric: metric in ACCELERATORS or _needs_meter(metric))
    elif list_at(meter_spec, "charges") or (meter_spec is None and resource.name in WITH_AMOUNTS):
        yield Doubt(unknown, _needs_meter)
    if resource.name == VOLUME_CLAIMS and "storageClassName" not in dict_at(obj, "spec"):
        is_priced_by_class = any(map(broader_metrics, MeterPrices(meter_spec or {}).metrics))
        yield Doubt(
            "the default storage class is unknown without a dry run.",
            lambda metric: is_priced_by_class if metric == COST else bool(broader_metrics(metric)),
        )
    has_passed_admission = "uid" in obj["metadata"]
    if text_at(obj, "spec", "runtimeClassName") and not has_passed_admission:
        yield Doubt("the overhead of its RuntimeClass is unknown without a dry run.")


def _by_object(claims: Sequence[Object]) -> _Claims:
    found: _Claims = {}
    for claim in claims:
        reference = dict_at(claim, "spec", "objectRef")
        if reference.get("member"):  # Only the hub serves claims, so this one is from another cluster.
            continue
        resource = meter_name(text_at(reference, "group"), text_at(reference, "resource"))
        found.setdefault((resource, text_at(reference, "name")), {})[text_at(reference, "uid")] = claim
    return found


def _quoted(resource: ResourceType, obj: Object, warnings: Sequence[str]) -> Price | None:
    charge = next(filter(None, map(parse_quote, warnings)), None)
    if charge is None:
        return None
    others = [text for text in warnings if text != ONLY_WARNS and not parse_quote(text)]
    usage = _metered_usage(resource, obj, charge)
    return Price(usage, is_quoted=True, is_enforced=ONLY_WARNS not in warnings, warnings=others)


def _unmetered(resource: ResourceType, admitted: Object, warnings: Sequence[str]) -> Price:
    price = Price(built_in_usage(resource, admitted), is_enforced=False, warnings=warnings)
    if resource.name == PODS:
        price.doubts.append(Doubt("no meter reported what the Pod is charged.", _needs_meter))
    return price
