"""The form that adds a Correction, which is a manual adjustment, to the bill.

A Correction can't be deleted, so the form always does a dry run first, and shows the day's spending before
and after the change. The Correction's name is derived from the contents of the form. If the form is submitted
twice, the name is the same, so only one Correction is created.
"""

import re
import secrets
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import date, timedelta
from typing import Final
from urllib.parse import urlencode

from aiohttp import web

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.correction import CORRECTION, amounts_of
from apis.garden.v1beta1.metric_names import COST
from apis.meta.types.names import dns1123_label
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import BillQuery, read_bill
from quotaapi.console.calls import ConsoleError, if_allowed, path_of
from quotaapi.console.corrections import CorrectionRequest
from quotaapi.console.periods import DayRange
from quotaapi.console.web import confirming
from quotaapi.console.web.models.columns import main_metrics
from quotaapi.console.web.visit import Screen, Visit
from quotaapi.kube.errors import AlreadyExists

_AMOUNT: Final = re.compile(r"[0-9]{1,15}(\.[0-9]{1,6})?")
_HASH_LENGTH: Final = 10


@dataclass(frozen=True, slots=True)
class Effect:
    """The effect of a correction on one day's spending. Amounts are in nanos of the metric, multiplied by hours."""

    metric: str
    unit: PlainUnit
    before: int
    change: int

    @property
    def after(self) -> int:
        return self.before + self.change


async def create(visit: Visit) -> Screen:
    """Shows the form, asks for confirmation, and then creates the Correction.

    The query parameters `namespace` and `date` prefill the form.
    """
    await visit.require("create", CORRECTION.plural)
    if not visit.posted:
        yesterday = visit.clock().date() - timedelta(1)
        visit.form = {
            "spec.namespace": visit.query.get("namespace", ""),
            "spec.date": visit.query.get("date", yesterday.isoformat()),
        }
    # The token distinguishes a deliberate second correction with the same values from a form that was
    # submitted twice.
    visit.form.setdefault("more.token", secrets.token_hex(8))
    bill = await _bill_of_day(visit)
    effects: Sequence[Effect] = ()
    if visit.posted:
        with visit.attempt():
            effects = await _send(visit, bill)
    return Screen(
        "correction",
        bill=bill,
        metrics=main_metrics(bill.main_units, bill.restricted) if bill else [],
        effects=effects,
        confirmation=confirming.confirmation(visit),
    )


async def _bill_of_day(visit: Visit) -> Bill | None:
    """Returns the bill for the namespace and the day that were entered in the form.

    Until a namespace is entered, the bill covers all of them, so that the form can suggest their names.
    Returns None if either value is invalid, or if the user may not read the bill.
    """
    namespace = visit.form.get("spec.namespace", "")
    day = _day(visit.form)
    if day is None or (namespace and dns1123_label(namespace)):
        return None
    return await if_allowed(read_bill(visit, BillQuery(DayRange(day, day), namespace=namespace)))


async def _send(visit: Visit, bill: Bill | None) -> list[Effect]:
    """Creates the Correction and redirects to the bill.

    If the user hasn't confirmed the Correction yet, this only does a dry run, and returns the effects to
    confirm.
    """
    confirmation = confirming.confirmation(visit)
    request = _request(visit.form, bill)
    request = replace(
        request, name=f"{request.namespace}-{request.day}-{confirmation[:_HASH_LENGTH]}"
    )
    path = path_of(CORRECTION.plural)
    with suppress(AlreadyExists):
        if visit.form.get("confirm") != confirmation:
            trial = await visit.call("POST", path, request.manifest(), query=confirming.DRY_RUN)
            return [
                Effect(metric, _unit(metric, bill), _spent(metric, bill), change)
                for metric, change in amounts_of(trial.body).items()
            ]
        await visit.call("POST", path, request.manifest())
    query = {"namespace": request.namespace, "month": f"{request.day:%Y-%m}", "done": "corrected"}
    raise web.HTTPSeeOther(f"/bill?{urlencode(query)}")


def _request(form: Mapping[str, str], bill: Bill | None) -> CorrectionRequest:
    """Converts the submitted form to a CorrectionRequest. Raises ConsoleError for invalid input."""
    namespace = form.get("spec.namespace", "")
    if dns1123_label(namespace):
        raise ConsoleError.at("spec.namespace", "Enter the name of a namespace.")
    day = _day(form)
    if day is None:
        raise ConsoleError.at("spec.date", "Enter a day such as 2026-11-09.")
    amount = form.get("spec.metrics", "")
    if not _AMOUNT.fullmatch(amount):
        raise ConsoleError.at("spec.metrics", "Enter a number without a sign, such as 1250.50.")
    metric = form.get("more.metric") or COST
    sign = "" if form.get("more.direction") == "charge" else "-"
    suffix = "Gi" if _unit(metric, bill).is_size else ""
    return CorrectionRequest(
        namespace, day, {metric: sign + amount + suffix}, form.get("spec.reason", "")
    )


def _day(form: Mapping[str, str]) -> date | None:
    with suppress(ValueError):
        return date.fromisoformat(form.get("spec.date", ""))
    return None


def _unit(metric: str, bill: Bill | None) -> PlainUnit:
    default = PlainUnit.of(metric, currency=bill.currency if bill else "")
    return bill.units.get(metric, default) if bill else default


def _spent(metric: str, bill: Bill | None) -> int:
    return bill.total.spent.get(metric, 0) if bill else 0
