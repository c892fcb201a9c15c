"""The list and detail views for Meters, and the form that edits their prices."""

from collections.abc import Awaitable, Callable, Sequence
from typing import cast

from aiohttp import web

from apis.garden.v1beta1.common.price_confirmation import PRICE_CONFIRMATION, confirmed_entries
from apis.garden.v1beta1.metering.meter_prices import MAX_PRICES
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.client.calls import path_of
from quotaapi.console.web import confirming
from quotaapi.console.web.models.price_fields import (
    PriceRow,
    confirmation_of,
    increase_text,
    posted_rows,
    price_form,
    prices_of,
    respelled,
    stored_rows,
    unconfirmed_prices,
)
from quotaapi.console.web.readers import pickers
from quotaapi.console.web.readers.enforcement import metered_clusters
from quotaapi.console.web.visit import Screen, Visit
from quotaapi.kube.api_client import MERGE_PATCH
from quotaapi.kube.errors import Invalid
from quotaapi.kube.kube_api import KubeResponse


async def index(visit: Visit) -> Screen:
    """Shows the list of Meters."""
    meters = await visit.items("meters")
    return Screen(
        "meters",
        meters=meters,
        metered_clusters=await metered_clusters(visit),
        may_edit=await visit.may("patch", "meters"),
    )


async def detail(visit: Visit) -> Screen:
    """Shows one Meter."""
    return Screen(
        "meter",
        meter=await visit.named("meters"),
        metered_clusters=await metered_clusters(visit),
        may_edit=await visit.may("patch", "meters", name=visit.name),
    )


async def prices(visit: Visit) -> Screen:
    """Shows the form for editing a Meter's prices, and saves the changes."""
    await visit.require("patch", "meters", name=visit.name)
    meter = cast("RawMeter", await visit.named("meters"))
    effects = None
    rows = posted_rows(visit.form, meter) if visit.posted else stored_rows(meter)
    shown = sum(name.endswith("].metric") for name in visit.form) if "add" in visit.form else 0
    # Renumber the rows, so that the field paths in an API error match the form's fields.
    rest = {name: text for name, text in visit.form.items() if not name.startswith("spec.")}
    visit.form = price_form(rows) | (rest if visit.posted else confirming.version(meter))
    if visit.posted and "add" not in visit.form:
        with visit.attempt():
            effects = await _save(visit, meter, rows)
    return Screen(
        "prices",
        rows=min(max(len(rows), shown) + 1, MAX_PRICES),
        metrics=await pickers.metrics(visit),
        clusters=await _cluster_choices(visit, rows),
        may_create=await visit.may("create", "quotas"),
        effects=effects,
        confirmation=confirming.confirmation(visit, effects),
    )


async def _cluster_choices(visit: Visit, rows: Sequence[PriceRow]) -> list[str]:
    """Returns the clusters that a price can name, or none if the form doesn't need that column."""
    named = {row["cluster"] for row in rows if "cluster" in row}
    existing = {cluster["metadata"]["name"] for cluster in await metered_clusters(visit)}
    return sorted(named | existing) if named or len(existing) > 1 else []


async def _save(visit: Visit, meter: RawMeter, rows: Sequence[PriceRow]) -> list[str]:
    """Saves the prices and redirects.

    If the user must confirm the change first, nothing is saved, and the warnings of the dry run are returned
    instead. One of them says how the hourly cost would change.
    """
    confirming.require_unchanged(visit, meter)
    spec = {name: value for name, value in meter["spec"].items() if name != "prices"}
    if listed := prices_of(rows):
        spec["prices"] = listed
    steep: list[Object] = []
    try:
        trial = await _writer(visit, meter, spec, steep)(query=confirming.DRY_RUN)
    except Invalid as error:
        if not (steep := unconfirmed_prices(listed, error.causes)):
            raise
        trial = await _steep_dry_run(visit, meter, spec, steep)
    effects = [increase_text(price, visit.currency) for price in steep]
    effects += confirming.warnings(trial)
    if confirming.goes_ahead(visit, effects):
        # The server only accepts a confirmation that is added in the same update as the price.
        if not confirmed_entries(meter).isdisjoint(map(confirmation_of, steep)):
            removal = {"metadata": {"annotations": {PRICE_CONFIRMATION: None}}}
            await visit.call("PATCH", path_of("meters", name=visit.name), removal, content_type=MERGE_PATCH)
        await _writer(visit, meter, spec, steep)()
        page = "/quotas/new" if "budget" in visit.form else f"/meters/{visit.name}"
        raise web.HTTPSeeOther(f"{page}?done=priced")
    return effects


async def _steep_dry_run(visit: Visit, meter: RawMeter, spec: Object, steep: Sequence[Object]) -> KubeResponse:
    """Sends `spec` as a dry run that confirms the price increases in `steep`.

    If the Meter's annotation still lists one of these prices from an earlier update, the server refuses it
    until the annotation has been removed. A preview must not write, so it sends such a price with a leading
    zero, which makes the confirmation a new one.
    """
    earlier = confirmed_entries(meter)
    spec = spec | {"prices": [respelled(price, earlier) if price in steep else price for price in spec["prices"]]}
    write = _writer(visit, meter, spec, [respelled(price, earlier) for price in steep])
    return await write(query=confirming.DRY_RUN)


def _writer(
    visit: Visit, meter: RawMeter, spec: Object, steep: Sequence[Object]
) -> Callable[..., Awaitable[KubeResponse]]:
    """Returns a function that sets the Meter's spec, and confirms the price increases in `steep`."""
    annotate = [_confirming_operation(meter, steep)] if steep else []
    return confirming.spec_writer(visit, "meters", meter["spec"], spec, *annotate)


def _confirming_operation(meter: RawMeter, steep: Sequence[Object]) -> Object:
    """Returns a JSON patch operation that annotates the Meter to confirm the price increases in `steep`."""
    value = ",".join(sorted({confirmation_of(price) for price in steep}))
    if dict_at(meter, "metadata", "annotations").keys() - {PRICE_CONFIRMATION}:
        path = "/metadata/annotations/" + PRICE_CONFIRMATION.replace("/", "~1")
        return {"op": "add", "path": path, "value": value}
    return {"op": "add", "path": "/metadata/annotations", "value": {PRICE_CONFIRMATION: value}}
