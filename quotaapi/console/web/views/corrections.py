"""The form that adds a Correction, which is a manual adjustment, to the bill, or undoes one.

A Correction can't be deleted, so the form always does a dry run first, and shows how spending and budgets would change.
"""

import re
import secrets
from collections.abc import Mapping
from contextlib import suppress
from datetime import timedelta
from typing import Final
from urllib.parse import urlencode

from aiohttp import web

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.correction import CORRECTION, DATE_FORMS, days_of
from apis.garden.v1beta1.metric_names import COST
from apis.meta.types.names import dns1123_label
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console import corrections
from quotaapi.console.bill_values import Bill, BillRow
from quotaapi.console.bills import BillQuery, read_bill
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.periods import DayRange
from quotaapi.console.web import confirming
from quotaapi.console.web.models.columns import main_metrics
from quotaapi.console.web.visit import Screen, Visit
from quotaapi.kube.errors import AlreadyExists
from quotaapi.kube.kube_api import KubeResponse

_AMOUNT: Final = re.compile(r"[0-9]{1,15}(\.[0-9]{1,6})?")


async def create(visit: Visit) -> Screen:
    """Shows the form, asks for confirmation, and then creates the Correction.

    The query parameters `namespace` and `date` prefill the form, and `undoes` names a Correction to reverse.
    """
    await visit.require("create", CORRECTION.plural)
    if not visit.posted:
        yesterday = visit.clock().date() - timedelta(1)
        visit.form = {
            "spec.namespace": visit.query.get("namespace", ""),
            "spec.date": visit.query.get("date", yesterday.isoformat()),
        }
        if undoes := visit.query.get("undoes"):
            visit.form = {"spec.undoes": undoes}
    # The token distinguishes a deliberate second correction with the same values from a form that was
    # submitted twice.
    visit.form.setdefault("more.token", secrets.token_hex(8))
    bill = await _corrected_bill(visit)
    trial = None
    if visit.posted:
        with visit.attempt():
            if visit.form.get("more.direction") == "refund":
                await _fill_in_refund(visit, bill)
            trial = await _send(visit, bill)
    return Screen(
        "correction",
        bill=bill,
        existing=_existing(bill) if bill and bill.namespace else [],
        metrics=main_metrics(bill.main_units, bill.restricted) if bill else [],
        effects=corrections.effects_of(trial.body) if trial else None,
        warnings=confirming.warnings(trial) if trial else [],
        confirmation=confirming.confirmation(visit),
    )


async def _corrected_bill(visit: Visit) -> Bill | None:
    """Returns the bill for the namespace and the day or month that were entered in the form.

    Until a namespace is entered, the bill covers all of them, so that the form can suggest their names.
    Returns None if either value is invalid, or if the user may not read the bill.
    """
    namespace = visit.form.get("spec.namespace", "")
    days = _days(visit.form)
    if days is None or (namespace and dns1123_label(namespace)):
        return None
    return await if_allowed(read_bill(visit, BillQuery(days, namespace=namespace)))


def _existing(bill: Bill) -> list[BillRow]:
    """Returns the rows of the Corrections that refer to a bill's period."""
    own = [row for row in bill.rows if row.correction and row.correction.period.last >= bill.period.first]
    return [*own, *bill.later_corrections]


async def _fill_in_refund(visit: Visit, bill: Bill | None) -> None:
    """Turns the form for a full refund into a credit of a fixed amount, so that the user confirms that amount."""
    # The dry run of any charge states the spending after earlier corrections.
    charge = _spec({**visit.form, "more.direction": "charge", "spec.metrics": "1"}, bill)
    trial = await corrections.preview(visit.call, corrections.new_correction(charge, token=secrets.token_hex(8)))
    (spending,) = corrections.effects_of(trial.body).spending
    if not (nanos := spending.unit.rounded(spending.before)):
        raise ConsoleError.at("spec.date", "There is no spending to refund for that time.")
    visit.form |= {"more.direction": "credit", "spec.metrics": f"{spending.unit.number(nanos):.2f}"}


async def _send(visit: Visit, bill: Bill | None) -> KubeResponse:
    """Returns a dry run to confirm. Once it is confirmed, creates the Correction and redirects to the current bill."""
    correction = corrections.new_correction(_spec(visit.form, bill), token=visit.form["more.token"])
    try:
        if visit.form.get("confirm") != confirming.confirmation(visit):
            return await corrections.preview(visit.call, correction)
        correction = await corrections.create(visit.call, correction)
        done = "corrected"
    except AlreadyExists:
        correction = await corrections.find(visit.call, correction["metadata"]["name"]) or correction
        done = "corrected-before"
    month = text_at(correction, "status", "bookingDate").rpartition("-")[0]
    query = {"namespace": text_at(correction, "spec", "namespace"), "month": month, "done": done}
    raise web.HTTPSeeOther(f"/bill?{urlencode(query)}")


def _spec(form: Mapping[str, str], bill: Bill | None) -> Object:
    """Converts the submitted form to a Correction's spec. Raises ConsoleError for invalid input."""
    spec: Object = {"reason": form.get("spec.reason", "")}
    if undoes := form.get("spec.undoes"):
        return spec | {"undoes": undoes}
    if quotas := form.get("spec.quotas", "").replace(",", " ").split():
        spec["quotas"] = corrections.quota_references(quotas)
    namespace = form.get("spec.namespace", "")
    if dns1123_label(namespace):
        raise ConsoleError.at("spec.namespace", "Enter the name of a namespace.")
    if _days(form) is None:
        raise ConsoleError.at("spec.date", f"Enter {DATE_FORMS}.")
    amount = form.get("spec.metrics", "")
    if not _AMOUNT.fullmatch(amount):
        raise ConsoleError.at("spec.metrics", "Enter a number without a sign, such as 1250.50.")
    metric = form.get("more.metric") or COST
    sign = "" if form.get("more.direction") == "charge" else "-"
    suffix = "Gi" if _unit(metric, bill).is_size else ""
    return spec | {
        "namespace": namespace,
        "date": form["spec.date"],
        "metrics": {metric: sign + amount + suffix},
    }


def _days(form: Mapping[str, str]) -> DayRange | None:
    with suppress(ValueError):
        return DayRange(*days_of(form.get("spec.date", "")))
    return None


def _unit(metric: str, bill: Bill | None) -> PlainUnit:
    default = PlainUnit.of(metric, currency=bill.currency if bill else "")
    return bill.units.get(metric, default) if bill else default
