"""Configures a temporary server to count everything in a cluster without limiting anything.

The web UI ranks usage by workload and by label. It gets these rankings from a quota's usage report, so there
has to be a quota. This module creates one that selects all namespaces and has no limits.

Pods can request devices with arbitrary names, such as `example.com/fpga`. The meter only counts such a device
if a quota or a price refers to it. So this module sets a price for each type of device that the meter finds.
A GPU gets the GPU price, and any other device gets a price of zero.
"""

import asyncio
import time
from collections.abc import Mapping
from typing import Final

from admission.meter_pricing.charged_metrics import meter_for
from admission.meter_pricing.gpu_slices import DEFAULT_WEIGHTS
from apis.garden.v1beta1.common.metric_names import counts_as
from apis.garden.v1beta1.metering.meter import METER, OBSERVE, PODS, VOLUME_CLAIMS
from apis.garden.v1beta1.metering.meter_prices import MAX_PRICES
from apis.garden.v1beta1.metering.meter_status import NOT_CHARGED, ready_condition
from apis.garden.v1beta1.metering.meteredcluster import DEFAULT_NAME, METERED_CLUSTER
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta.unstructured import list_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.cli.observe.preflight import NOUNS
from quotaapi.cli.temporary import CURRENCY
from quotaapi.console.client.calls import new_object, path_of
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.meter.api_resources import CLUSTERS, METERS
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.service import MeterService

QUOTA_KEY: Final = ("observed", "cluster")
"""The namespace and name of the quota that selects all namespaces."""

_CPU = "0.04"
_MEMORY = "0.005"
_GPU = "2.50"
_VOLUME = "0.0001"
_PRICES: Final[Mapping[str, list[Object]]] = {
    PODS: [
        {"metric": "requests.cpu", "perHour": _CPU},
        {"metric": "requests.memory", "per": "1Gi", "perHour": _MEMORY},
    ],
    VOLUME_CLAIMS: [{"metric": "requests.storage", "per": "1Gi", "perHour": _VOLUME}],
}
PRICES_TEXT: Final = (
    f"The prices are examples, in {CURRENCY} per hour: {_CPU} for a CPU, {_MEMORY} for a GiB of memory, "
    f"{_GPU} for any GPU, {_VOLUME} for a GiB of volume, and nothing for other devices."
)

_LABELS: Final = ["app", "app.kubernetes.io/name", "team"]
_POLL_SECONDS: Final = 0.5
_PROGRESS_SECONDS: Final = 3.0


async def create_objects(server: KubeClient, versions: Mapping[str, str]) -> None:
    """Creates the MeteredCluster, the Meters, and one quota that selects all namespaces. Raises KubeError.

    `versions` maps the name of each Meter to the API version of its resource.
    """
    await server.request("POST", CLUSTERS.path(), new_object(METERED_CLUSTER.kind, name=DEFAULT_NAME, spec={}))
    namespace, name = QUOTA_KEY
    spec: Object = {"scope": "shared", "namespaceSelector": {}, "metrics": {}}
    quota = new_object(QUOTA.kind, name=name, spec=spec)
    await server.request("POST", path_of(QUOTA.plural, namespace), quota)
    for name, version in versions.items():
        spec = {"version": version, "action": OBSERVE, "namespaceSelector": {}, "labels": _LABELS}
        spec["prices"] = _PRICES.get(name, [])
        await server.request("POST", METERS.path(), new_object(METER.kind, name=name, spec=spec))


async def price_new_devices(server: KubeClient, service: MeterService) -> bool:
    """Sets a price for each newly found type of device, and returns whether it added any.

    An example of such a type is `example.com/fpga`.

    Without a price, the meter wouldn't count the device.
    """
    is_changed = False
    used: set[str] = set()
    for inventory in service.inventories.values():
        for found in inventory.objects.values.values():
            used.update(found.price.dynamic)
            used.update(metric for metric in found.price.usage if counts_as(metric, "gpu"))
    for name, inventory in list(service.inventories.items()):
        prices = list_at(inventory.config.meter, "spec", "prices")
        # A GPU slice is charged its share of the GPU's price, unless it is given a price of its own.
        seen = {metric for metric in used if meter_for(metric) == name and not DEFAULT_WEIGHTS.weight(metric)}
        seen.difference_update(price["metric"] for price in prices)
        # Skip the metrics for storage classes, which would only duplicate the total of all volumes.
        devices = sorted(metric for metric in seen if meter_for(metric) != VOLUME_CLAIMS)
        new = [{"metric": device, "perHour": _GPU if counts_as(device, "gpu") else "0"} for device in devices]
        if new and len(prices) < MAX_PRICES:
            is_changed = True
            patch = {"spec": {"prices": [*prices, *new][:MAX_PRICES]}}
            path = f"{METERS.path()}/{name}"
            await server.request("PATCH", path, patch, content_type=MERGE_PATCH)
    return is_changed


async def until_counted(server: KubeClient, service: MeterService) -> list[str]:
    """Waits until all objects have been counted, and prints the progress.

    Returns a message for each Meter that couldn't count some of its objects.
    """
    due = time.monotonic() + _PROGRESS_SECONDS
    while True:
        await asyncio.sleep(_POLL_SECONDS)
        meters = (await server.request("GET", METERS.path())).body["items"]
        conditions = [ready_condition(service.context.membership.entry(meter)) for meter in meters]
        if not await price_new_devices(server, service) and all(map(_is_done, meters, conditions, strict=True)):
            return [
                f"Not counted: {condition['message']}." for condition in conditions if condition["status"] != "True"
            ]
        if time.monotonic() >= due:
            due = time.monotonic() + _PROGRESS_SECONDS
            inventories = (service.inventories[name] for name in NOUNS if name in service.inventories)
            print(f"  {', '.join(map(_progress, inventories)) or 'reading namespaces'}", flush=True)


def _is_done(meter: Object, condition: ReadOnlyObject) -> bool:
    """Reports whether a Meter has finished counting, even if some objects couldn't be counted.

    The result is False if its `Ready` condition still describes an older spec.
    """
    is_current = condition.get("observedGeneration") == meter["metadata"]["generation"]
    is_over = condition.get("status") == "True" or condition.get("reason") == NOT_CHARGED
    return bool(is_current and is_over)


def _progress(inventory: Inventory) -> str:
    noun = NOUNS[inventory.name]
    if not inventory.objects.synced.is_set():
        return f"reading {noun}"
    return f"{len(inventory.claims.values):,} of {len(inventory.objects.values):,} {noun}"
