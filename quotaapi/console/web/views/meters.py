"""The list and detail views for Meters, and the form that edits their prices."""

from collections.abc import Iterable, Sequence
from typing import cast

from aiohttp import web

from apis.garden.v1beta1.common.price_confirmation import PRICE_CONFIRMATION
from apis.garden.v1beta1.metering.meter_prices import MAX_PRICES, steep_increases
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.web import confirming
from quotaapi.console.web.models.price_fields import (
    PriceRow,
    increase_text,
    posted_rows,
    price_form,
    prices_of,
    stored_rows,
)
from quotaapi.console.web.readers import pickers
from quotaapi.console.web.readers.enforcement import metered_clusters
from quotaapi.console.web.visit import Screen, Visit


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
    increases = steep_increases({"spec": spec}, {"spec": meter["spec"]})
    steep = {increase.path: increase.entry for increase in increases}
    annotate = [_confirming_operation(meter, steep.values())] if steep else []
    write = confirming.spec_writer(visit, "meters", meter["spec"], spec, *annotate)
    trial = await write(query=confirming.DRY_RUN)
    rising = (price for index, price in enumerate(listed) if f"spec.prices[{index}].perHour" in steep)
    effects = [*(increase_text(price, visit.currency) for price in rising), *confirming.warnings(trial)]
    if confirming.goes_ahead(visit, effects):
        await write()
        page = "/quotas/new" if "budget" in visit.form else f"/meters/{visit.name}"
        raise web.HTTPSeeOther(f"{page}?done=priced")
    return effects


def _confirming_operation(meter: RawMeter, entries: Iterable[str]) -> Object:
    """Returns a JSON patch operation that annotates the Meter to confirm steep price increases."""
    value = ",".join(sorted(set(entries)))
    if dict_at(meter, "metadata", "annotations").keys() - {PRICE_CONFIRMATION}:
        path = "/metadata/annotations/" + PRICE_CONFIRMATION.replace("/", "~1")
        return {"op": "add", "path": path, "value": value}
    return {"op": "add", "path": "/metadata/annotations", "value": {PRICE_CONFIRMATION: value}}
