"""Creates a Correction and shows its effect on the day's spending, for `kubectl quota correct`."""

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.correction import CORRECTION, amounts_of
from apis.meta.values import Object
from quotaapi.console.bill_values import Bill
from quotaapi.console.bills import BillQuery, read_bill
from quotaapi.console.calls import ConsoleError, if_allowed, path_of
from quotaapi.console.corrections import CorrectionRequest
from quotaapi.console.periods import DayRange
from quotaapi.console.plugin.report import amount_text, metric_heading
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import Row, View, note
from quotaapi.kube.errors import AlreadyExists, KubeError


async def create(session: Session, request: CorrectionRequest, *, dry_run: bool) -> Object:
    """Creates a Correction, and returns the stored object. A dry run returns the object that would be stored.

    Raises ConsoleError if a correction with the requested name exists, and KubeError for other failures.
    """
    query = {"dryRun": "All"} if dry_run else {}
    try:
        return await session.request(
            "POST", path_of(CORRECTION.plural), request.manifest(), query=query
        )
    except AlreadyExists as error:
        if not request.name:
            raise
        raise ConsoleError(
            f"The correction {request.name} already exists, so the bill was not changed again. "
            f"To see it, run `kubectl get correction {request.name}`. "
            "To add another correction, choose a different --name."
        ) from error


async def create_and_show(
    session: Session, view: View, request: CorrectionRequest, *, dry_run: bool
) -> None:
    """Creates the correction, and prints the day's spending before and after it. Raises KubeError."""
    query = BillQuery(DayRange(request.day, request.day), namespace=request.namespace)
    before = await if_allowed(read_bill(session, query))
    stored = await create(session, request, dry_run=dry_run)
    subject = f"{request.namespace} on {request.day}"
    if dry_run:
        view.line(f"The server would accept this correction for {subject}. Nothing was stored.")
    else:
        view.line(f"Created the correction {stored['metadata']['name']} for {subject}.")
    if before is None:
        return
    try:
        after = None if dry_run else await read_bill(session, query)
    except KubeError as error:
        # Only warn, because a failure would make a script retry and credit the namespace twice.
        note(f"Warning: the corrected bill could not be read: {error.message}")
        return
    changes = amounts_of(stored).items()
    view.columns([_row(metric, change, before, after) for metric, change in changes])


def _row(metric: str, change: int, before: Bill, after: Bill | None) -> Row:
    """Returns a table row that shows how a correction changes one metric.

    `before` and `after` are the bills before and after the correction. For a dry run, `after` is None, and
    the new amount is calculated by adding `change` to the old one.
    """
    unit = before.units.get(metric) or PlainUnit.of(metric, currency=before.currency)
    old = before.total.spent.get(metric, 0)
    new = old + change if after is None else after.total.spent.get(metric, 0)
    return {
        "Metric": metric_heading(metric, unit),
        "Before": amount_text(old, unit),
        "Correction": amount_text(change, unit),
        "After": amount_text(new, unit),
    }
