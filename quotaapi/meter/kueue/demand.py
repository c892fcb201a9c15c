"""Predicts the metrics that a Workload would spend, by pricing the objects that its pod templates would become.

Amounts don't matter, because a spent budget refuses any amount. Whatever another webhook adds to the pods is unknown
here, so the prediction can miss a metric.

Kubernetes doesn't validate the pod templates in custom kinds of job. An invalid quantity or name is skipped, because no
pod can have it, and an error would hold up the namespace's other Workloads.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import filterfalse
from typing import Final

from admission.meter_pricing.pod_resources import with_default_requests
from apis.garden.v1beta1.metering.meter import PODS, RESOURCE_CLAIMS
from apis.kubernetes.pods import containers_of, without_gates
from apis.meta.types.names import dns1123_subdomain
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.kube.errors import NotFound
from quotaapi.kube.keys import Key, key_of
from quotaapi.kube.listing import list_all
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.config import MeterConfig
from quotaapi.meter.inventory.dra import shared_device_metrics
from quotaapi.meter.kueue.budgets import denying_inventory
from quotaapi.meter.service import MeterService

_LIMIT_RANGES: Final = ApiResource("", "v1", "limitranges")
_MAX_CLAIM_TEMPLATES: Final = 8
"""The number of ResourceClaimTemplates to read for one Workload. A tenant can name any number."""


async def metrics_of(service: MeterService, workload: Object) -> frozenset[str]:
    """Returns the canonical names of the metrics that a Workload's pods and devices would use. Raises KubeError."""
    key = key_of(workload)
    pod_sets = list_at(workload, "spec", "podSets")
    templates = [dict_at(pod_set, "template") for pod_set in pod_sets if pod_set.get("count", 1)]
    metrics: set[str] = set()
    if pods := denying_inventory(service, PODS, key.namespace):
        config = pods.config
        path = _LIMIT_RANGES.path(key.namespace)
        ranges, _ = await list_all(service.context.cluster, path, {}, lambda obj: obj)
        for template in templates:
            try:
                spec = _pod_spec(dict_at(template, "spec"), ranges)
            except ValueError:
                continue
            metrics |= await _priced(pods, config, key, {**template, "spec": spec})
            metrics |= shared_device_metrics(pods, key.namespace, template) & service.context.limited
    if devices := denying_inventory(service, RESOURCE_CLAIMS, key.namespace):
        metrics |= await _device_metrics(devices, key.namespace, templates)
    return frozenset(metrics)


def _pod_spec(template_spec: ReadOnlyObject, limit_ranges: Sequence[Object]) -> Object:
    """Returns the spec that a pod has once kube-apiserver has filled in its resources, and its gates are removed."""
    spec = with_default_requests(without_gates(template_spec))
    items = [item for obj in limit_ranges for item in list_at(obj, "spec", "limits")]
    for side, field in (("requests", "defaultRequest"), ("limits", "default")):
        defaults = {name: value for item in items for name, value in dict_at(item, field).items()}
        for container in containers_of(spec):
            container["resources"][side] = {**defaults, **dict_at(container, "resources", side)}
    return spec


async def _device_metrics(devices: Inventory, namespace: str, templates: Sequence[ReadOnlyObject]) -> set[str]:
    names = {
        text_at(claim, "resourceClaimTemplateName")
        for template in templates
        for claim in list_at(template, "spec", "resourceClaims")
    }
    config = devices.config
    resource = devices.resource._replace(plural="resourceclaimtemplates")
    metrics: set[str] = set()
    for name in sorted(filterfalse(dns1123_subdomain, names))[:_MAX_CLAIM_TEMPLATES]:
        key = Key(namespace, name)
        with suppress(NotFound):
            if found := (await read(devices.context.cluster, resource, key)).obj:
                metrics |= await _priced(devices, config, key, found["spec"])
    return metrics


async def _priced(inventory: Inventory, config: MeterConfig, key: Key, template: Object) -> set[str]:
    obj = template | {"metadata": {**dict_at(template, "metadata"), **key._asdict()}}
    now_seconds = inventory.context.settings.unix_time()
    priced = await config.evaluator.confirmed(obj, now_seconds, trust_cache=True)
    return set(priced.price.counted(inventory.context.limited))
