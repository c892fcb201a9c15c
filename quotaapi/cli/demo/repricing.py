"""Applies new prices to the demo's claims. The demo has no cluster, and so no meter that would do this."""

import asyncio
import logging
from contextlib import suppress
from typing import Final, NoReturn

from admission.meter_pricing.claim_items import line_items_status
from admission.meter_pricing.price_list import MeterPrices
from admission.quota.model.usage import decode, encode
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.metering.meteredcluster import entries_of
from apis.meta.unstructured import dict_at, list_at
from apis.meta.values import Object
from quotaapi.console.client.calls import path_of
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.errors import Forbidden, KubeError

_log = logging.getLogger(__name__)

_POLL_SECONDS: Final = 1.0


async def follow_prices(client: KubeClient) -> NoReturn:
    """Prices a Meter's claims again whenever the Meter changes. `client` has the meter's credentials."""
    while True:
        await asyncio.sleep(_POLL_SECONDS)
        try:
            meters = {meter["metadata"]["name"]: meter for meter in await _list(client, "meters")}
            for cluster in await _list(client, "meteredclusters"):
                await _catch_up(client, cluster, meters)
        except KubeError as error:
            _log.warning("cannot apply the Meters' prices, and will try again: %s", error)


async def _catch_up(client: KubeClient, cluster: Object, meters: dict[str, Object]) -> None:
    name = cluster["metadata"]["name"]
    entries = entries_of(cluster)
    for entry in entries:
        meter = meters.get(entry["name"])
        if meter is None or entry.get("observedGeneration") == meter["metadata"]["generation"]:
            continue
        prices = MeterPrices(meter["spec"], name)
        for claim in await _list(client, "quotaclaims"):
            is_here = dict_at(claim, "spec", "objectRef").get("cluster") == name
            if is_here and f"count/{entry['name']}" in claim["spec"]["metrics"]:
                await _reprice(client, claim, prices)
        entry["observedGeneration"] = meter["metadata"]["generation"]
        await _patch(client, path_of("meteredclusters", name=name) + "/status", {"status": {"meters": entries}})


async def _reprice(client: KubeClient, claim: Object, prices: MeterPrices) -> None:
    path = path_of("quotaclaims", claim["metadata"]["namespace"], claim["metadata"]["name"])
    usage = decode(claim["spec"]["metrics"])
    rates = prices.on_node({label["key"]: label["value"] for label in list_at(claim, "status", "node", "labels")})
    cost = {COST: encode({COST: prices.cost(usage, rates)}).get(COST)}
    # A spent budget refuses the higher reservation. The object is still billed by its status.
    with suppress(Forbidden):
        await _patch(client, path, {"spec": {"metrics": cost}})
    if "running" in claim["status"]:
        line_items = line_items_status(prices.parts(usage, rates))
        await _patch(client, f"{path}/status", {"status": {"running": cost, "lineItems": line_items or None}})


async def _list(client: KubeClient, plural: str) -> list[Object]:
    return list_at((await client.request("GET", path_of(plural))).body, "items")


async def _patch(client: KubeClient, path: str, changes: Object) -> None:
    await client.request("PATCH", path, changes, content_type=MERGE_PATCH)
