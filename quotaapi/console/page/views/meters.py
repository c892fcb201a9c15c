"""The pages of Meters, and the form for their prices."""

from collections.abc import Sequence

from aiohttp import web

from apis.garden.v1beta1.meter_prices import MAX_PRICES
from apis.meta.values import Object
from quotaapi.console.page import confirming
from quotaapi.console.page.models.price_fields import (
    PriceRow,
    posted_rows,
    price_form,
    prices_of,
    stored_rows,
)
from quotaapi.console.page.readers import pickers
from quotaapi.console.page.visit import Screen, Visit


async def index(visit: Visit) -> Screen:
    meters = await visit.items("meters")
    return Screen("meters", meters=meters, may_edit=await visit.may("patch", "meters"))


async def detail(visit: Visit) -> Screen:
    return Screen(
        "meter",
        meter=await visit.named("meters"),
        may_edit=await visit.may("patch", "meters", name=visit.name),
    )


async def prices(visit: Visit) -> Screen:
    await visit.require("patch", "meters", name=visit.name)
    meter, effects = await visit.named("meters"), None
    rows = posted_rows(visit.form) if visit.posted else stored_rows(meter)
    shown = sum(name.endswith("].metric") for name in visit.form) if "add" in visit.form else 0
    # The rows are numbered anew, so that the causes of a refusal point at their fields.
    rest = {name: text for name, text in visit.form.items() if not name.startswith("spec.")}
    visit.form = price_form(rows) | (rest if visit.posted else confirming.version(meter))
    if visit.posted and "add" not in visit.form:
        with visit.attempt():
            effects = await _save(visit, meter, rows)
    return Screen(
        "prices",
        rows=min(max(len(rows), shown) + 1, MAX_PRICES),
        metrics=await pickers.metrics(visit),
        may_create=await visit.may("create", "quotas"),
        effects=effects,
        confirmation=confirming.confirmation(visit),
    )


async def _save(visit: Visit, meter: Object, rows: Sequence[PriceRow]) -> list[str]:
    """Saves the prices and redirects, or returns the warnings that must be confirmed first."""
    confirming.require_unchanged(visit, meter)
    spec = {name: value for name, value in meter["spec"].items() if name != "prices"}
    if listed := prices_of(rows):
        spec["prices"] = listed
    write = confirming.spec_writer(visit, "meters", meter["spec"], spec)
    effects = confirming.warnings(await write(query=confirming.DRY_RUN))
    if confirming.goes_ahead(visit, effects):
        await write()
        page = "/quotas/new" if "budget" in visit.form else f"/meters/{visit.name}"
        raise web.HTTPSeeOther(f"{page}?done=priced")
    return effects
